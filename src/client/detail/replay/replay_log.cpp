#include "client/detail/replay/replay_log.h"

#include <algorithm>

#include "base/mutant.h"
#include "client/detail/replay/request_kinds.h"
#include "client/detail/write/commit_parts.h"
#include "meta/lease_operations.h"
#include "meta/operation_table.h"
#include "meta/replay.h"
#include "meta/timed_write.h"

namespace claudefs::client {
namespace {

// Small enough for a slow link, also if the content has to go inline.
constexpr u64 kReplayCommitBytes = 512 << 10;
// Each costs several requests while the mount is blocked. Beyond it, the rest of the file conflicts as a
// whole.
constexpr std::size_t kContestedRecordsMax = 64;

u64 replay_bytes_of(const PendingChange& change) {
  u64 bytes = change.step.body.size();
  if (change.chunks)
    for (const Buffer& chunk : *change.chunks) bytes += chunk.size();
  return bytes;
}

// Appends and changes of attributes are right whatever others have written meanwhile.
bool relies_on_content(const PendingChange& change) {
  if (sets_only_attributes(change.kind(), change.body())) return false;
  if (change.kind() != meta::CommitWrite::kKind) return true;
  const meta::TimedWrite write = *wire::decode<meta::TimedWrite>(change.body());
  return !write.appended_from || !write.punch.empty() ||
         std::ranges::any_of(write.extents,
                             [&](const auto& each) { return each.offset < *write.appended_from; });
}

template <class Op>
ReplayLog::Precondition precondition_of(InodeId inode, const Op& op, meta::Time at) {
  return {inode.shard(), {Op::kKind, wire::encode(op), at}};
}

PendingChange pending_commit(const meta::TimedWrite& commit, std::vector<Buffer> chunks) {
  return {.shard = commit.inode.shard(),
          .step = {meta::CommitWrite::kKind, wire::encode(commit), *commit.changed},
          .inodes = {commit.inode},
          .basis = {.raises_version = !commit.keep_data_version},
          .chunks = std::make_shared<const std::vector<Buffer>>(std::move(chunks))};
}

void drop_applied_part(PendingBuffer& buffer) {
  const BufferRequest& request = buffer.request;
  for (const DirtySet::Run& run : request.committed) buffer.flushing.erase(run.offset, run.length);
  if (request.truncated_to) buffer.dirty.truncate(*request.truncated_to);
  std::vector<meta::SetAttributes>& list = buffer.attribute_changes;
  list.erase(list.begin(),
             list.begin() + static_cast<long>(std::min(list.size(), request.attribute_changes)));
}

}  // namespace

InodeId file_at_stake(u16 kind, const Buffer& body, const std::array<InodeId, 2>& targets, InodeId first) {
  if (kind == meta::Unlink::kKind) return targets[0];
  if (kind == meta::Rename::kKind) return exchanges_into(kind, body) ? InodeId{} : targets[1];
  const bool takes_lock = kind == meta::SetLock::kKind && !is_unlock(kind, body);
  const bool truncates = kind == meta::SetAttributes::kKind && !sets_only_attributes(kind, body);
  return kind == meta::CommitWrite::kKind || takes_lock || truncates ? first : InodeId{};
}

void ReplayLog::add(Pending pending, const std::set<InDoubt>& applied) {
  const auto is_applied = [&](InDoubt request) {
    return applied.contains(request) && !CFS_MUTANT(replay_applies_twice);
  };
  std::erase_if(pending.changes, [&](const PendingChange& change) { return is_applied(change.in_doubt); });
  for (const PendingChange& change : pending.changes)
    if (change.basis.raises_version) --pending.files.at(change.inodes.front()).data_version;
  for (const auto& [file, basis] : pending.files) unrecorded_.insert(file);
  files_.merge(pending.files);
  const auto add_buffer_of = [&](InodeId file) {
    auto buffer = pending.buffers.extract(file);
    if (!buffer) return;
    const bool request_applied = is_applied({file.shard(), buffer.mapped().request.sequence});
    add_buffer(file, std::move(buffer.mapped()), request_applied);
  };
  for (PendingChange& change : pending.changes) {
    if (change.step.kind == 0)
      add_buffer_of(change.inodes.front());
    else
      changes_.push_back(std::move(change));
  }
  const std::size_t queued = changes_.size();
  while (!pending.buffers.empty()) add_buffer_of(pending.buffers.begin()->first);
  for (std::size_t i = CFS_MUTANT(replay_reorders_queue) ? 0 : queued; i < changes_.size(); ++i)
    changes_[i].is_unordered = true;
}

void ReplayLog::add_buffer(InodeId file, PendingBuffer buffer, bool request_applied) {
  if (buffer.conflicts) mark_conflict(file);
  if (request_applied) {
    drop_applied_part(buffer);
    u64& version = change_basis(file).data_version;
    version = std::max(version, buffer.request.data_version);
  }
  if (!buffer.flushing.empty()) buffer.dirty.absorb_below(std::move(buffer.flushing));
  const std::optional<u64> appended_from = buffer.dirty.appended_from();
  CommitParts parts;
  add_parts(plan_flush(runs_of(buffer.dirty, FlushMode::everything, appended_from)).extents,
            kReplayCommitBytes, parts);
  for (const CommitPart& part : parts) {
    std::vector<Buffer> chunks = chunks_of(part);
    data::StoredChunks not_stored_yet;
    not_stored_yet.chunks.resize(chunks.size());
    changes_.push_back(pending_commit(write_of(file, part, not_stored_yet, appended_from, buffer.written_at),
                                      std::move(chunks)));
  }
  if (buffer.attribute_changes.empty()) return;
  meta::TimedWrite commit;
  commit.inode = file;
  commit.keep_data_version = true;
  commit.changed = buffer.changed_at;
  commit.then = std::move(buffer.attribute_changes);
  changes_.push_back(pending_commit(commit, {}));
}

// True for a commit of bytes that were buffered under a range lease, and of nothing else.
bool ReplayLog::writes_records(const PendingChange& change) const {
  if (change.kind() != meta::CommitWrite::kKind || change.chunks == nullptr) return false;
  if (!files_.contains(change.inodes.front()) || !files_.at(change.inodes.front()).unwritten) return false;
  const meta::TimedWrite write = *wire::decode<meta::TimedWrite>(change.body());
  return !write.extents.empty() && !write.appended_from && write.punch.empty() && write.then.empty();
}

bool ReplayLog::depends_on_conflict(const PendingChange& change) const {
  return !is_unlock(change.kind(), change.body()) && std::ranges::any_of(change.inodes, [&](InodeId inode) {
    return conflicts_.contains(inode) || (contested_.contains(inode) && !writes_records(change));
  });
}

bool ReplayLog::split_front() {
  const PendingChange whole = changes_.front();
  if (!writes_records(whole) || depends_on_conflict(whole)) return false;
  const meta::TimedWrite write = *wire::decode<meta::TimedWrite>(whole.body());
  if (write.extents.size() < 2) return false;
  auto chunk = whole.chunks->begin();
  const auto part_with = [&](auto begin, auto end) {
    meta::TimedWrite part = write;
    part.extents.assign(begin, end);
    part.size_at_least = part.extents.back().offset + part.extents.back().length;
    std::vector<Buffer> chunks;
    for (const meta::Extent& extent : part.extents)
      if (std::holds_alternative<meta::ChunkRef>(extent.content)) chunks.push_back(*chunk++);
    return pending_commit(part, std::move(chunks));
  };
  const auto middle = write.extents.begin() + std::ssize(write.extents) / 2;
  replace_front({part_with(write.extents.begin(), middle), part_with(middle, write.extents.end())});
  return true;
}

std::size_t ReplayLog::batch_size(std::size_t max, u64 chunk_bytes) const {
  std::size_t count = 0;
  for (u64 steps = 0, bytes = 0; count < std::min(max, changes_.size()); ++count) {
    if (steps >= kReplayBatchBytes || bytes >= chunk_bytes) break;
    const PendingChange& change = changes_[count];
    if (change.shard != changes_.front().shard || depends_on_conflict(change)) break;
    if (change.basis.request_kind != 0) return std::max<std::size_t>(count, 1);
    steps += change.step.body.size();
    bytes += replay_bytes_of(change);
  }
  return count;
}

std::vector<std::vector<ReplayLog::Precondition>> ReplayLog::preconditions(std::size_t count) const {
  std::vector<std::vector<Precondition>> out(count);
  if (CFS_MUTANT(replay_ignores_conflicts)) return out;
  std::map<InodeId, u64> raised;  // by earlier changes of the batch
  for (std::size_t i = 0; i < count; ++i) {
    const PendingChange& change = changes_[i];
    std::size_t target = 0;
    for (const auto& [parent, name] : names_changed_by(change.kind(), change.body())) {
      const meta::RequireName require{parent, name, change.basis.targets[target++]};
      out[i].push_back(precondition_of(parent, require, change.step.at));
    }
    const InodeId file =
        file_at_stake(change.kind(), change.body(), change.basis.targets, change.inodes.front());
    const auto basis = files_.find(file);
    if (basis == files_.end()) continue;
    meta::RequireFile require{.inode = file, .linked = basis->second.linked};
    if (relies_on_content(change)) require.data_version = basis->second.data_version + raised[file];
    if (basis->second.unwritten && change.kind() == meta::CommitWrite::kKind) {
      require.or_unwritten = basis->second.unwritten;
      const meta::TimedWrite write = *wire::decode<meta::TimedWrite>(change.body());
      for (const meta::Extent& extent : write.extents)
        require.or_unwritten->holes.push_back({extent.offset, extent.length});
    }
    if (change.kind() == meta::SetLock::kKind)
      require.unlocked_since = wire::decode<meta::SetLock>(change.body())->lock.session;
    out[i].push_back(precondition_of(file, require, change.step.at));
    if (change.basis.raises_version) ++raised[file];
  }
  return out;
}

bool ReplayLog::has_change_of(InodeId inode) const {
  return std::ranges::any_of(changes_, [inode](const PendingChange& change) {
    return std::ranges::count(change.inodes, inode) != 0;
  });
}

std::size_t ReplayLog::bring_forward(const std::set<InodeId>& files, Recorder& recorder) {
  if (files.empty() || CFS_MUTANT(replay_keeps_recalled_file_last)) return 0;
  const auto is_wanted = [&](const PendingChange& change) { return files.contains(change.inodes.front()); };
  const std::ranges::subrange free(changes_.begin(),
                                   std::ranges::find(changes_, false, &PendingChange::is_unordered));
  if (!std::ranges::is_partitioned(free, is_wanted)) {
    // The numbers of the records give the order, so record() must give these new ones.
    for (PendingChange& change : free)
      if (is_wanted(change)) recorder.erase(RecordKind::replay_step, std::exchange(change.record, 0));
    std::ranges::stable_partition(free, is_wanted);
  }
  return static_cast<std::size_t>(std::ranges::count_if(free, is_wanted));
}

void ReplayLog::pop_applied(std::size_t count) {
  for (; count != 0; --count, changes_.pop_front())
    if (changes_.front().basis.raises_version) ++change_basis(changes_.front().inodes.front()).data_version;
}

FileBasis& ReplayLog::change_basis(InodeId file) {
  unrecorded_.insert(file);
  return files_.at(file);
}

// So an incomplete file is not renamed into place, and a file that lacks its new name keeps its old one.
void ReplayLog::pop_conflict() {
  const PendingChange& change = changes_.front();
  const u16 kind = change.kind();
  if (change.step.made != InodeId{})
    mark_conflict(change.step.made);
  else if (kind == meta::Link::kKind)
    mark_conflict(wire::decode<meta::Link>(change.body())->inode);
  else if (writes_records(change) && contested_[change.inodes.front()] < kContestedRecordsMax)
    ++contested_[change.inodes.front()];
  else if (!changes_names(kind) && files_.contains(change.inodes.front()))
    mark_conflict(change.inodes.front());
  unrecorded_.insert(change.inodes.front());
  changes_.pop_front();
}

// Changes without a record are at the front, where they have replaced one, or at the back.
void ReplayLog::record(Recorder& recorder, u64 keep_from) {
  const auto put = [&](PendingChange& change, u64 number) {
    change.record = number;
    const SavedStep step{number,
                         change.shard,
                         change.step,
                         change.inodes,
                         change.basis,
                         change.chunks != nullptr,
                         change.is_unordered};
    recorder.set(RecordKind::replay_step, number,
                 put_step(recorder.store(), RecordKind::replay_step, step, change.chunks.get()));
  };
  const auto first = std::ranges::find_if(changes_, &PendingChange::record);
  u64 number = first == changes_.end() ? last_record_ + 1 : first->record;
  recorder.erase_below(RecordKind::replay_step, keep_from != 0 ? keep_from : number);
  if (first != changes_.end())
    for (auto at = first; at != changes_.begin();) put(*--at, --number);
  auto unrecorded = changes_.end();
  while (unrecorded != changes_.begin() && std::prev(unrecorded)->record == 0) --unrecorded;
  for (; unrecorded != changes_.end(); ++unrecorded) put(*unrecorded, ++last_record_);
  for (const InodeId inode : std::exchange(unrecorded_, {})) record_file(recorder, inode);
}

void ReplayLog::record_file(Recorder& recorder, InodeId inode) const {
  SavedReplayFile saved{.inode = inode, .conflicts = conflicts_.contains(inode)};
  if (const auto basis = files_.find(inode); basis != files_.end()) saved.basis = basis->second;
  if (const auto count = contested_.find(inode); count != contested_.end()) saved.contested = count->second;
  recorder.set(RecordKind::replay_file, inode.value, wire::encode(saved));
}

void ReplayLog::restore(const std::map<InodeId, SavedReplayFile>& files, std::deque<PendingChange> changes) {
  changes_ = std::move(changes);
  if (!changes_.empty()) last_record_ = changes_.back().record;
  for (const auto& [inode, saved] : files) {
    if (saved.basis) files_[inode] = *saved.basis;
    if (saved.conflicts) conflicts_.insert(inode);
    if (saved.contested != 0) contested_[inode] = saved.contested;
    unrecorded_.insert(inode);  // it differs from its record if the store was damaged
  }
}

meta::Caller ReplayLog::owner_of(const PendingChange& change) const {
  const auto file = files_.find(change.inodes.front());
  if (file != files_.end() && !changes_names(change.kind())) return file->second.owner;
  const auto request = meta::namespace_operations().decode(change.kind(), change.body());
  CFS_CHECK(request.has_value() && *request != nullptr);
  const std::vector<const meta::Caller*> callers = (*request)->callers();
  if (!callers.empty() && callers.front()->uid != 0) return *callers.front();
  // A mount that allows ID mapping acts as root once the kernel has checked the permissions.
  for (const InodeId inode : change.inodes)
    if (files_.contains(inode)) return files_.at(inode).owner;
  return {};
}

}  // namespace claudefs::client
