// What the leader of a shard learns of reads. It is kept in memory only. Kinds are on the wire: never
// renumber.
#pragma once

#include <vector>

#include "base/ids.h"
#include "wire/codec.h"

namespace claudefs::data {

struct ReportReads {  // from clients
  static constexpr u16 kKind = 0x0280;
  static constexpr std::size_t kSegmentsMax = 4096;
  struct Reply {
    bool wanted = false;  // the cluster has an object store
    static auto fields(auto& self) { return field_list(self.wanted); }
  };
  std::vector<SegmentId> segments;
  std::vector<SegmentId> read_in_parts;  // from level 4: recompression spares these
  static auto fields(auto& self) { return field_list(self.segments, self.read_in_parts); }
};

// All reads of one in `one_in` segments, chosen by hash.
struct ReadTrace {
  struct Read {
    SegmentId segment{};
    u32 bytes = 0;  // of the segment
    bool on_flash = false;
    static auto fields(auto& self) { return field_list(self.segment, self.bytes, self.on_flash); }
  };
  std::vector<Read> reads;
  u64 one_in = 1;
  u64 seconds = 0;
  u64 flash_bytes = 0, evicted_bytes = 0;  // of all the shard's segments
  static auto fields(auto& self) {
    return field_list(self.reads, self.one_in, self.seconds, self.flash_bytes, self.evicted_bytes);
  }
};
struct GetReadTrace {
  static constexpr u16 kKind = 0x0281;
  using Reply = ReadTrace;
  static auto fields(auto&) { return field_list(); }
};

struct ReadRates {  // per second
  double reads = 0, misses = 0, missed_bytes = 0;
  double hit_rate() const { return reads == 0 ? 1 : 1 - misses / reads; }
  void add(const ReadTrace& trace, const ReadTrace::Read& read, bool hit);
};
// Adds the outcome of the trace on flash that would be full with `capacity` bytes of this shard's segments.
void replay_reads(const ReadTrace& trace, double capacity, ReadRates& rates);

}  // namespace claudefs::data
