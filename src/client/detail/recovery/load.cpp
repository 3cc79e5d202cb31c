// Builds the client's state from the records of a dead process. Nothing here suspends or commits.
#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "client/detail/recovery/buffer_records.h"
#include "client/detail/state.h"

namespace claudefs::client {
namespace {

PendingChange pending_change_of(SavedStep saved, std::vector<Buffer> chunks) {
  PendingChange out{saved.shard, std::move(saved.step), std::move(saved.inodes), std::move(saved.basis)};
  out.is_unordered = saved.is_unordered;
  if (saved.has_chunks) out.chunks = std::make_shared<const std::vector<Buffer>>(std::move(chunks));
  return out;
}

void restore_file_handle(State& state, const SavedHandle& saved) {
  const SavedOpenFile& file = saved.file;
  Inode unknown;  // until Recovery::refresh_open_files()
  unknown.id = file.inode;
  unknown.type = FileType::regular;
  const OpenFlags flags{.read = file.read,
                        .write = file.write,
                        .execute = file.execute,
                        .past_cache = saved.past_cache,
                        .caller = saved.caller.value_or(Caller()),
                        .keep_access_time = saved.keep_access_time,
                        .call = saved.call};
  Handle& handle = state.files.adopt_handle(file.handle, unknown, flags);
  handle.file->unlinked = true;  // it may be, so a replay must keep it
  if (saved.name) handle.file->name = NameInDirectory{saved.name->directory, saved.name->name};
  adopt_locks(file, handle);
  if (!saved.caller) handle.writer.reset();
  handle.conflicted = saved.conflicted;
  handle.close_failure = saved.close_failure.error();
  if (const std::optional<Error> unreported = saved.unreported.error()) {
    handle.file->failures.last = *unreported;
    handle.file->failures.is_unreported |= file.write;
    --handle.failures_seen;  // any difference counts
  }
}

}  // namespace

bool has_pending_changes(const RecordStore& store) {
  const auto changes_attributes = [](const RecordStore::Found& file) {
    return !body_of<SavedFile>(file).attribute_changes.empty();
  };
  return !store.found(RecordKind::write).empty() || !store.found(RecordKind::step).empty() ||
         !store.found(RecordKind::replay_step).empty() ||
         std::ranges::any_of(store.found(RecordKind::file), changes_attributes);
}

Task<Result<void>> Recovery::begin() {
  Recorder& recorder = state_.recorder;
  RecordStore& store = recorder.store();
  // Without its record, a new session takes over, with numbers that no process has reached.
  SavedSession session{.request_bound = u64{1} << 48, .handle_bound = u64{1} << 48};
  for (const RecordStore::Found& found : store.found(RecordKind::session))
    session = body_of<SavedSession>(found);
  co_await state_.session.recover(session.id, session.level, session.request_bound);
  is_under_way_ = state_.inherited.exist = true;
  for (RecordStore::Found& found : store.take(RecordKind::session))
    recorder.set(RecordKind::session, 0, std::move(found.record));
  state_.files.continue_handles(session.handle_bound);
  std::map<InodeId, SnapshotInode> snapshot_ids;
  for (RecordStore::Found& found : store.take(RecordKind::snapshot_id)) {
    const auto [id, inode] = body_of<SavedSnapshotId>(found);
    snapshot_ids[id] = inode;
    recorder.set(RecordKind::snapshot_id, id.value, std::move(found.record));
  }
  state_.snapshot_ids.adopt(std::move(snapshot_ids));
  for (const RecordStore::Found& found : store.take(RecordKind::removed_directory))
    state_.note_removed(body_of<Inode>(found));
  for (const RecordStore::Found& found : store.take(RecordKind::losses))
    state_.held.restore_losses(body_of<SavedLosses>(found));
  for (const RecordStore::Found& found : store.take(RecordKind::write_through)) {
    const auto [ref, until] = body_of<SavedWindow>(found);
    state_.session.write_through().begin(ref, runtime::Instant{until});
  }
  load_handles();
  load_results();
  load_replay();
  load_pending();
  load_inherited_leases();
  if (store.is_damaged() && !CFS_MUTANT(recovery_trusts_damaged_records)) distrust_all();
  co_return Result<void>();
}

void Recovery::load_handles() {
  RecordStore& store = state_.recorder.store();
  std::set<HandleId> closed;
  for (const RecordStore::Found& found : store.take(RecordKind::closed_handle))
    closed.insert(HandleId{found.number()});
  for (const RecordStore::Found& found : store.take(RecordKind::handle)) {
    const SavedHandle saved = body_of<SavedHandle>(found);
    const HandleId id = saved.file.handle;
    if (closed.contains(id)) continue;
    if (saved.call != CallId{}) handles_[saved.call] = {id, saved.file.inode};
    state_.recorder.handle_changed(id);
    if (!saved.is_directory) {
      restore_file_handle(state_, saved);
      continue;
    }
    DirectoryHandle& directory = state_.directories.handles[id];
    directory.inode = saved.file.inode;
    directory.call = saved.call;
    directory.keep_access_time = saved.keep_access_time;
    directory.opener = saved.caller;
    directory.lacks_opener = saved.lacks_opener;
  }
}

void Recovery::load_results() {
  for (RecordStore::Found& found : state_.recorder.store().take(RecordKind::result)) {
    const SavedResult result = body_of<SavedResult>(found);
    results_[result.call] = {result};
    state_.recorder.set(RecordKind::result, result.call.value, std::move(found.record));
  }
}

// The dead process may have been in a replay itself.
void Recovery::load_replay() {
  RecordStore& store = state_.recorder.store();
  std::map<u64, PendingChange> changes;
  for (RecordStore::Found& found : store.take(RecordKind::replay_step)) {
    SavedStep saved = body_of<SavedStep>(found);
    const u64 number = saved.number;
    (changes[number] = pending_change_of(std::move(saved), std::move(found.data))).record = number;
    state_.recorder.set(RecordKind::replay_step, number, std::move(found.record));
  }
  for (auto& [number, change] : changes) inherited_.changes.push_back(std::move(change));
  for (RecordStore::Found& found : store.take(RecordKind::replay)) {
    inherited_.replay = body_of<SavedReplay>(found);
    state_.recorder.set(RecordKind::replay, 0, std::move(found.record));
  }
  for (RecordStore::Found& found : store.take(RecordKind::replay_file)) {
    const SavedReplayFile saved = body_of<SavedReplayFile>(found);
    inherited_.files[saved.inode] = saved;
    state_.recorder.set(RecordKind::replay_file, saved.inode.value, std::move(found.record));
  }
}

void Recovery::load_pending() {
  RecordStore& store = state_.recorder.store();
  Replayer::Expired& left = inherited_.left;
  Pending& pending = left.pending;
  const auto keep = [&](Record& record) {
    left.records.push_back(std::make_shared<Record>(std::move(record)));
  };
  for (RecordStore::Found& found : store.take(RecordKind::file_basis)) {
    const auto [inode, basis] = body_of<SavedBasis>(found);
    pending.files[inode] = basis;
    keep(found.record);
  }
  BufferRecords::Loaded loaded = BufferRecords::load(store, state_.session.stamp(), left.records);
  pending.buffers = std::move(loaded.buffers);
  for (const auto& [inode, file] : loaded.files) {
    FileBasis& basis = pending.files.try_emplace(inode, file.basis).first->second;
    if (file.basis.unwritten) basis.unwritten = file.basis.unwritten;
    if (file.name) left.names[inode] = {file.name->directory, file.name->name};
    if (file.is_removed) left.removed.insert(inode);
    if (const FilePtr open = state_.files.find(inode)) {
      open->attributes.data_version = file.basis.data_version;
      open->attributes.uid = file.basis.owner.uid;
      open->attributes.gid = file.basis.owner.gid;
      if (file.is_dropping_pages) dropping_pages_.push_back(state_.distrust_pages(open));
    }
  }
  for (const auto& [inode, file] : state_.files.all())
    if (file->name) left.names[inode] = *file->name;
  for (const CallId call : loaded.writes)
    results_.try_emplace(call, SavedResult{call, meta::CommitWrite::kKind});
  std::map<u64, PendingChange> steps;
  for (RecordStore::Found& found : store.take(RecordKind::step)) {
    SavedStep saved = body_of<SavedStep>(found);
    const u64 number = saved.number;
    steps[number] = pending_change_of(std::move(saved), std::move(found.data));
    keep(found.record);
  }
  load_requests(steps);
  for (auto& [number, change] : steps) pending.changes.push_back(std::move(change));
}

void Recovery::load_requests(std::map<u64, PendingChange>& steps) {
  const Pending& pending = inherited_.left.pending;
  std::set<InodeId> changed;
  for (const auto& [number, change] : steps) changed.insert(change.inodes.begin(), change.inodes.end());
  for (RecordStore::Found& found : state_.recorder.store().take(RecordKind::request)) {
    SavedRequest request = body_of<SavedRequest>(found);
    for (const u64 number : request.steps)
      if (const auto step = steps.find(number); step != steps.end())
        step->second.in_doubt = {request.shard, request.sequence};
    const bool precedes_replay = !request.steps.empty() || request.replayed != 0 ||
                                 pending.buffers.contains(request.file) || changed.contains(request.file);
    std::unique_ptr<const RequestSequence::Number> number(
        new RequestSequence::Number(state_.session.adopt_request(request.sequence)));
    if (CFS_MUTANT(recovery_drops_outcome)) number.reset();
    in_flight_.push_back({std::move(request), std::move(found.record), std::move(number), precedes_replay});
  }
}

// A change is pending only while its leases last.
void Recovery::load_inherited_leases() {
  const SavedReplay& replay = inherited_.replay;
  if (std::ranges::any_of(replay.sessions, [](const auto& each) { return each.id != SessionId{}; })) return;
  const Pending& pending = inherited_.left.pending;
  std::map<InodeId, meta::RangeSet> ranges;
  const auto is_shared = [&](InodeId file) {
    const auto replayed = inherited_.files.find(file);
    if (replayed != inherited_.files.end() && replayed->second.basis && replayed->second.basis->unwritten)
      return true;
    return pending.files.contains(file) && pending.files.at(file).unwritten.has_value();
  };
  const auto add_change = [&](const PendingChange& change) {
    const InodeId first = change.inodes.front();
    if (change.kind() == meta::CommitWrite::kKind && is_shared(first)) {
      meta::RangeSet& written = ranges[first];
      const meta::TimedWrite write = *wire::decode<meta::TimedWrite>(change.body());
      for (const meta::Extent& extent : write.extents) written.add({extent.offset, extent.length});
      return;
    }
    state_.inherited.for_writing.insert(change.inodes.begin(), change.inodes.end());
  };
  std::ranges::for_each(inherited_.changes, add_change);
  std::ranges::for_each(pending.changes, add_change);
  for (const auto& [file, buffer] : pending.buffers) {
    if (!is_shared(file)) {
      state_.inherited.for_writing.insert(file);
      continue;
    }
    meta::RangeSet& written = ranges[file];  // stays empty if only attributes have changed
    for (const DirtySet* set : {&buffer.dirty, &buffer.flushing})
      for (const DirtySet::Run& run : set->runs()) written.add({run.offset, run.length});
  }
  state_.inherited.changed = state_.inherited.for_writing;
  for (const auto& [file, its] : ranges) {
    if (!its.ranges().empty()) state_.inherited.ranges.push_back({file, its.ranges()});
    state_.inherited.changed->insert(file);
  }
  if (CFS_MUTANT(replay_delays_every_recall)) state_.inherited.changed.reset();
}

// Any record may be missing, so the others could complete the wrong file. They are kept for recovery.
void Recovery::distrust_all() {
  log::error("client",
             "the state of the mount's last process is damaged; its pending changes are not applied");
  Pending& pending = inherited_.left.pending;
  const auto replayed = [this](InodeId inode) -> SavedReplayFile& {
    return inherited_.files.try_emplace(inode, inode).first->second;
  };
  std::set<InodeId> inodes;
  for (const PendingChange& change : inherited_.changes) {
    inodes.insert(change.inodes.begin(), change.inodes.end());
    if (std::optional<FileBasis>& basis = replayed(change.inodes.front()).basis;
        change.basis.raises_version && !basis)
      basis.emplace();
  }
  for (const PendingChange& change : pending.changes) {
    inodes.insert(change.inodes.begin(), change.inodes.end());
    if (change.basis.raises_version) pending.files.try_emplace(change.inodes.front());
  }
  for (const auto& [file, buffer] : pending.buffers) {
    inodes.insert(file);
    pending.files.try_emplace(file);
  }
  for (const InodeId inode : inodes) replayed(inode).conflicts = true;
  state_.inherited.for_writing.clear();
  state_.inherited.ranges.clear();
  state_.inherited.changed.reset();
  const Error loss{Errc::io_error, "the mount's process died and left damaged state; changes may be lost"};
  for (auto& [id, handle] : state_.files.handles())
    if (handle.flags.write && !std::exchange(handle.conflicted, true))
      state_.files.fail_file(*handle.file, loss);
  state_.held.note_loss(loss);
}

}  // namespace claudefs::client
