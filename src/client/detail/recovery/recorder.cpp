#include "client/detail/recovery/recorder.h"

#include <algorithm>

#include "client/detail/recovery/buffer_records.h"
#include "client/detail/recovery/records.h"
#include "client/detail/state.h"

namespace claudefs::client {
namespace {

// Other reactors number at most 65,536 handles ahead of the main one.
constexpr u64 kNumbersAhead = 1 << 20;

std::optional<SavedName> saved_name_of(const OpenFile& file) {
  return file.name.transform([](const NameInDirectory& name) { return SavedName{name.first, name.second}; });
}

SavedHandle saved_handle_of(HandleId id, const Handle& handle) {
  const OpenFlags& flags = handle.flags;
  const Failures& failures = handle.file->failures;
  SavedHandle out{
      .file = {id, handle.file->id(), flags.read, flags.write, flags.execute, {}, handle.locks_lost},
      .call = flags.call,
      .past_cache = flags.past_cache,
      .keep_access_time = flags.keep_access_time,
      .conflicted = handle.conflicted,
      .close_failure = SavedError::of(handle.close_failure),
      .name = saved_name_of(*handle.file)};
  if (flags.write) out.caller = flags.caller;
  if (handle.failures_seen != failures.count) out.unreported = SavedError::of(failures.last);
  for (const auto* owners : {&handle.lock_owners, &handle.unlocking})
    for (const auto& [owner, flock] : *owners) out.file.locks.push_back({owner, flock});
  return out;
}

template <class Id>
void add_changed(std::vector<Id>& changed, Id id) {
  if (changed.empty() || changed.back() != id) changed.push_back(id);
}

template <class Id>
void remove_repeats(std::vector<Id>& changed) {
  std::ranges::sort(changed);
  changed.erase(std::ranges::unique(changed).begin(), changed.end());
}

}  // namespace

Recorder::Recorder(State* state, std::shared_ptr<RecordStore> store)
    : state_(state), store_(std::move(store)), buffers_(store_ ? new BufferRecords(*store_) : nullptr) {}

Recorder::~Recorder() = default;

Recorder& Recorder::none() {
  static Recorder without_store(nullptr, nullptr);
  return without_store;
}

void Recorder::set(RecordKind kind, u64 key, Record record) { keyed(kind)[key] = std::move(record); }

void Recorder::erase(RecordKind kind, u64 key) {
  if (store_) keyed(kind).erase(key);
}

void Recorder::erase_below(RecordKind kind, u64 key) {
  if (store_) keyed(kind).erase(keyed(kind).begin(), keyed(kind).lower_bound(key));
}

void Recorder::handle_changed(HandleId handle) {
  if (store_) add_changed(changed_handles_, handle);
}

void Recorder::all_handles_changed() {
  if (!store_) return;
  for (const auto& [id, handle] : state_->files.handles()) changed_handles_.push_back(id);
}

void Recorder::file_changed(InodeId file) {
  if (store_) add_changed(changed_files_, file);
}

void Recorder::wrote(InodeId file, u64 offset, const Buffer& data, Record lent) {
  if (store_) buffers_->write(file, offset, data, std::move(lent));
}

void Recorder::committed(const OpenFile& file, const BufferRequest& request) {
  if (store_) buffers_->erase(file, request);
}

void Recorder::truncated(const OpenFile& file, u64 size) { committed(file, {.truncated_to = size}); }

void Recorder::buffer_changed(InodeId file) {
  if (store_) buffers_->invalidate(file);
  file_changed(file);
}

Recorder::Request::Request(Recorder& recorder, SavedRequest request) : recorder_(recorder) {
  if (!recorder || request.sequence == 0 || recorder.requests_.contains(request.sequence)) return;
  sequence_ = request.sequence;
  if (request.kind == meta::ApplySteps::kKind && request.replayed == 0)
    if (auto batch = recorder.next_batches_.extract(request.shard)) request.steps = std::move(batch.mapped());
  recorder.requests_.emplace(sequence_, UnderWay{std::move(request), nullptr});
  recorder.new_requests_.push_back(sequence_);
}

Recorder::Request::~Request() {
  if (sequence_ != 0) recorder_.requests_.erase(sequence_);
}

void Recorder::next_batch_has(ShardId shard, const std::vector<u64>& steps) {
  if (store_) next_batches_[shard] = steps;
}

void Recorder::took_effect(CallId call, u16 kind, const Buffer& reply) {
  if (!store_ || call == CallId{} || CFS_MUTANT(recovery_repeats_call)) return;
  set(RecordKind::result, call.value, wire::encode(SavedResult{call, kind, Errc::ok, reply}));
}

Recorder::Records Recorder::take_pending() {
  Records out;
  if (!store_) return out;
  record_changes();
  buffers_->take_all(out);
  for (auto& [inode, record] : std::exchange(keyed(RecordKind::file_basis), {}))
    out.push_back(std::make_shared<Record>(std::move(record)));
  // The replay's own requests end with their outcome, which changes its log.
  for (const auto& [sequence, under_way] : requests_)
    if (under_way.request.replayed == 0) out.push_back(under_way.record);
  next_batches_.clear();
  for (const auto& [inode, file] : state_->files.all()) file_changed(inode);
  return out;
}

bool Recorder::is_session_current() const {
  const ClusterSession& session = state_->session;
  return session.id() == session_ && session.level() == level_ && session.last_request() < request_bound_ &&
         state_->files.last_handle() + kNumbersAhead / 2 < handle_bound_;
}

bool Recorder::has_changes() const {
  return store_ && (store_->has_changes() || !new_requests_.empty() || !changed_files_.empty() ||
                    !changed_handles_.empty() || has_new_losses_ || state_->replayer.is_running() ||
                    !is_session_current());
}

void Recorder::commit() {
  if (!has_changes()) return;
  record_changes();
  store_->commit();
}

void Recorder::record_changes() {
  if (!is_session_current()) record_session();
  state_->replayer.record();
  record_requests();
  remove_repeats(changed_files_);
  for (const InodeId inode : changed_files_) record_file(inode);
  changed_files_.clear();
  remove_repeats(changed_handles_);
  for (const HandleId handle : changed_handles_) record_handle(handle);
  changed_handles_.clear();
  if (std::exchange(has_new_losses_, false)) set(RecordKind::losses, 0, wire::encode(state_->held.losses()));
}

void Recorder::record_session() {
  session_ = state_->session.id();
  level_ = state_->session.level();
  request_bound_ = state_->session.last_request() + kNumbersAhead;
  handle_bound_ = state_->files.last_handle() + kNumbersAhead;
  set(RecordKind::session, 0, wire::encode(SavedSession{session_, level_, request_bound_, handle_bound_}));
}

// Most requests are answered locally, and have ended by now.
void Recorder::record_requests() {
  for (const u64 sequence : new_requests_) {
    const auto at = requests_.find(sequence);
    if (at == requests_.end() || at->second.record) continue;
    const SavedRequest& request = at->second.request;
    if (!CFS_MUTANT(recovery_forgets_request))
      at->second.record = std::make_shared<Record>(store_->put(RecordKind::request, wire::encode(request)));
    if (request.file != InodeId{}) file_changed(request.file);
  }
  new_requests_.clear();
}

void Recorder::record_file(InodeId inode) {
  const FilePtr file = state_->files.find(inode);
  if (file != nullptr && std::exchange(file->failures.recorded, file->failures.count) != file->failures.count)
    for (const auto& [id, handle] : state_->files.handles())
      if (handle.file == file) changed_handles_.push_back(id);
  if (file == nullptr || (file->writers == 0 && !file->is_dirty() && file->stale_pages.empty()))
    return buffers_->forget(inode);
  // The bytes of an expired session count until its replay has taken them.
  const bool has_flushing = !file->flushing.empty() && !file->write_back.is_one_write &&
                            !file->write_back.replayed &&
                            (state_->files.owns_flushing(*file) || state_->session.replays());
  SavedFile saved{
      .inode = inode,
      .basis = file->basis(),
      .written_at = file->written_at,
      .changed_at = file->changes.made_at,
      .appended_from = file->dirty.appended_from(),
      .attribute_changes = file->changes.list,
      .has_stale_pages = !file->stale_pages.empty(),
      .is_dropping_pages = file->dropping_pages != 0,
      .is_removed = file->is_closed_and_unlinked() || (file->handles == 0 && !file->removal.expired())};
  if (has_flushing) {
    const BufferRequest& request = file->write_back.request;
    const bool is_sent = request.sequence != 0 && !request.committed.empty();
    const u64 sent_end = is_sent ? request.committed.back().offset + request.committed.back().length : 0;
    saved.appended_from = lower(saved.appended_from, file->flushing.first_appended(sent_end));
    saved.request_appends_from = file->flushing.first_appended();
  }
  if (file->handles == 0) saved.name = saved_name_of(*file);
  buffers_->update(*file, has_flushing, store_->put(RecordKind::file, wire::encode(saved)));
}

void Recorder::record_handle(HandleId id) {
  const std::map<HandleId, Handle>& files = state_->files.handles();
  const std::map<HandleId, DirectoryHandle>& directories = state_->directories.handles;
  SavedHandle saved;
  if (const auto file = files.find(id); file != files.end()) {
    saved = saved_handle_of(id, file->second);
  } else if (const auto at = directories.find(id); at != directories.end()) {
    saved = {.file = {.handle = id, .inode = at->second.inode},
             .call = at->second.call,
             .is_directory = true,
             .keep_access_time = at->second.keep_access_time,
             .caller = at->second.opener,
             .lacks_opener = at->second.lacks_opener};
  } else {
    return erase(RecordKind::handle, id.value);
  }
  if (is_in_snapshot(saved.file.inode)) state_->pin_snapshot_id(saved.file.inode);
  set(RecordKind::handle, id.value, wire::encode(saved));
}

}  // namespace claudefs::client
