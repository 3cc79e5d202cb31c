// Gets the committed content of files: which extents they consist of, and their chunks, also ahead of reads.
#pragma once

#include <set>

#include "base/lru.h"
#include "client/detail/leases/write_leases.h"
#include "client/detail/prefetch/read_pace.h"
#include "client/detail/session/stream_window.h"

namespace claudefs::client {

class Reader {
 public:
  Reader(Common common, ClusterSession& session, OpenFiles& files, LeaseCache& leases,
         WriteLeases& write_leases)
      : common_(common), session_(session), files_(files), leases_(leases), write_leases_(write_leases) {}
  // Makes sure that what is cached of the file is what the servers have.
  Task<Result<void>> ensure_current(FilePtr file);
  // Asks the shard. Of a file that is being read, this also updates the cached extents.
  Task<Result<meta::InodeReply>> fetch_attributes(InodeId inode);
  // Loads the extents in [offset, end). If some are missing, asks for `ask_for` bytes at least. `is_random`:
  // any of them may be read next.
  Task<Result<void>> load_extents(FilePtr file, u64 offset, u64 end, u64 ask_for = 64_MiB,
                                  bool is_random = false);
  // Loads the extents for a read, and as many more as later reads are likely to use.
  Task<Result<void>> load_to_read(FilePtr file, u64 offset, u64 end);
  // Returns `length` bytes of a chunk. `in_order`: a part of a sequence, which will want the rest of the
  // chunk too.
  Task<Result<Buffer>> read_chunk(meta::ChunkRef ref, u32 offset, u32 length, bool in_order);
  // Notes a read. If it is part of a stream, fetches what follows, and returns true.
  bool read_ahead(const FilePtr& file, u64 offset, u64 end);
  // Notes a read of a handle. If it continues a stride, fetches the next records.
  void follow_stride(const FilePtr& file, ReadStride& stride, u64 offset, u64 end);
  void fetch_ahead(const meta::Extent& extent);                // its chunk, in the background
  void note_read_elsewhere(u64 bytes) { all_read_ += bytes; }  // from a loan
  AheadBudget budget() const;

 private:
  Task<Result<meta::InodeReply>> fetch_changes(FilePtr file);
  u64 extent_limit(const OpenFile& file) const;
  void prefetch_places(const std::vector<meta::Extent>& extents, u64 needed_end);
  u64 known_ahead(const FilePtr& file, u64 offset, u64 end);
  void tell_what_follows(const FilePtr& file, ReadSequence& sequence);
  Task<void> load_ahead(FilePtr file, u64 offset);
  Task<void> fetch_records(FilePtr file, std::vector<meta::ByteRange> records, bool is_dense);
  struct Part;  // of a chunk, fetched ahead for a record
  using PartPtr = std::shared_ptr<Part>;
  PartPtr find_part(const codec::ChunkHash& hash, u32 offset, u32 length) const;
  void fetch_part_ahead(const meta::Extent& extent);
  Task<void> fetch_part(meta::ChunkRef ref, PartPtr part, PartPtr first);
  Task<void> fetch_chunk(meta::ChunkRef ref);

  Common common_;
  ClusterSession& session_;
  OpenFiles& files_;
  LeaseCache& leases_;
  WriteLeases& write_leases_;
  StreamWindow window_{session_, std::chrono::milliseconds(20)};
  std::set<codec::ChunkHash> fetching_;  // ahead of reads
  Lru<codec::ChunkHash, std::vector<PartPtr>> parts_{common_.options.read_ahead_bytes};
  u64 all_read_ = 0;  // bytes
};

}  // namespace claudefs::client
