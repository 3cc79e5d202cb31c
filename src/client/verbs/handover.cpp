#include "client/handover.h"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "base/mutant.h"
#include "client/detail/replay/replay_paths.h"
#include "client/detail/state.h"

namespace claudefs::client {
namespace {
constexpr runtime::Duration kAnsweredWithin{5'000'000'000};  // programs wait meanwhile

Handover::File file_of(HandleId number, const Handle& handle) {
  Handover::File out{.handle = number,
                     .inode = handle.file->id(),
                     .read = handle.flags.read,
                     .write = handle.flags.write,
                     .execute = handle.flags.execute,
                     .locks = {},
                     .locks_lost = handle.locks_lost};
  for (const auto& [owner, flock] : handle.lock_owners) out.locks.push_back({owner, flock});
  return out;
}

Task<Result<meta::InodeReply>> ask_attributes(State* state, InodeId inode) {
  return state->session.ask(inode.shard(), meta::GetAttributes(inode));
}

// The next process would not know of these failures, and would let the programs continue.
FilePtr find_failed_file(State& state) {
  for (const auto& [number, handle] : state.files.handles()) {
    const OpenFile& file = *handle.file;
    const bool write_failed = handle.conflicted || handle.close_failure ||
                              handle.failures_seen != file.failures.count || file.dropping_pages != 0 ||
                              !file.stale_pages.empty();
    if ((handle.flags.write && write_failed) || (handle.locks_lost && state.held.blocks_companions()))
      return handle.file;
  }
  return nullptr;
}

Task<Error> must_be_closed(State& state, FilePtr file) {
  ReplayPaths paths(state.session, state.names);
  if (file->name) paths.learn({{file->id(), state.names.last_link_of(file->id()).value_or(*file->name)}}, {});
  const std::vector<std::string> path = co_await paths.components_of(file->id());
  co_return Error{
      Errc::busy,
      fmt::format("a program has a failed write or lost lock on /{}, and must close that file first",
                  fmt::join(path, "/"))};
}

Task<Result<void>> stop_changes(FileSystem& fs, State& state) {
  state.lender.end_all_loans();
  co_await fs.flush_all();
  co_await state.purge_guard.tell_untold();  // the leases protect open files only until here
  co_await state.read_times.tell(&state.files);
  co_await state.recalls.leave_all();
  co_await state.cache->catch_up();
  std::vector<FilePtr> reserved;
  for (const auto& [number, handle] : state.files.handles())
    if (handle.file->quota.may_be_there) reserved.push_back(handle.file);
  for (const FilePtr& file : reserved) co_await state.write_back.release_quota(file);
  (void)co_await state.allowances.give_back_all();
  co_await state.held.flush();  // what the calls above have changed
  co_await state.session.pause(kAnsweredWithin);
  const FilePtr failed = find_failed_file(state);
  Result<void> ready;
  if (state.session.is_replaying())
    ready = fail(Errc::busy, "the mount is replaying its changes after an outage: try again");
  else if (state.files.dirty_bytes() != 0)
    ready = fail(Errc::busy, "programs go on writing");
  else if (failed == nullptr)
    ready = state.held.take_loss();
  if (!ready || failed != nullptr) {
    state.session.go_on();
    if (ready) ready = fail(co_await must_be_closed(state, failed));
  }
  co_return ready;
}

}  // namespace

Task<Result<void>> FileSystem::prepare_handover() {
  // If the cluster is down, programs are not paused at all.
  co_await state_->purge_guard.tell_untold();
  co_await state_->read_times.tell(&state_->files);
  co_return co_await flush_all().result();
}

Task<Result<Handover>> FileSystem::hand_over() {
  State& state = *state_;
  state.is_handing_over = true;
  std::vector<InodeId> leased = state.leases.all_granted();
  if (const Result<void> stopped = co_await stop_changes(*this, state).result(); !stopped) {
    state.is_handing_over = false;
    co_return fail(stopped.error());
  }
  Handover out;
  out.session = state.session.id();
  out.last_request = state.session.last_request();
  out.key = state.session.domain_key();
  out.last_handle = state.files.last_handle();
  for (const auto& [number, handle] : state.files.handles()) {
    out.files.push_back(file_of(number, handle));
    if (const auto& name = handle.file->name) out.names[handle.file->id()] = {name->first, name->second};
    if (handle.flags.past_cache) out.past_cache.push_back(number);
    if (handle.flags.keep_access_time) out.keep_access_time.push_back(number);
  }
  for (const auto& [number, directory] : state.directories.handles) {
    out.directories.push_back({number, directory.inode});
    if (!directory.lacks_opener) out.openers[number] = directory.opener;
    if (directory.keep_access_time) out.keep_access_time.push_back(number);
  }
  std::ranges::sort(out.keep_access_time);
  for (const auto& [inode, attributes] : state.directories.removed) out.removed.push_back(attributes);
  out.write_through = state.session.write_through().under_way();
  out.snapshot_ids = state.snapshot_ids.in_use();
  for (const auto& [inode, file] : state.files.all()) leased.push_back(inode);
  out.leased = std::move(leased);
  co_return out;
}

void FileSystem::offer_session(std::function<bool()> is_taken) {
  state_->recalls.answer_while(std::not_fn(std::move(is_taken)));
}

void FileSystem::take_back() {
  state_->recalls.set_answering(true);
  state_->is_handing_over = false;
  state_->session.go_on();
}

void FileSystem::complete_handover() { state_->recalls.set_answering(false); }

// The other process may have answered the recall of any lease that this one has got so far.
Task<void> FileSystem::complete_takeover() {
  if (!CFS_MUTANT(successor_keeps_early_leases)) co_await state_->recalls.leave_all();
  state_->recalls.set_answering(true);
  state_->leaders.hurry();  // recalls follow the last keep-alive
}

Task<Result<void>> FileSystem::adopt_files(Handover from) {
  State& state = *state_;
  for (const meta::SnapshotRef snapshot : from.write_through) state.session.write_through().begin(snapshot);
  state.snapshot_ids.adopt(from.snapshot_ids);
  for (const auto& [id, inode] : from.snapshot_ids) state.pin_snapshot_id(id);
  std::map<InodeId, Inode> known;
  std::vector<InodeId> wanted;
  for (const Handover::File& file : from.files)
    if (known.try_emplace(file.inode).second) wanted.push_back(file.inode);
  std::vector<Task<Result<meta::InodeReply>>> questions;
  for (const InodeId inode : wanted) questions.push_back(ask_attributes(&state, inode));
  const auto answers = co_await runtime::join_all(state.env.executor(), std::move(questions));
  for (std::size_t i = 0; i < wanted.size(); ++i) {
    // Somebody else may have removed the file for good. Its handles stay, and each use of them says so.
    if (!answers[i] && answers[i].error().code != Errc::stale) co_return fail(answers[i].error());
    known[wanted[i]] = answers[i] ? answers[i]->inode : Inode{};
    known[wanted[i]].id = wanted[i];
  }
  for (const Handover::File& file : from.files) {
    OpenFlags flags;
    flags.read = file.read;
    flags.write = file.write;
    flags.execute = file.execute;
    flags.past_cache = std::ranges::binary_search(from.past_cache, file.handle);
    flags.keep_access_time = std::ranges::binary_search(from.keep_access_time, file.handle);
    Handle& handle = state.files.adopt_handle(file.handle, known[file.inode], flags);
    adopt_locks(file, handle);
    if (const auto name = from.names.find(file.inode); name != from.names.end())
      handle.file->name = NameInDirectory{name->second.directory, name->second.name};
    handle.writer.reset();
    handle.file->unlinked = known[file.inode].nlink == 0;
  }
  for (const Handover::Directory& directory : from.directories) {
    DirectoryHandle& handle = state.directories.handles[directory.handle];
    handle.inode = directory.inode;
    const auto opener = from.openers.find(directory.handle);
    handle.lacks_opener = opener == from.openers.end();
    if (!handle.lacks_opener) handle.opener = opener->second;
    state.recorder.handle_changed(directory.handle);
    handle.keep_access_time = std::ranges::binary_search(from.keep_access_time, directory.handle);
  }
  for (const Inode& inode : from.removed) state.note_removed(inode);
  state.files.continue_handles(from.last_handle);
  state.purge_guard.tell_all();
  co_return Result<void>();
}

}  // namespace claudefs::client
