#include "raft/detail/host/raft_log.h"
#include "base/probe.h"

#include <fmt/format.h>

#include "base/check.h"
#include "base/crc32c.h"
#include "base/mutant.h"
#include "runtime/scope.h"
#include "store/inspect.h"
#include "wire/codec.h"

namespace claudefs::raft {
namespace {

constexpr u32 kMagic = 0x54464152;  // "RAFT"
constexpr std::size_t kRecordBytesMost = 4_MiB;
constexpr std::size_t kHeadBytes = 16_KiB;  // of groups' starts and hard states in one record
constexpr std::size_t kBytesAtOnce = 32_MiB;

// Splits what is written into records of bounded size. A group may be split over several; its entries stay in
// order.
std::vector<LogBatch> split(std::vector<GroupRecord> records, std::size_t bytes_max) {
  std::vector<LogBatch> batches(1);
  std::size_t bytes = 0;
  for (GroupRecord& record : records) {
    if (bytes > bytes_max) {
      batches.emplace_back();
      bytes = 0;
    }
    GroupRecord part;
    part.group = record.group;
    part.hard_state = record.hard_state;
    part.start = std::move(record.start);
    bytes += 256;
    for (Entry& entry : record.entries) {
      if (bytes + entry.bytes() > bytes_max && bytes > 256) {
        batches.back().groups.push_back(std::move(part));
        batches.emplace_back();
        bytes = 256;
        part = GroupRecord{};
        part.group = record.group;
      }
      bytes += entry.bytes();
      part.entries.push_back(std::move(entry));
    }
    batches.back().groups.push_back(std::move(part));
  }
  return batches;
}

}  // namespace

runtime::Task<Result<std::unique_ptr<RaftLog>>> RaftLog::open(runtime::Env& env, std::string directory,
                                                              Options options) {
  std::unique_ptr<RaftLog> self(new RaftLog(env, options));
  store::LogOptions log_options;
  log_options.file_bytes = options.file_bytes;
  log_options.record_bytes_max = self->record_bytes() + options.entry_bytes_max + kHeadBytes;
  self->log_ =
      co_await store::Log::open(env, std::move(directory), kMagic, log_options, self->begin_replay());
  co_await self->end_replay();
  if (self->oldest_file_ == UINT32_MAX) self->oldest_file_ = self->log_->current_file();
  co_return std::move(self);
}

runtime::Task<Result<std::string>> RaftLog::inspect(runtime::Env& env, std::string directory, Visit visit,
                                                    store::CipherPtr cipher) {
  RaftLog self(env, Options{.cipher = std::move(cipher)});
  self.visit_ = std::move(visit);
  // These limits fit the log of any node: each file has room for the longest entry.
  store::LogOptions log_options;
  log_options.file_bytes = self.options_.entry_bytes_max;
  log_options.record_bytes_max = self.options_.file_bytes;
  co_await store::inspect_log(env, std::move(directory), kMagic, log_options, self.begin_replay());
  co_await self.end_replay();
  co_return self.damage_;
}

store::Replay RaftLog::begin_replay() {
  return {.record = [this](store::LogPosition position, const Buffer& content) { replay(position, content); },
          .damaged = [this](store::LogPosition position, const std::string& why) { damaged(position, why); }};
}

Result<void> RaftLog::end_replay() {
  if (replay_error_) return fail(*replay_error_);
  for (const auto& [id, group] : groups_)
    if (group.awaits_start && damage_.empty())
      damage_ = fmt::format("group {} lacks entries up to {}", id, group.log.start());
  drop_headless();
  return {};
}

std::size_t RaftLog::record_bytes() const {
  return std::min<std::size_t>(kRecordBytesMost, std::max<std::size_t>(kHeadBytes, options_.file_bytes / 4));
}

void RaftLog::replay(store::LogPosition position, const Buffer& content) {
  oldest_file_ = std::min(oldest_file_, position.file);
  // The checksum is right, so a failure means a wrong key and not damage.
  const Result<Buffer> plain = store::decrypt_record(options_.cipher, content);
  if (!plain) {
    replay_error_ = plain.error();
    return;
  }
  Result<LogBatch> batch = wire::decode<LogBatch>(*plain);
  if (!batch) {
    if (batch.error().code != Errc::wrong_version)
      return damaged(position,
                     fmt::format("file {} at {}: {}", position.file, position.offset, batch.error().text));
    if (!replay_error_) replay_error_ = batch.error();
    return;
  }
  if (batch->resumes) {
    drop_headless();
    CFS_PROBE(raft_host_log_resumed, "a log goes on behind damage");
    damage_.clear();
  }
  if (visit_) visit_(*batch, damage_.empty());
  if (!damage_.empty()) return;
  for (const GroupRecord& record : batch->groups) {
    bridge_gap(groups_[record.group], record);
    note(record, position);
  }
}

// A file is removed when a start that covers its entries is durable in a later file. So a replay may meet
// entries whose predecessors are gone before it meets that start.
void RaftLog::bridge_gap(Group& group, const GroupRecord& record) {
  if (record.entries.empty()) return;
  const LogIndex before{record.entries.front().index.value - 1};
  const LogIndex start = record.start ? std::max(record.start->index, group.log.start()) : group.log.start();
  const LogIndex last = record.start ? std::max(record.start->index, group.log.last()) : group.log.last();
  const bool gap = before > last || (group.awaits_start && before < start);
  if (!gap) return;
  group.log = EntryLog(before, Term{});
  group.spans.clear();
  group.awaits_start = true;
}

// After damage nothing is sure to be complete. So the log counts as it was before, until a record says that
// the node went on from there.
void RaftLog::damaged(store::LogPosition position, const std::string& why) {
  oldest_file_ = std::min(oldest_file_, position.file);
  if (damage_.empty()) damage_ = why;
}

// Drops groups whose first records are missing: nothing can be said about them.
void RaftLog::drop_headless() {
  if (damage_.empty()) return;
  std::erase_if(groups_, [](const auto& group) { return group.second.awaits_start; });
}

runtime::Task<Result<void>> RaftLog::resume() {
  LogBatch batch;
  batch.resumes = true;
  std::vector<Buffer> content;
  content.push_back(wire::encode(batch));
  co_await log_->append(std::move(content));
  damage_.clear();
  co_return Result<void>{};
}

void RaftLog::note(const GroupRecord& record, store::LogPosition position) {
  Group& group = groups_[record.group];
  if (record.hard_state) {
    group.hard_state = *record.hard_state;
    group.hard_file = position.file;
  }
  if (record.start) note_start(group, *record.start, position);
  if (!record.entries.empty()) note_entries(group, record.entries, position);
}

void RaftLog::note_start(Group& group, const LogStart& start, store::LogPosition position) {
  group.start = start;
  group.start_file = position.file;
  if (group.awaits_start && start.index < group.log.start()) return;
  if (group.awaits_start && start.index == group.log.start()) group.log.set_start_term(start.term);
  group.awaits_start = false;
  if (!group.log.matches(start.index, start.term)) group.spans.clear();
  group.log.restart_at(start.index, start.term);
  while (!group.spans.empty() && group.spans.front().last <= start.index) group.spans.pop_front();
  std::erase_if(group.changes, [&](const auto& change) {
    return change.first <= start.index || change.first > group.log.last();
  });
}

void RaftLog::note_entries(Group& group, const std::vector<Entry>& entries, store::LogPosition position) {
  const LogIndex first = entries.front().index;
  CFS_CHECK(first > group.log.start());
  if (first <= group.log.last()) {
    group.log.truncate_from(first);
    group.changes.erase(group.changes.lower_bound(first), group.changes.end());
    while (!group.spans.empty() && group.spans.back().first >= first) group.spans.pop_back();
    if (!group.spans.empty()) group.spans.back().last = std::min(group.spans.back().last, group.log.last());
  }
  for (const Entry& entry : entries) {
    group.log.append_evicted(entry.index, entry.term);
    if (entry.kind != EntryKind::configuration) continue;
    if (Result<Configuration> change = wire::decode<Configuration>(entry.data))
      group.changes[entry.index] = std::move(*change);
  }
  group.spans.push_back(Span{first, entries.back().index, position});
}

std::optional<RaftLog::Found> RaftLog::find(ShardId group) const {
  auto it = groups_.find(group);
  if (it == groups_.end()) return std::nullopt;
  return Found{it->second.hard_state, it->second.start, it->second.log, it->second.changes};
}

std::vector<ShardId> RaftLog::groups() const {
  std::vector<ShardId> ids;
  for (const auto& [id, group] : groups_) ids.push_back(id);
  return ids;
}

void RaftLog::seal(EncodedBatch& batch, Buffer plain) const {
  batch.key_version = key_version();
  batch.record = store::encrypt_record(options_.cipher, std::move(plain));
  batch.crc = crc32c(batch.record);
}

std::vector<EncodedBatch> RaftLog::encode(std::vector<GroupRecord> records) const {
  std::vector<EncodedBatch> encoded;
  for (LogBatch& batch : split(std::move(records), record_bytes())) {
    seal(encoded.emplace_back(), wire::encode(batch));
    for (GroupRecord& record : batch.groups)
      for (Entry& entry : record.entries)
        if (entry.kind != EntryKind::configuration) entry.data = {};
    encoded.back().outline = std::move(batch);
  }
  return encoded;
}

Result<LogBatch> RaftLog::decode(const Buffer& record) const {
  TRY_ASSIGN(const Buffer plain, store::decrypt_record(options_.cipher, record));
  return wire::decode<LogBatch>(plain);
}

runtime::Task<Result<void>> RaftLog::append(std::vector<GroupRecord> records) {
  std::vector<EncodedBatch> batches = encode(std::move(records));
  co_return co_await append_encoded(&batches).result();
}

// The records of a window are flushed together. The window is limited, so that a giant batch does not reach
// the queue limit of the log.
runtime::Task<Result<void>> RaftLog::append_encoded(std::vector<EncodedBatch>* batches) {
  while (!batches->empty()) {
    std::vector<runtime::Task<Result<store::LogPosition>>> writes;
    for (std::size_t i = 0, bytes = 0; i < batches->size() && bytes < kBytesAtOnce; ++i) {
      EncodedBatch& batch = (*batches)[i];
      // It has waited during a key rotation, after which no new file may have a record under the old key.
      if (batch.key_version != key_version())
        seal(batch, co_await store::decrypt_record(options_.cipher, batch.record));
      bytes += batch.record.size();
      writes.push_back(store::append_with_crc(*log_, {batch.record}, batch.crc));
    }
    const auto positions = co_await runtime::join_all(env_.executor(), std::move(writes));
    auto batch = batches->begin();
    auto position = positions.begin();
    for (; position != positions.end() && *position; ++position, ++batch)
      for (const GroupRecord& record : batch->outline.groups) note(record, **position);
    batches->erase(batches->begin(), batch);
    if (position != positions.end()) co_return fail(position->error());
  }
  co_return Result<void>{};
}

runtime::Task<Result<RaftLog::Stored>> RaftLog::read(ShardId id, LogIndex index) {
  const std::deque<Span>& spans = groups_[id].spans;
  const auto next = std::ranges::upper_bound(spans, index, {}, &Span::first);
  if (next == spans.begin() || index > std::prev(next)->last) co_return Stored{};
  const Span span = *std::prev(next);
  Buffer record = co_await log_->read(span.position);
  co_return Stored{std::move(record), span.last};
}

u32 RaftLog::keep_from_file() const {
  const u32 keep = static_cast<u32>(std::max<u64>(1, options_.keep_bytes / options_.file_bytes));
  const u32 current = log_->current_file();
  const u32 wanted = current > keep ? current - keep : 0;
  return std::max(wanted, std::min(keep_none_below_, current));
}

// A damaged file is of no use for restarts or for followers that lag. Its entries go when the state machines
// have them durable, and its hard states and starts are written again.
runtime::Task<Result<void>> RaftLog::verify(u32 file) {
  const Result<void> checked = co_await log_->verify(file).result();
  if (checked || checked.error().code != Errc::corrupt || CFS_MUTANT(raft_scrub_keeps_log_file))
    co_return checked;
  if (file == log_->current_file()) log_->roll();
  keep_none_below_ = std::max(keep_none_below_, file + 1);
  co_return checked;
}

runtime::Task<Result<void>> RaftLog::replace_files() {
  constexpr std::chrono::milliseconds kPoll{100};
  Result<u32> first;
  while (!(first = store::suspend_file_reuse(*log_))) co_await env_.executor().sleep(kPoll);
  keep_none_below_ = std::max(keep_none_below_, *first);
  while (oldest_file_ < *first) {
    if (log_->current_file() < *first) log_->roll();
    co_await env_.executor().sleep(15 * kPoll);  // an idle log rolls after a second
  }
  co_return co_await store::resume_file_reuse(*log_).result();
}

LogIndex RaftLog::last_beyond_keep(ShardId id) const {
  auto it = groups_.find(id);
  LogIndex last{};
  if (it == groups_.end()) return last;
  const u32 keep = keep_from_file();
  for (const Span& span : it->second.spans) {
    if (span.position.file >= keep) break;
    last = span.last;
  }
  return last;
}

bool RaftLog::has_entries_in(u32 file) const {
  for (const auto& [id, group] : groups_)
    if (!group.spans.empty() && group.spans.front().position.file <= file) return true;
  return false;
}

std::vector<GroupRecord> RaftLog::others_in(u32 file) const {
  std::vector<GroupRecord> records;
  for (const auto& [id, group] : groups_) {
    const bool hard = group.hard_file <= file && group.hard_state != HardState{};
    const bool start = group.start_file <= file && group.start.index.value != 0;
    if (!hard && !start) continue;
    GroupRecord record;
    record.group = id;
    record.hard_state = group.hard_state;
    if (group.start.index.value != 0) record.start = group.start;
    records.push_back(std::move(record));
  }
  return records;
}

runtime::Task<Result<void>> RaftLog::collect() {
  while (oldest_file_ < keep_from_file() && !has_entries_in(oldest_file_)) {
    std::vector<GroupRecord> forward = others_in(oldest_file_);
    if (!forward.empty()) co_await append(std::move(forward));
    co_await log_->remove_file(oldest_file_);
    ++oldest_file_;
  }
  co_return Result<void>{};
}

}  // namespace claudefs::raft
