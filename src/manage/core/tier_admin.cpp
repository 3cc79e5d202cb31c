#include "manage/core/tier_admin.h"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>

#include "base/hex.h"
#include "manage/core/store_test.h"
#include "manage/reports/text.h"
#include "node/store_claim.h"
#include "node/tier_credentials.h"
#include "node/wrapped_keys.h"

namespace claudefs::manage {
using namespace std::chrono_literals;
using meta::TierState;
using runtime::Task;
namespace {

constexpr runtime::Duration kLastWorkEnds = 3s;  // of nodes that held the store when it was turned off
constexpr double kMaxPrice = 1e6;

// A new cluster with the file of a lost one would write over what is left of that.
Task<Result<void>> check_unknown(node::CopyStore objects) {
  const u64 generation = co_await node::newest_generation(objects);
  if (co_await objects.has(node::backup_list(generation)))
    co_return fail(Errc::exists,
                   "the files of this cluster lie there, and the cluster is new: bring them back with "
                   "`claudefs repair --from-s3`, or choose another --prefix");
  co_return Result<void>();
}

// If all nodes are lost, the passphrase is enough to bring the cluster back. Without one, those keys stay
// that an earlier `set` left there. Returns whether there are any.
Task<Result<bool>> store_keys(TierAdmin session, objects::ObjectStore* store, std::string passphrase) {
  if (!passphrase.empty()) {
    const Buffer wrapped = co_await node::wrap_cluster_file(session.env.random(), session.spec, passphrase);
    co_await store->put(node::kWrappedKeysName, std::vector(1, wrapped));
    co_return true;
  }
  const Result<Buffer> found =
      co_await store->get(node::kWrappedKeysName, 0, node::kWrappedKeysMost).result();
  if (!found && found.error().code != Errc::not_found) co_return fail(found.error());
  const Result<net::ClusterId> owner =
      found ? node::owner_of_wrapped_keys(*found) : Result<net::ClusterId>(fail(found.error()));
  co_return owner && *owner == session.spec.id;
}

// Until all nodes that are up have heard of the change, or will not. Returns what they say then.
Task<Result<TierReport>> wait_for_nodes(TierAdmin session, bool open) {
  for (const runtime::Instant end = session.env.now() + node::kTierHeardWithin;;) {
    TierReport report = co_await ask_tier(session.env, session.rpc, session.router);
    const auto waits = std::ranges::count_if(report.nodes, [&](const TierReport::Node& node) {
      return !node.says || node.says->open != open || node.says->version != report.tier.version;
    });
    if (session.on_progress)
      session.on_progress(report.nodes.size() - static_cast<std::size_t>(waits), report.nodes.size());
    if (waits == 0 || session.env.now() >= end) co_return report;
    co_await session.env.executor().sleep(500ms);
  }
}

Task<Result<void>> check_unneeded(TierAdmin session, std::string where) {
  const u64 away = co_await count_away(session.env, session.router);
  if (away == 0) co_return Result<void>();
  co_return fail(
      Errc::busy,
      fmt::format("{} of data lie only in the {}, and could not be read any more. Keep it, delete "
                  "files, or copy all objects to the new place first, with {}. If they are lost for good, "
                  "use `claudefs tier set --after-loss`",
                  format_size(away), where, node::kClaimName));
}

// No node uses the store when this succeeds. If data lie only there, all stays as it was.
Task<Result<void>> leave(TierAdmin session, std::string where) {
  cluster::Router& router = session.router;
  co_await check_unneeded(session, where);
  co_await router.call(ShardId{0}, meta::SwitchTier{TierState::leaving});
  // Until all nodes have heard of it, data may still leave flash.
  Result<void> unneeded;
  const Result<TierReport> told = co_await wait_for_nodes(session, false).result();
  if (!told) unneeded = fail(told.error());
  co_await session.env.executor().sleep(kLastWorkEnds);
  if (unneeded) unneeded = co_await check_unneeded(session, where).result();
  if (!unneeded) co_await router.call(ShardId{0}, meta::SwitchTier{TierState::on});
  co_return unneeded;
}

Task<Result<TierReport>> tell_nodes(TierAdmin session, meta::TierPlace place,
                                    objects::S3Credentials credentials) {
  meta::SetTier op;
  op.place = std::move(place);
  op.credentials = node::seal_credentials(session.env.random(), session.spec.secret, credentials);
  co_await session.router.call(ShardId{0}, std::move(op));
  co_return co_await wait_for_nodes(session, true).result();
}

// Makes the place the cluster's. Returns whether the wrapped keys are there.
Task<Result<bool>> claim_store(TierAdmin session, StoreAccess access, std::string passphrase, bool lost) {
  cluster::Router& router = session.router;
  const meta::Tier before = co_await router.call(ShardId{0}, meta::FindTier());
  const Result<node::AskCopiesReply> backups = co_await router.call(ShardId{0}, node::AskCopies()).result();
  if (!backups && before.version != 0) co_return fail(backups.error());
  const u64 last_backup = backups ? backups->copies.begun : 0, generation = node::generation_of(last_backup);
  const OpenedStore opened = co_await open_store(session.env, access);
  const node::CopyStore objects(session.env, *opened.store, session.spec.id, session.spec.secret);
  if (before.version == 0) co_await check_unknown(objects);
  const std::optional<node::StoreClaim> found = co_await node::check_store_owner(objects, generation);
  if (found && lost) co_return fail(Errc::exists, "the cluster's objects lie there: leave out --after-loss");
  bool is_new = !found;
  // In the store that is in use, the claim alone may be lost.
  if (is_new && !lost && where_of(before.place) == where_of(node::tier_place(access.options, "")))
    is_new = !co_await objects.has(node::backup_list(generation));
  if (is_new && before.state != TierState::off && !lost) co_await leave(session, where_of(before.place));
  node::StoreClaim claim = found.value_or(node::StoreClaim{hex_text(session.spec.id), session.spec.name});
  claim.generation = generation;
  if (is_new) claim.first_backup = last_backup + 1;
  claim.has_keys = co_await store_keys(session, opened.store.get(), std::move(passphrase));
  co_await node::write_claim(opened.store.get(), claim);
  co_await node::check_store_owner(objects, generation);  // another cluster may have come at the same time
  co_return claim.has_keys;
}

}  // namespace

Task<Result<TierConnected>> connect_tier(TierAdmin session, StoreAccess access, std::string passphrase,
                                         bool after_loss) {
  std::vector<StoreStep> passed;
  co_await test_store(session.env, access, kStoreTestLeast, passed);
  TierConnected out;
  out.has_keys = co_await claim_store(session, access, std::move(passphrase), after_loss);
  out.report =
      co_await tell_nodes(session, node::tier_place(access.options, access.authorities), access.credentials);
  co_return out;
}

Task<Result<TierReport>> renew_tier(TierAdmin session, objects::S3Credentials credentials) {
  const meta::Tier now = co_await session.router.call(ShardId{0}, meta::FindTier());
  if (now.state != TierState::on) co_return fail(Errc::not_found, "the cluster uses no object store");
  StoreAccess access{node::options_of(now.place), now.place.authorities, credentials};
  access.options.try_for = kTryStoreFor;
  {
    const OpenedStore opened = co_await open_store(session.env, access);
    const std::optional<node::StoreClaim> claim = co_await node::find_claim(opened.store.get());
    // Another account of the same store may have a bucket of the same name.
    if (!claim || claim->cluster != hex_text(session.spec.id))
      co_return fail(Errc::access_denied,
                     "with these keys the bucket is another one: the cluster's data are not there");
  }
  co_return co_await tell_nodes(session, now.place, std::move(credentials));
}

Task<Result<meta::TierPlace>> disconnect_tier(TierAdmin session) {
  const meta::Tier before = co_await session.router.call(ShardId{0}, meta::FindTier());
  if (before.state == TierState::off) co_return fail(Errc::not_found, "the cluster uses no object store");
  co_await leave(session, where_of(before.place));
  co_await session.router.call(ShardId{0}, meta::SwitchTier{TierState::off});
  co_return before.place;
}

Result<meta::SetTierPrices> to_operation(const StorePrices& prices) {
  for (const double price : {prices.puts, prices.gets, prices.read, prices.stored})
    if (!(price >= 0 && price <= kMaxPrice))
      return fail(Errc::invalid_argument, "a price must be from 0 to 1,000,000");
  const auto billionths = [](double price) { return static_cast<u64>(std::llround(price * 1e9)); };
  return meta::SetTierPrices{{prices.currency, billionths(prices.puts), billionths(prices.gets),
                              billionths(prices.read), billionths(prices.stored)},
                             prices.least_days};
}

}  // namespace claudefs::manage
