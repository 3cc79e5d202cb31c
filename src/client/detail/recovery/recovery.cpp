#include "client/detail/recovery/recovery.h"

#include <algorithm>

#include "base/probe.h"
#include "client/detail/state.h"

namespace claudefs::client {
namespace {

// The kernel resends its requests first, so a call that has not come by then was answered.
constexpr runtime::Duration kResentWithin = std::chrono::minutes(1);

Task<void> refresh_open_file(State* state, FilePtr file) {
  const InodeId id = file->id();
  for (;;) {
    const auto reply = co_await state->session.ask(id.shard(), meta::GetAttributes(id)).result();
    if (reply) {
      file->attributes = reply->inode;
      file->extents.reset(reply->inode.data_version);
      file->unlinked = reply->inode.nlink == 0;
      state->recorder.file_changed(id);
    }
    // If the file is gone, its handles stay, and each use of them says so.
    if (reply || !(is_retryable(reply.error().code) || is_connection_refusal(reply.error().code))) co_return;
    if (!co_await state->session.wait_to_retry(state->session.id(), reply.error())) co_return;
  }
}

// If this fails, the reserve ends with the session.
Task<void> release_dead_reserve(State* state, RecordStore::Found reserve) {
  const meta::ReserveQuota op{.inode = InodeId{reserve.number()}, .release = true};
  (void)co_await state->session.command(op.inode.shard(), op).result();
}

}  // namespace

Task<void> Recovery::run() {
  inherited_.left.resolve = std::bind_front(&Recovery::resolve_pending, this);
  state_.replayer.start(std::exchange(inherited_, {}));
  state_.inherited.replay_changes_of = std::bind_front(&Replayer::hurry, &state_.replayer);
  state_.recorder.commit();
  state_.recorder.store().clear_damage();  // its consequences are recorded now
  state_.scope.spawn(revoke_inherited());
  for (InFlight& request : in_flight_) state_.scope.spawn(resolve(&request));
  for (RecordStore::Found& found : state_.recorder.store().take(RecordKind::allowance)) {
    const auto [shard, payers] = body_of<SavedAllowance>(found);
    state_.allowances.inherit(shard, payers, std::move(found.record));
  }
  state_.start_background_work();
  co_await state_.session.end_of_replay();
  state_.inherited.for_writing.clear();
  state_.inherited.ranges.clear();
  state_.recorder.commit();
  // The remaining requests may wait for other clients, and those for this one.
  state_.inherited.replayed.set();
  while (!std::ranges::all_of(in_flight_, &InFlight::is_resolved)) co_await resolved_.wait();
  in_flight_.clear();
  co_await refresh_open_files();
  co_await state_.lease_session.first_answer();
  is_under_way_ = false;
  if (!state_.scope.accepting()) co_return;
  // Not earlier, because the kernel writes the dirty pages back first, and requests have waited until now.
  for (FilePtr& file : std::exchange(dropping_pages_, {}))
    state_.scope.spawn(state_.drop_stale_pages(std::move(file)));
  state_.purge_guard.tell_all();
  state_.scope.spawn(expire_results());
}

Task<void> Recovery::revoke_inherited() {
  if (!CFS_MUTANT(recovery_leaves_kernel_attributes)) co_await state_.cache->revoke_inherited_attributes();
  state_.inherited.attributes_dropped.set();
  co_await state_.cache->revoke_inherited_names();
  state_.inherited.names_expired.set();
}

Task<void> Recovery::resolve(InFlight* request) {
  const SavedRequest& saved = request->request;
  Result<std::optional<Buffer>> outcome = co_await state_.session.cancel_or_fetch(saved).result();
  if (outcome && *outcome) {
    CFS_PROBE(client_request_outlived_process, "a request of a dead process turns out to be applied");
    request->reply = std::move(*outcome);
    state_.recorder.took_effect(saved.call, saved.kind, *request->reply);
    if (saved.call != CallId{})
      results_[saved.call].result = {saved.call, saved.kind, Errc::ok, *request->reply};
  }
  if (outcome && !request->precedes_replay) request->forget();
  request->is_resolved = true;
  resolved_.notify_all();
}

Task<Result<Replayer::Resolved>> Recovery::resolve_pending(Pending* pending) {
  const auto is_open = [](const InFlight& each) { return each.precedes_replay && !each.is_resolved; };
  while (std::ranges::any_of(in_flight_, is_open)) co_await resolved_.wait();
  if (state_.stopping.is_set()) co_return fail(Errc::cancelled, "the mount is ending");
  Replayer::Resolved out;
  for (InFlight& each : in_flight_) {
    if (!each.precedes_replay) continue;
    each.forget();
    if (!each.reply) continue;
    const SavedRequest& request = each.request;
    out.applied.insert({request.shard, request.sequence});
    out.replayed += request.replayed;
    // An allocation or a truncation may have raised the version beneath the buffer.
    const auto buffer = pending->buffers.find(request.file);
    if (buffer == pending->buffers.end() || buffer->second.request.sequence == request.sequence) continue;
    u64& version = pending->files.at(request.file).data_version;
    if (const auto reply = wire::decode<meta::InodeReply>(*each.reply))
      version = std::max(version, reply->inode.data_version);
  }
  co_return out;
}

Task<void> Recovery::refresh_open_files() {
  std::vector<Task<void>> requests;
  for (const auto& [inode, file] : state_.files.all()) requests.push_back(refresh_open_file(&state_, file));
  for (RecordStore::Found& reserve : state_.recorder.store().take(RecordKind::quota_reserve))
    requests.push_back(release_dead_reserve(&state_, std::move(reserve)));
  co_await runtime::join_all(state_.env.executor(), std::move(requests));
}

Task<void> Recovery::expire_results() {
  if (co_await state_.stopping.wait_until(state_.env.now() + kResentWithin)) co_return;
  std::erase_if(handles_, [this](const auto& each) {
    const auto result = results_.find(each.first);
    return result == results_.end() || !result->second.is_wanted;
  });
  std::erase_if(results_, [this](const auto& each) {
    if (!each.second.is_wanted) state_.recorder.erase(RecordKind::result, each.first.value);
    return !each.second.is_wanted;
  });
}

const SavedResult* Recovery::find_result(CallId call) {
  const auto at = results_.find(call);
  if (at == results_.end()) return nullptr;
  const SavedResult& result = at->second.result;
  if (!std::exchange(at->second.is_wanted, true))
    state_.recorder.set(RecordKind::result, call.value, wire::encode(result));
  return &result;
}

Task<Result<Inode>> Recovery::inode_of(FileSystem* files, const SavedResult* result) {
  CFS_PROBE(client_call_not_repeated, "a call that took effect in a dead process gets that result");
  Inode made = (co_await wire::decode<meta::InodeReply>(result->reply)).inode;
  Result<Inode> now = co_await files->get_attributes(made.id).result();
  if (now || now.error().code != Errc::stale) co_return now;
  made.nlink = 0;
  co_return made;
}

HandleId Recovery::take_handle(CallId call, InodeId inode) {
  const auto at = handles_.find(call);
  if (at == handles_.end() || at->second.second != inode) return {};
  return handles_.extract(at).mapped().first;
}

HandleId Recovery::end_call(CallId call) {
  state_.recorder.erase(RecordKind::result, call.value);
  if (results_.empty() && handles_.empty()) return {};
  results_.erase(call);
  const auto unused = handles_.extract(call);
  return unused ? unused.mapped().first : HandleId{};
}

}  // namespace claudefs::client
