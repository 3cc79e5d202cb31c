// Reads segments from the object store, for clients and for other nodes. Who asks for the same at the same
// time shares one request. A client that is alone with a long file gets leave to read it without this node.
#pragma once

#include "data/detail/tier/cold_store.h"
#include "data/detail/tier/direct_reader.h"
#include "data/detail/tier/stored_segments.h"
#include "runtime/flights.h"

namespace claudefs::data {

class StoredReader {
 public:
  StoredReader(Background& background, const ColdStore& store, runtime::Scope& scope)
      : background_(background),
        store_(store),
        scope_(scope),
        segments_(scope, store.pace.memory,
                  [this](SegmentId first, u32 count, StoredSegments::Take take) {
                    return fetch_segments(this, first, count, std::move(take));
                  }),
        ranges_(scope) {}
  // Errors: stale (the segment is not in the store), corrupt, those of the store.
  runtime::Task<Result<Buffer>> read(StoredRead range);
  void expect(StoredExpect wanted);
  // Errors: those of read(); busy (it has other readers), unsupported (by the store).
  runtime::Task<Result<StoredLeaveReply>> give_leave(StoredLeave wanted);

 private:
  using Range = std::tuple<SegmentId, u32, u32>;
  struct Run {  // neighbours in one object
    StoredPlace place;
    std::vector<StoredPiece> pieces;
    u32 rest = 0;  // of those that were asked for, in another object
  };
  struct Readers {
    SessionId last{};
    runtime::Instant at{};
    bool several = false;
  };
  runtime::Task<Result<Buffer>> read_once(StoredRead range);
  runtime::Task<Result<Buffer>> read_verified(StoredRead range);
  runtime::Task<Result<u32>> checksum_of(SegmentId segment, BlobId blob);
  void read_ahead(SegmentId segment);
  runtime::Task<Result<StoredPlace>> find(SegmentId segment);
  runtime::Task<Result<Run>> find_run(SegmentId first, u32 count);
  bool was_read_lately(SegmentId segment);
  void note_reader(SegmentId segment, SessionId reader);
  bool has_several_readers(SegmentId segment);
  runtime::Task<Result<Buffer>> read_segment(SegmentId segment, StoredPlace place);
  static runtime::Task<Result<u32>> fetch_segments(StoredReader* self, SegmentId first, u32 count,
                                                   StoredSegments::Take take);
  void count_fetch(SegmentId segment);
  static runtime::Task<Result<Buffer>> fetch_range(StoredReader* self, StoredPlace place, u32 offset,
                                                   u32 length);

  Background& background_;
  const ColdStore& store_;
  runtime::Scope& scope_;
  Lru<SegmentId, StoredPlace> places_{65536};
  Lru<SegmentId, u32> checksums_{65536};
  Lru<SegmentId, u32> fetches_{65536};  // of whole segments
  Lru<SegmentId, Readers> readers_{65536};
  StoredSegments segments_;
  runtime::Flights<Range, Buffer> ranges_;
};

}  // namespace claudefs::data
