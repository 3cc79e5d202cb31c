#include "client/detail/snapshots/admin.h"

#include <fmt/chrono.h>

#include "meta/level.h"
#include "runtime/scope.h"

namespace claudefs::client {
using namespace std::chrono_literals;
using runtime::Task;
namespace {

// A change of any shard's leader spoils an attempt, and leaders move for a while after a node has returned.
constexpr int kSnapshotAttempts = 3;
constexpr runtime::Duration kSnapshotRetryTime = 90s;

template <class Op>
Task<Result<typename Op::Reply>> call_catalog(const SnapshotAdmin* admin, Op op) {
  Result<typename Op::Reply> reply = co_await admin->router.call(ShardId{0}, std::move(op)).result();
  if (!reply && reply.error().code == Errc::unsupported) co_return fail(Errc::unsupported, meta::kNeedsLevel);
  co_return reply;
}

Task<Result<meta::Snapshot>> wait_for_snapshot(const SnapshotAdmin* admin, meta::Snapshot snapshot) {
  for (const runtime::Instant began = admin->env.now(); snapshot.state == meta::SnapshotState::creating;) {
    admin->progress("waiting for clients to flush", 0, 0);
    co_await admin->env.executor().sleep(
        std::min<runtime::Duration>(2ms + (admin->env.now() - began) / 8, 250ms));
    snapshot = co_await call_catalog(admin, meta::FindSnapshot(snapshot.ref, ""));
  }
  co_return snapshot;
}

Task<Result<meta::CloneProgress::Reply>> clone_progress(const SnapshotAdmin* admin, VolumeId clone) {
  std::vector<Task<Result<meta::CloneProgress::Reply>>> calls;
  for (u16 shard = 0; shard < admin->files.shard_count(); ++shard)
    calls.push_back(admin->router.call(ShardId{shard}, meta::CloneProgress{clone}));
  meta::CloneProgress::Reply sum{.started = true};
  for (auto& reply : co_await runtime::join_all(admin->env.executor(), std::move(calls))) {
    if (!reply) co_return fail(reply.error());
    sum.started &= reply->started;
    sum.imported += reply->imported;
  }
  co_return sum;
}

Task<Result<bool>> is_flattening(const SnapshotAdmin* admin, VolumeId clone) {
  co_return std::ranges::count((co_await call_catalog(admin, meta::ListClones())).volumes, clone) != 0;
}

Task<Result<void>> measure_shard(const SnapshotAdmin* admin, ShardId shard, SnapshotSpace* space, u64* done) {
  meta::MeasureSnapshots request{admin->files.volume().id, {}};
  do {
    meta::MeasureSnapshots::Reply page = co_await admin->router.call(shard, request);
    for (const auto& [range, bytes] : page.bytes) space->bytes[range] += bytes;
    request.from = std::move(page.next);
  } while (!request.from.empty());
  admin->progress("measuring shards", ++*done, admin->files.shard_count());
  co_return Result<void>();
}

}  // namespace

std::string generate_snapshot_name(runtime::Env& env) {
  const auto seconds = static_cast<std::time_t>(env.wall_now().ns / 1'000'000'000);
  return fmt::format("{:%Y%m%d-%H%M%S}-{:04x}", fmt::gmtime(seconds), env.random().next() & 0xffff);
}

bool is_at_or_below(std::string_view path, std::string_view top) {
  return top.empty() || path == top || (path.starts_with(top) && path[top.size()] == '/');
}

std::string join_volume_path(const std::string& directory, const std::string& name) {
  return directory.empty() ? name : directory + "/" + name;
}

Result<std::string> normalize_volume_path(std::string_view path) {
  std::string out;
  for (std::size_t at = 0; at < path.size();) {
    const std::string name(path.substr(at, path.find('/', at) - at));
    if (name == "." || name == "..")
      return fail(Errc::invalid_argument, "write the path without '.' and '..'");
    if (!name.empty()) out += (out.empty() ? "" : "/") + name;
    at += name.size() + 1;
  }
  return out;
}

Result<std::string> path_in_snapshot(const meta::Snapshot& snapshot, std::string_view given) {
  TRY_ASSIGN(const std::string path, normalize_volume_path(given));
  if (path.empty()) return snapshot.path;
  if (is_at_or_below(path, snapshot.path)) return path;
  return fail(Errc::invalid_argument,
              fmt::format("the snapshot '{}' has only /{}", snapshot.name, snapshot.path));
}

u64 SnapshotSpace::freed_by(const std::set<meta::SnapshotId>& deleted,
                            const std::set<meta::SnapshotId>& all) const {
  std::set<meta::SnapshotId> kept;
  std::ranges::set_difference(all, deleted, std::inserter(kept, kept.end()));
  u64 freed = 0;
  for (const auto& [range, size] : bytes) {
    const auto has_any = [&range](const auto& ids) {
      return ids.upper_bound(range.after) != ids.upper_bound(range.last);
    };
    if (has_any(deleted) && !has_any(kept)) freed += size;
  }
  return freed;
}

std::map<meta::SnapshotId, u64> SnapshotSpace::unique(const std::set<meta::SnapshotId>& all) const {
  std::map<meta::SnapshotId, u64> out;
  for (const auto& [range, size] : bytes) {
    const auto first = all.upper_bound(range.after);
    if (first != all.end() && std::next(first) == all.upper_bound(range.last)) out[*first] += size;
  }
  return out;
}

Task<Result<meta::Snapshot>> SnapshotAdmin::create(std::string name, std::string path, bool temporary) const {
  meta::CreateSnapshot request{.volume = files.volume().id, .name = std::move(name), .temporary = temporary};
  if (request.name.empty()) request.name = (temporary ? "temporary-" : "") + generate_snapshot_name(env);
  request.path = co_await normalize_volume_path(path);
  if (!request.path.empty()) {
    const Result<Inode> top = co_await files.resolve(request.path).result();
    if (!top && top.error().code != Errc::not_found) co_return fail(top.error());
    if (!top || top->type != FileType::directory || is_in_snapshot(top->id))
      co_return fail(Errc::not_found,
                     fmt::format("the volume '{}' has no directory /{}", files.volume().name, request.path));
    request.directory = top->id;
  }
  co_await wait_until_flattened(request.volume);
  const runtime::Instant deadline = env.now() + kSnapshotRetryTime;
  for (int attempt = 1;; ++attempt) {
    request.token = env.random().next();
    const meta::Snapshot queued = co_await call_catalog(this, request);
    Result<meta::Snapshot> ready = co_await wait_for_snapshot(this, queued).result();
    if (ready || ready.error().code != Errc::not_found) co_return ready;
    if (attempt >= kSnapshotAttempts && env.now() > deadline)
      co_return fail(Errc::unavailable,
                     "nothing was changed, because no snapshot could be taken: " + ready.error().text);
    progress(ready.error().text + "; retrying", 0, 0);
    co_await env.executor().sleep(std::min(attempt - 1, 3) * 1s);
  }
}

Task<Result<meta::Snapshot>> SnapshotAdmin::find(std::string name) const {
  if (name.empty()) co_return fail(Errc::invalid_argument, "name the snapshot, as in VOLUME@NAME");
  const meta::FindSnapshot request{{files.volume().id, {}}, std::move(name)};
  co_return co_await wait_for_snapshot(this, co_await call_catalog(this, request));
}

Task<Result<std::vector<meta::Snapshot>>> SnapshotAdmin::list() const {
  std::vector<meta::Snapshot> all;
  for (meta::ListSnapshots request{{files.volume().id, {}}};; request.ref = all.back().ref) {
    meta::ListSnapshots::Reply page = co_await call_catalog(this, request);
    std::ranges::move(page.snapshots, std::back_inserter(all));
    if (page.end) co_return all;
  }
}

Task<Result<void>> SnapshotAdmin::remove(std::vector<meta::SnapshotId> ids) const {
  meta::DeleteSnapshots batch{files.volume().id, {}};
  for (std::size_t i = 0; i < ids.size(); ++i) {
    batch.ids.push_back(ids[i]);
    if (batch.ids.size() < meta::kMaxSnapshotBatch && i + 1 < ids.size()) continue;
    co_await call_catalog(this, batch);
    batch.ids.clear();
  }
  co_return Result<void>();
}

Task<Result<meta::Snapshot>> SnapshotAdmin::hold(std::string name, bool held) const {
  const meta::Snapshot snapshot = co_await find(std::move(name));
  co_return co_await call_catalog(this, meta::HoldSnapshot(snapshot.ref, held));
}

Task<Result<SnapshotSpace>> SnapshotAdmin::measure() const {
  constexpr u16 kShardsAtOnce = 16;
  SnapshotSpace space;
  u64 done = 0;
  for (u16 shard = 0; shard < files.shard_count();) {
    std::vector<Task<Result<void>>> calls;
    for (; shard < files.shard_count() && calls.size() < kShardsAtOnce; ++shard)
      calls.push_back(measure_shard(this, ShardId{shard}, &space, &done));
    for (auto& result : co_await runtime::join_all(env.executor(), std::move(calls)))
      co_await std::move(result);
  }
  co_return space;
}

Task<Result<meta::Volume>> SnapshotAdmin::clone(std::string snapshot, std::string name) const {
  auto step = snapshot.empty() ? create("", "", true) : find(snapshot);
  const meta::Snapshot source = co_await std::move(step);
  const meta::CreateClone request{source.ref, std::move(name), env.random().next()};
  Result<meta::Volume> made = co_await call_catalog(this, request).result();
  if (!made && snapshot.empty()) (void)co_await remove(std::vector(1, source.ref.id)).result();
  while (made) {
    if ((co_await clone_progress(this, made->id)).started || !co_await is_flattening(this, made->id)) break;
    co_await env.executor().sleep(20ms);
  }
  co_return made;
}

Task<Result<void>> SnapshotAdmin::wait_until_flattened(VolumeId clone) const {
  while (co_await is_flattening(this, clone)) {
    progress("flattening the clone, files", (co_await clone_progress(this, clone)).imported, 0);
    co_await env.executor().sleep(500ms);
  }
  co_return Result<void>();
}

}  // namespace claudefs::client
