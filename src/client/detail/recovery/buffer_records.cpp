#include "client/detail/recovery/buffer_records.h"

#include <algorithm>

#include "base/mutant.h"

namespace claudefs::client {
namespace {

constexpr u64 kLogEntryCost = 384;
constexpr u64 kLogSlack = 64 << 10;

// Bytes that were written again since the write-back began stay in the buffer.
SavedErase erasure_of(const OpenFile& file, const BufferRequest& request) {
  SavedErase out{file.id(), request};
  std::vector<DirtySet::Run>& runs = out.request.committed;
  runs.clear();
  const auto add = [&](u64 from, u64 to) {
    if (!runs.empty() && runs.back().offset + runs.back().length == from)
      runs.back().length += to - from;
    else if (from < to)
      runs.push_back({from, to - from});
  };
  for (const DirtySet::Run& run : request.committed) {
    u64 from = run.offset;
    if (!CFS_MUTANT(recovery_erases_newer_bytes))
      for (const DirtySet::Piece& newer : file.dirty.in(run.offset, run.length)) {
        add(from, newer.offset);
        from = newer.offset + newer.data.size();
      }
    add(from, run.offset + run.length);
  }
  return out;
}

}  // namespace

void BufferRecords::add(Log& log, Entry entry) {
  log.cost += kLogEntryCost + entry.length;
  log.entries.push_back(std::move(entry));
}

void BufferRecords::write(InodeId file, u64 offset, const Buffer& data, Record lent) {
  if (lent)
    store_.append(lent);
  else
    lent = store_.put(RecordKind::write, wire::encode(SavedWrite{file, offset}), {&data, 1});
  add(logs_[file], {std::move(lent), offset, data.size()});
}

void BufferRecords::erase(const OpenFile& file, const BufferRequest& request) {
  const auto at = logs_.find(file.id());
  if (at == logs_.end()) return;
  Log& log = at->second;
  const auto is_needed = [&](const Entry& entry) {
    return std::ranges::any_of(
        std::array{&file.dirty, &file.flushing, &file.stale_pages},
        [&](const DirtySet* set) { return !set->in(entry.offset, entry.length).empty(); });
  };
  for (; !log.entries.empty() && !is_needed(log.entries.front()); log.entries.pop_front())
    log.cost -= kLogEntryCost + log.entries.front().length;
  log.needed_cost = std::min(log.needed_cost, log.cost);
  if (!log.entries.empty() && !CFS_MUTANT(recovery_keeps_committed_bytes))
    add(log, {store_.put(RecordKind::erase, wire::encode(erasure_of(file, request)))});
}

void BufferRecords::rewrite(Log& log, const OpenFile& file, bool has_flushing) {
  log = {};
  for (const DirtySet* set : {&file.stale_pages, has_flushing ? &file.flushing : nullptr, &file.dirty})
    if (set != nullptr)
      for (const DirtySet::Piece& piece : set->in(0, UINT64_MAX))
        write(file.id(), piece.offset, piece.data, {});
  log.needed_cost = log.cost;
}

void BufferRecords::update(const OpenFile& file, bool has_flushing, Record saved_file) {
  Log& log = logs_[file.id()];
  const u64 bytes =
      file.dirty.bytes() + file.stale_pages.bytes() + (has_flushing ? file.flushing.bytes() : 0);
  if (log.is_invalid || (bytes == 0 && log.cost != 0) ||
      log.cost > 2 * std::max(bytes, log.needed_cost) + kLogSlack)
    rewrite(log, file, has_flushing);
  log.file = std::move(saved_file);
  const BufferRequest& request = file.write_back.request;
  const u64 sequence = file.write_back.is_one_write ? 0 : request.sequence;
  if (std::exchange(log.sequence, sequence) == sequence) return;
  log.request = {};
  if (sequence != 0)
    log.request = store_.put(RecordKind::buffer_request, wire::encode(erasure_of(file, request)));
}

void BufferRecords::take_all(Recorder::Records& out) {
  for (auto& [inode, log] : std::exchange(logs_, {})) {
    out.push_back(std::make_shared<Record>(std::move(log.file)));
    out.push_back(std::make_shared<Record>(std::move(log.request)));
    for (Entry& entry : log.entries) out.push_back(std::make_shared<Record>(std::move(entry.record)));
  }
}

BufferRecords::Loaded BufferRecords::load(RecordStore& store, meta::Time now, Recorder::Records& out) {
  std::vector<std::pair<RecordKind, RecordStore::Found>> log;
  for (const RecordKind kind :
       {RecordKind::file, RecordKind::write, RecordKind::erase, RecordKind::buffer_request})
    for (RecordStore::Found& found : store.take(kind)) log.emplace_back(kind, std::move(found));
  std::ranges::sort(log, {}, [](const auto& entry) { return entry.second.order; });
  Loaded loaded;
  for (auto& [kind, found] : log) {
    out.push_back(std::make_shared<Record>(std::move(found.record)));
    if (kind == RecordKind::file) {
      SavedFile file = body_of<SavedFile>(found);
      // A second one is from after a replay took the buffer, and differs only in its stale pages.
      const auto [first, is_first] = loaded.files.try_emplace(file.inode, file);
      first->second.has_stale_pages |= file.has_stale_pages;
      first->second.is_dropping_pages = file.is_dropping_pages;
    } else if (kind == RecordKind::write) {
      const SavedWrite write = body_of<SavedWrite>(found);
      PendingBuffer& buffer = loaded.buffers[write.inode];
      buffer.dirty.write(write.offset, found.data.at(0));
      if (found.is_only_published()) buffer.written_at = now;
      if (write.call != CallId{}) loaded.writes.push_back(write.call);
    } else {
      const auto [inode, request] = body_of<SavedErase>(found);
      PendingBuffer& buffer = loaded.buffers[inode];
      const bool is_in_doubt = kind == RecordKind::buffer_request;
      if (is_in_doubt && buffer.request.sequence != 0) continue;  // likewise
      for (const DirtySet::Run& run : request.committed) {
        if (is_in_doubt)
          for (const DirtySet::Piece& piece : buffer.dirty.in(run.offset, run.length))
            buffer.flushing.write(piece.offset, piece.data);
        buffer.dirty.erase(run.offset, run.length);
      }
      if (is_in_doubt)
        buffer.request = request;
      else if (request.truncated_to)
        buffer.dirty.truncate(*request.truncated_to);
    }
  }
  for (const auto& [inode, file] : loaded.files) {
    PendingBuffer& buffer = loaded.buffers[inode];
    buffer.dirty.set_appended_from(file.appended_from);
    buffer.flushing.set_appended_from(file.request_appends_from);
    buffer.written_at = std::max(buffer.written_at, file.written_at);
    buffer.attribute_changes = file.attribute_changes;
    buffer.changed_at = file.changed_at;
    buffer.conflicts = file.has_stale_pages;
  }
  std::erase_if(loaded.buffers, [](const auto& each) {
    return each.second.dirty.empty() && each.second.flushing.empty() && each.second.attribute_changes.empty();
  });
  return loaded;
}

}  // namespace claudefs::client
