#include "site/admin.h"

#include <fmt/format.h>

#include "site/detail/receiver.h"

namespace claudefs::site {

Task<Result<std::vector<PairStatus>>> Admin::status() const {
  Result<GetSiteStatus::Reply> reply = co_await router.call(ShardId{0}, GetSiteStatus()).result();
  if (!reply && reply.error().code == Errc::unsupported)
    co_return std::vector<PairStatus>();  // an older release
  GetSiteStatus::Reply all = co_await std::move(reply);
  for (PairStatus& pair : all.pairs) {
    pair.waiting = std::move(all.waiting[pair.link]);
    const RecoveryStatus older{"unsupported",
                               "this site has not finished its upgrade; see `claudefs cluster upgrade`"};
    pair.recovery = all.recovery.try_emplace(pair.link, older).first->second;
  }
  co_return std::move(all.pairs);
}

Task<Result<std::map<u64, Pair>>> Admin::select(std::string volume, std::string peer) const {
  std::map<u64, Pair> found;
  std::string all;
  for (const auto& [link, pair] : (co_await load_catalog(&router)).pairs) {
    if ((volume.empty() || volume == pair.volume_name) && (peer.empty() || peer == pair.peer_name))
      found[link] = pair;
    all += fmt::format("{}'{}' with {}", all.empty() ? "" : ", ", pair.volume_name, pair.peer_name);
  }
  if (!found.empty()) co_return found;
  co_return fail(Errc::not_found, all.empty() ? "no volume is paired; see `claudefs site pair --help`"
                                              : "there is no such pair; this site has " + all);
}

Task<Result<void>> Admin::change(u64 link, std::function<void(Pair&)> edit) const {
  const auto update = [&](Catalog& catalog) -> Result<void> {
    if (!catalog.pairs.contains(link)) return fail(Errc::not_found, "the pair was removed meanwhile");
    edit(catalog.pairs.at(link));
    return {};
  };
  co_await update_catalog(&router, update);
  co_await status();
  co_return Result<void>();
}

Task<Result<void>> Admin::set_paused(u64 link, bool paused) const {
  return change(link, [paused](Pair& pair) {
    pair.paused = paused;
    if (!paused) pair.birth = 0;
  });
}

Task<Result<void>> Admin::promote(VolumeId volume) const {
  std::string name;
  const auto update = [&](Catalog& catalog) -> Result<void> {
    if (!catalog.is_paired(volume)) return fail(Errc::not_found, "the pair was removed meanwhile");
    catalog.volumes.at(volume).read_only = false;
    name = catalog.volumes.at(volume).name;
    return {};
  };
  co_await update_catalog(&router, update);
  const auto is_starting = [&](const PairStatus& pair) {
    return pair.volume == name && (pair.state == "starting" || pair.problem == kPausing);
  };
  for (const runtime::Instant deadline = env.now() + std::chrono::minutes(1);
       std::ranges::any_of(co_await status(), is_starting);) {
    if (env.now() > deadline)
      co_return fail(Errc::timed_out,
                     "not all shards have taken the promotion over yet, or changes are still being applied; "
                     "see `claudefs site status`");
    co_await env.executor().sleep(std::chrono::milliseconds(100));
  }
  co_return Result<void>();
}

Task<Result<Buffer>> Admin::ask(AskSite request) const {
  // With a number, a retry joins the request that is under way.
  return router.call_raw(ShardId{0}, AskSite::kKind, {{}, env.random().next() | 1}, wire::encode(request));
}

Task<Result<bool>> Admin::unpair(u64 link) const {
  const bool told =
      (co_await ask(AskSite(link, true, Unpair::kMethod, wire::encode(Unpair()))).result()).has_value();
  VolumeId volume = (co_await load_catalog(&router)).pairs[link].volume;
  co_await remove_pair(&router, link);
  co_await status();
  // A small volume is writable and can be deleted when this returns.
  for (int attempt = 0; attempt < 100; ++attempt) {
    const Catalog catalog = co_await load_catalog(&router);
    if (catalog.is_paired(volume) || !catalog.volumes.contains(volume)) break;
    co_await env.executor().sleep(std::chrono::milliseconds(100));
  }
  co_return told;
}

}  // namespace claudefs::site
