// Bytes of one file that were written and not yet committed, as ranges that never overlap. The newest write
// wins.
//
// Keeps the Buffers that were written, without copying them. Only small appends are gathered in a growing
// block.
#pragma once

#include <algorithm>
#include <map>
#include <optional>
#include <vector>

#include "base/buffer.h"
#include "base/fields.h"
#include "base/ids.h"
#include "client/detail/write/buffer_chain.h"

namespace claudefs::client {

class DirtySet {
 public:
  struct Piece {
    u64 offset = 0;
    Buffer data;
  };
  struct Run {  // adjacent pieces without a gap
    u64 offset = 0;
    u64 length = 0;
    static auto fields(auto& self) { return field_list(self.offset, self.length); }
  };

  void write(u64 offset, Buffer data, bool appended = false);
  void erase(u64 offset, u64 length);
  void truncate(u64 size) {
    erase(size, UINT64_MAX - size);
    if (empty()) appended_from_.reset();
  }
  void clear();
  // Takes bytes of `older` where this set has none.
  void absorb_below(DirtySet older);

  bool empty() const { return pieces_.empty(); }
  u64 bytes() const { return bytes_; }
  u64 end() const;  // behind the last byte; 0 if empty
  // Where the last write ended. A stream goes on there.
  u64 last_write_end() const { return last_write_end_; }
  // Appended bytes begin here. Only the shard knows where they really go.
  std::optional<u64> appended_from() const { return appended_from_; }
  // The first appended byte at or after `offset` that is still here. Those before it may be committed.
  std::optional<u64> first_appended(u64 offset = 0) const;
  void set_appended_from(std::optional<u64> offset) { appended_from_ = offset; }
  // Slices of the pieces in the range, ascending.
  std::vector<Piece> in(u64 offset, u64 length) const;
  std::vector<Run> runs() const;
  // The bytes of the range without copying them; it must lie within one run.
  BufferChain chain(u64 offset, u64 length) const;

 private:
  struct Block {
    Buffer data;
    std::size_t used = 0;  // the rest of `data` is free room for appends
    Buffer view() const { return data.slice(0, used); }
  };
  bool append(u64 offset, const Buffer& data);

  std::map<u64, Block> pieces_;
  u64 bytes_ = 0;
  u64 last_write_end_ = 0;
  std::optional<u64> appended_from_;
};

// The lower of two offsets, each of which may be missing.
inline std::optional<u64> lower(std::optional<u64> a, std::optional<u64> b) {
  if (!a || !b) return a ? a : b;
  return std::min(*a, *b);
}

}  // namespace claudefs::client
