// The records of the files' buffers. Each file has a log of writes and erasures, which share the bytes with
// its buffer. Recording costs constant time for each write, however many pieces the buffer has.
#pragma once

#include <list>

#include "client/detail/files/open_file.h"
#include "client/detail/recovery/records.h"

namespace claudefs::client {

class BufferRecords {
 public:
  explicit BufferRecords(RecordStore& store) : store_(store) {}

  void write(InodeId file, u64 offset, const Buffer& data, Record lent);
  void erase(const OpenFile& file, const BufferRequest& request);
  void invalidate(InodeId file) { logs_[file].is_invalid = true; }  // update() then records all anew
  // Before a commit. `has_flushing`: those bytes belong to the buffer.
  void update(const OpenFile& file, bool has_flushing, Record saved_file);
  void forget(InodeId file) { logs_.erase(file); }
  void take_all(Recorder::Records& out);

  // What a dead process has left. Moves the records to `out`.
  struct Loaded {
    std::map<InodeId, SavedFile> files;
    std::map<InodeId, PendingBuffer> buffers;
    std::vector<CallId> writes;  // that have taken effect, and have no result record
  };
  static Loaded load(RecordStore& store, meta::Time now, Recorder::Records& out);

 private:
  struct Entry {
    Record record;
    u64 offset = 0, length = 0;  // of a write
  };
  struct Log {
    Record file, request;
    u64 sequence = 0;  // of `request`
    std::list<Entry> entries;
    u64 cost = 0;         // the memory of the entries
    u64 needed_cost = 0;  // that after the last rewrite
    bool is_invalid = false;
  };
  static void add(Log& log, Entry entry);
  void rewrite(Log& log, const OpenFile& file, bool has_flushing);

  RecordStore& store_;
  std::map<InodeId, Log> logs_;
};

}  // namespace claudefs::client
