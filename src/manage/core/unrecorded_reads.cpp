#include "manage/core/unrecorded_reads.h"

#include <algorithm>

#include <fmt/chrono.h>
#include <fmt/format.h>

#include "manage/reports/text.h"
#include "meta/exports.h"
#include "runtime/backoff.h"
#include "runtime/periodic.h"

namespace claudefs::manage {

runtime::Task<void> report_unrecorded_reads(runtime::Env* env, cluster::Router* router,
                                            meta::NoteUnrecordedReads note) {
  constexpr std::chrono::seconds kInterval{meta::kUnrecordedReadsSeconds};
  for (runtime::Backoff backoff(std::chrono::seconds(1), kInterval);;) {
    const Result<meta::Nothing> noted = co_await router->call(ShardId{0}, note).result();
    // A cluster that is not upgraded yet cannot purge either.
    const bool is_older =
        !noted && (noted.error().code == Errc::unsupported || noted.error().code == Errc::access_denied);
    if (!is_older) runtime::report_outcome("unrecorded_reads", noted);
    if (noted) backoff.reset();
    const runtime::Duration pause = noted ? kInterval : backoff.next();
    co_await env->executor().sleep(pause);
  }
}

runtime::Task<Result<std::string>> find_unrecorded_reader(cluster::Router* router, meta::Volume volume,
                                                          i64 since) {
  const auto last = co_await router->call(ShardId{0}, meta::FindUnrecordedReads{volume.id});
  if (last.at != 0 && last.at + meta::kUnrecordedReadsSeconds > since)
    co_return fmt::format("on {:%F}, '{}' had it mounted with noatime or passthrough, which hide reads",
                          fmt::gmtime(last.at), printable_path(last.client));
  const meta::Exports exports = co_await router->call(ShardId{0}, meta::ListExports());
  if (std::ranges::count(exports.all, volume.name, &meta::Export::volume) != 0)
    co_return std::string("it is exported by NFS, whose clients read from their own caches unseen");
  co_return std::string();
}

}  // namespace claudefs::manage
