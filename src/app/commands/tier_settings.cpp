// `claudefs tier set`, `off` and `status`: which object store the cluster uses. docs/tier.md
#include <unistd.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include <fmt/format.h>

#include "app/ask.h"
#include "app/cli.h"
#include "app/cluster_access.h"
#include "app/object_access.h"
#include "app/process.h"
#include "app/store_test.h"
#include "app/text.h"
#include "app/tier_report.h"
#include "base/hex.h"
#include "base/log.h"
#include "base/progress_line.h"
#include "node/store_claim.h"
#include "node/tier_credentials.h"
#include "node/wrapped_keys.h"

namespace claudefs::app {
namespace {

using namespace std::chrono_literals;
using meta::TierState;
using runtime::Task;

constexpr runtime::Duration kLastWorkEnds = 3s;  // of nodes that held the store when it was turned off

struct SettingsFlags {
  std::string file = kClusterFile;
  StoreFlags store;
  std::string key_file;
  bool lost = false;
  bool json = false;
};
struct Session {
  runtime::Env& env;
  const cluster::ClusterSpec& spec;
  ClusterClient& cluster;
};
using TierWork = std::function<Task<Result<void>>(Session)>;

Task<Result<void>> with_tier(runtime::Reactor& reactor, const cluster::ClusterSpec& spec, TierWork work) {
  ClusterClient cluster = connect_cluster(reactor.env(), spec, {}, 30s);
  Result<void> done = co_await cluster.router->refresh().result();
  if (done) done = co_await work({reactor.env(), spec, cluster}).result();
  co_await cluster.rpc->stop();
  co_return done;
}
Result<void> run_for_tier(const std::string& file, const TierWork& work) {
  log::set_level(log::Level::error);
  TRY_ASSIGN(const cluster::ClusterSpec spec, load_cluster_file(file));
  const Result<void> done =
      run_on_reactor([&](runtime::Reactor& reactor) { return with_tier(reactor, spec, work); });
  return done ? done : fail(explained(done.error(), file));
}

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
Task<Result<bool>> store_keys(Session session, objects::ObjectStore* store, std::string passphrase) {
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
Task<Result<TierReport>> wait_for_nodes(Session session, bool open) {
  ProgressLine line(::isatty(2) != 0, monotonic_seconds);
  for (const runtime::Instant end = session.env.now() + node::kTierHeardWithin;;) {
    TierReport report = co_await ask_tier(session.env, *session.cluster.rpc, *session.cluster.router);
    const auto waits = std::ranges::count_if(report.nodes, [&](const TierReport::Node& node) {
      return !node.says || node.says->open != open || node.says->version != report.tier.version;
    });
    line.show("nodes that know it:", report.nodes.size() - static_cast<std::size_t>(waits),
              report.nodes.size());
    if (waits == 0 || session.env.now() >= end) {
      line.end();
      co_return report;
    }
    co_await session.env.executor().sleep(500ms);
  }
}

Task<Result<void>> check_unneeded(Session session, std::string where) {
  const u64 away = co_await count_away(session.env, *session.cluster.router);
  if (away == 0) co_return Result<void>();
  co_return fail(
      Errc::busy,
      fmt::format("{} of data lie only in the {}, and could not be read any more. Keep it, delete "
                  "files, or copy all objects to the new place first, with {}. If they are lost for good, "
                  "use `claudefs tier set --after-loss`",
                  format_size(away), where, node::kClaimName));
}

// No node uses the store when this succeeds. If data lie only there, all stays as it was.
Task<Result<void>> leave(Session session, std::string where) {
  cluster::Router& router = *session.cluster.router;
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

Task<Result<TierReport>> tell_nodes(Session session, meta::TierPlace place,
                                    objects::S3Credentials credentials) {
  meta::SetTier op;
  op.place = std::move(place);
  op.credentials = node::seal_credentials(session.env.random(), session.spec.secret, credentials);
  co_await session.cluster.router->call(ShardId{0}, std::move(op));
  co_return co_await wait_for_nodes(session, true).result();
}

void print_late_nodes(const TierReport& report) {
  for (const TierReport::Node& node : report.nodes)
    if (!node.says || !node.says->open)
      fmt::print("Node {} does not use it yet: {}\n", node.id,
                 node.says ? node.says->figures.last_error : "it does not answer");
}

// Makes the place the cluster's. Returns whether the wrapped keys are there.
Task<Result<bool>> claim_store(Session session, StoreAccess access, std::string passphrase, bool lost) {
  cluster::Router& router = *session.cluster.router;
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

Task<Result<void>> set(Session session, StoreAccess access, std::string passphrase, bool lost) {
  cluster::Router& router = *session.cluster.router;
  std::vector<StoreStep> passed;
  co_await test_store(session.env, access, kStoreTestLeast, passed);
  const bool has_keys = co_await claim_store(session, access, std::move(passphrase), lost);
  meta::TierPlace place = node::tier_place(access.options, access.authorities);
  const std::string where = where_of(place);
  const TierReport after = co_await tell_nodes(session, std::move(place), access.credentials);
  fmt::print("Cold data goes to the {}.\n", where);
  std::fputs(has_keys ? "If all nodes are lost, the passphrase brings the files back: keep it elsewhere.\n"
                      : "If all nodes are lost, only the cluster file brings the files back: keep a copy "
                        "elsewhere, or run this again with a passphrase.\n",
             stdout);
  if (lost) {
    const u64 away = co_await count_away(session.env, router);
    fmt::print("What lies on flash goes there again.\n");
    if (away != 0)
      fmt::print("{} of data lay only in the lost store: `claudefs fsck --store` names the files.\n",
                 format_size(away));
  }
  print_late_nodes(after);
  co_return Result<void>();
}

// For keys that end. It only reads, so it works when the bucket is full.
Task<Result<void>> renew(Session session, objects::S3Credentials credentials) {
  const meta::Tier now = co_await session.cluster.router->call(ShardId{0}, meta::FindTier());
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
  print_late_nodes(co_await tell_nodes(session, now.place, std::move(credentials)));
  co_return Result<void>();
}

Task<Result<void>> turn_off(Session session) {
  cluster::Router& router = *session.cluster.router;
  const meta::Tier before = co_await router.call(ShardId{0}, meta::FindTier());
  if (before.state == TierState::off) co_return fail(Errc::not_found, "the cluster uses no object store");
  co_await leave(session, where_of(before.place));
  co_await router.call(ShardId{0}, meta::SwitchTier{TierState::off});
  fmt::print("Nobody uses the {} any more. What is there stays until you delete it.\n",
             where_of(before.place));
  co_return Result<void>();
}

Task<Result<void>> show(Session session, bool json) {
  const TierReport report = co_await ask_tier(session.env, *session.cluster.rpc, *session.cluster.router);
  const std::string text =
      json ? tier_json(report).dump(2, ' ', false, nlohmann::json::error_handler_t::replace) + "\n"
           : tier_text(report);
  std::fputs(text.c_str(), stdout);
  co_return Result<void>();
}

Result<void> run_set(const SettingsFlags& options) {
  TRY_ASSIGN(const StoreAccess access, find_access(options.store));
  TRY_ASSIGN(const std::string passphrase,
             find_new_passphrase(options.key_file,
                                 "Passphrase for a copy of the cluster's keys (empty: as before)"));
  return run_for_tier(options.file,
                      [&](Session session) { return set(session, access, passphrase, options.lost); });
}

CLI::App* add_tier_verb(Cli& cli, CLI::App* group, const std::string& name, const std::string& description,
                        Run work, std::string& file) {
  CLI::App* command = group->add_subcommand(name, description);
  command->final_callback([&cli, work] { cli.run = work; });
  add_option(command, "cluster", file, "the cluster's file")->capture_default_str();
  return command;
}

}  // namespace

void add_tier_settings(Cli& cli, CLI::App* group) {
  const auto options = std::make_shared<SettingsFlags>();
  const Run set_now = [options] { return run_set(*options); };
  CLI::App* set_command = add_tier_verb(
      cli, group, "set", "let the cluster keep cold data in a store, or give it new credentials", set_now,
      options->file);
  add_store_options(set_command, options->store);
  add_option(set_command, "key-file", options->key_file,
             "its first line is the passphrase that brings a lost cluster back");
  set_command->add_flag("--after-loss", options->lost,
                        "the cluster's objects are lost: go on without what lay only there");
  const Run renew_now = [options]() -> Result<void> {
    TRY_ASSIGN(const objects::S3Credentials credentials, find_credentials());
    return run_for_tier(options->file, [&](Session session) { return renew(session, credentials); });
  };
  add_tier_verb(cli, group, "renew", "give the cluster new credentials for its store; for those that end",
                renew_now, options->file);
  const Run off_now = [options] { return run_for_tier(options->file, turn_off); };
  add_tier_verb(cli, group, "off", "use the store no more, if nothing lies only there", off_now,
                options->file);
  const Run show_now = [options] {
    return run_for_tier(options->file, [options](Session session) { return show(session, options->json); });
  };
  CLI::App* status_command =
      add_tier_verb(cli, group, "status", "show what lies in the store, and how nodes get on with it",
                    show_now, options->file);
  status_command->add_flag("--json", options->json, "for scripts");
}

}  // namespace claudefs::app
