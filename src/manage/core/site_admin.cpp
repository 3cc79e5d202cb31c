#include "manage/core/site_admin.h"

#include <fmt/format.h>

#include "cluster/address.h"
#include "meta/quota.h"

namespace claudefs::manage {
using namespace std::chrono_literals;
namespace {

constexpr unsigned kVerifyWaitSeconds = 30;

// A cluster takes some seconds after its first start to reach its format level.
template <class F>
auto when_sites_ready(site::Admin admin, F attempt) -> decltype(attempt()) {
  for (int second = 0;; ++second) {
    auto done = co_await attempt().result();
    if (done || done.error().code != Errc::unsupported || second == 30) co_return done;
    co_await admin.env.executor().sleep(1s);
  }
}

Result<void> check_bandwidth(u64 bandwidth) {
  if (bandwidth == 0 || bandwidth >= site::kMinBandwidth) return {};
  return fail(Errc::invalid_argument,
              fmt::format("a bandwidth limit is at least {} KiB a second", site::kMinBandwidth >> 10));
}

runtime::Task<Result<std::string>> find_newest_point(site::Admin admin, u64 link, site::Pair pair) {
  const std::vector<meta::Snapshot> points =
      co_await site::list_recovery_points(&admin.router, pair.volume, link);
  if (!points.empty()) co_return points.back().name;
  co_return fail(Errc::not_found,
                 fmt::format("this site has no recovery point of '{}' at {}; see `claudefs site status`",
                             pair.volume_name, pair.peer_name));
}

}  // namespace

runtime::Task<Result<std::vector<site::PairStatus>>> pair_statuses(site::Admin admin, PairFilter filter) {
  std::vector<site::PairStatus> pairs = co_await admin.status();
  std::erase_if(pairs, [&](const site::PairStatus& pair) {
    return (!filter.volume.empty() && pair.volume != filter.volume) ||
           (!filter.peer.empty() && pair.peer != filter.peer);
  });
  co_return pairs;
}

runtime::Task<Result<std::pair<u64, site::Pair>>> select_pair(site::Admin admin, PairFilter filter) {
  const std::map<u64, site::Pair> pairs = co_await admin.select(filter.volume, filter.peer);
  if (pairs.size() == 1) co_return *pairs.begin();
  co_return fail(Errc::invalid_argument,
                 "there are several pairs; choose one from `claudefs site status` with --volume and --site");
}

runtime::Task<Result<std::string>> create_site_token(site::Admin admin, std::string volume,
                                                     std::string conduit) {
  if (!conduit.empty()) co_await cluster::check_node_address(conduit);
  co_return co_await when_sites_ready(admin,
                                      std::bind_front(&site::Admin::make_token, &admin, volume, conduit));
}

runtime::Task<Result<site::Paired>> pair_volume(site::Admin admin, site::PairRequest request) {
  co_await cluster::check_node_address(request.address);
  co_await check_bandwidth(request.bandwidth);
  const site::Paired paired =
      co_await when_sites_ready(admin, std::bind_front(&site::Admin::pair, &admin, request));
  const PairFilter filter{request.volume, paired.peer};
  const auto is_connecting = [](const site::PairStatus& each) {
    return each.state == "starting" || each.state == "disconnected";
  };
  for (int poll = 0; poll < 100; ++poll) {
    if (!std::ranges::any_of(co_await pair_statuses(admin, filter), is_connecting)) break;
    co_await admin.env.executor().sleep(200ms);
  }
  co_return paired;
}

runtime::Task<Result<void>> change_pair(site::Admin admin, PairFilter filter, PairChange change) {
  const auto [link, before] = co_await select_pair(admin, filter);
  if (change.address) co_await cluster::check_node_address(*change.address);
  if (change.address && before.addresses.empty())
    co_return fail(Errc::invalid_argument, "the other site dials this one; change the address there");
  co_await check_bandwidth(change.bandwidth.value_or(0));
  if (change.recovery_seconds > site::kMaxRecoverySeconds)
    co_return fail(Errc::invalid_argument, "the interval of recovery points is at most 7d");
  const auto edit = [&](site::Pair& each) {
    if (change.recovery_seconds) each.recovery_seconds = static_cast<u32>(*change.recovery_seconds);
    if (change.bandwidth) each.bandwidth = *change.bandwidth;
    if (change.address) each.addresses = {*change.address};
  };
  co_return co_await admin.change(link, edit).result();
}

runtime::Task<Result<std::string>> promote_for_recovery(site::Admin admin, PairFilter filter,
                                                        CheckPoint check) {
  const auto [link, pair] = co_await select_pair(admin, filter);
  co_await find_newest_point(admin, link, pair);
  // The pause comes before the check, because it keeps the point and the volume as they are.
  std::vector<u64> paused;
  for (const auto& [each, settings] : co_await admin.select(pair.volume_name, "")) {
    if (!settings.paused) paused.push_back(each);
    co_await admin.set_paused(each, true);
  }
  const std::string point = co_await find_newest_point(admin, link, pair);
  if (const Result<void> allowed = co_await check(pair.volume_name, point).result(); !allowed) {
    for (const u64 each : paused) co_await admin.change(each, [](site::Pair& own) { own.paused = false; });
    co_return fail(allowed.error().code,
                   fmt::format("nothing was changed, because {}@{} cannot be restored completely: {}",
                               pair.volume_name, point, allowed.error().text));
  }
  co_await admin.promote(pair.volume);
  co_return pair.volume_name + "@" + co_await find_newest_point(admin, link, pair);
}

runtime::Task<Result<Unpaired>> unpair_volume(site::Admin admin, PairFilter filter, bool dry_run) {
  const auto [link, pair] = co_await select_pair(admin, filter);
  Unpaired done{{pair.volume_name, pair.peer_name}};
  done.was_in_sync =
      std::ranges::count(co_await pair_statuses(admin, filter), "in_sync", &site::PairStatus::state) != 0;
  const std::vector<meta::Snapshot> points =
      co_await site::list_recovery_points(&admin.router, pair.volume, link);
  if (!points.empty()) done.recovery_point = pair.volume_name + "@" + points.back().name;
  if (!dry_run) done.other_site_told = co_await admin.unpair(link);
  co_return done;
}

// Two polls must agree, because the two sites are not asked at the same moment.
runtime::Task<Result<bool>> wait_for_sync(site::Admin admin, PairFilter filter, unsigned timeout_seconds,
                                          SiteProgress progress) {
  const runtime::Instant began = admin.env.now();
  u64 max_pending = 0;
  int quiet = 0;
  while (timeout_seconds == 0 || admin.env.now() - began < std::chrono::seconds(timeout_seconds)) {
    u64 pending = 0;
    std::string what = "replicating changes";
    ++quiet;
    for (const site::PairStatus& pair : co_await pair_statuses(admin, filter)) {
      pending += pair.incoming.pending + pair.outgoing.pending;
      if (pair.state != "in_sync") quiet = 0;
      if (!pair.problem.empty()) what = pair.state;
    }
    if (quiet == 2) co_return true;
    max_pending = std::max(max_pending, pending);
    progress(what, max_pending - pending, max_pending);
    co_await admin.env.executor().sleep(250ms);
  }
  co_return false;
}

runtime::Task<Result<bool>> wait_before_verify(site::Admin admin, PairFilter filter, unsigned timeout_seconds,
                                               SiteProgress progress) {
  for (const site::PairStatus& pair : co_await pair_statuses(admin, filter))
    if (pair.state.starts_with("paused")) co_return false;
  co_return co_await wait_for_sync(admin, filter, timeout_seconds == 0 ? kVerifyWaitSeconds : timeout_seconds,
                                   progress);
}

runtime::Task<Result<site::Verified>> verify_pair(site::Admin admin, u64 link, VolumeId volume,
                                                  bool with_content, SiteProgress progress) {
  meta::QuotaState usage{{meta::QuotaKind::volume, volume}};
  usage.with_use = true;
  const ShardId home = meta::home_of(usage.subject, admin.router.shard_count());
  const auto total = static_cast<u64>((co_await admin.router.call(home, usage)).use.inodes);
  const auto show = [&](const site::Verified& so_far) {
    progress("comparing files", so_far.files, std::max(total, so_far.files));
  };
  co_return co_await admin.verify(link, with_content, show);
}

}  // namespace claudefs::manage
