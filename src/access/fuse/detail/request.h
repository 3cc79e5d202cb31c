// Parses a packet of the kernel. Pure, and safe on any bytes.
//
// Every request is a header, a fixed struct, then names that end in NUL, then data. The shape table says how
// much of each an opcode has.
#pragma once

#include <linux/fuse.h>

#include <algorithm>
#include <cstring>
#include <optional>
#include <string>
#include <vector>

#include "access/fuse/detail/newer.h"
#include "base/buffer.h"
#include "base/ids.h"
#include "base/result.h"
#include "client/types.h"
#include "meta/operations.h"

namespace claudefs::access::fuse::detail {

struct Shape {
  u32 opcode;
  std::string_view name;
  u32 fixed;       // bytes of the struct that a 7.28 kernel sends; newer kernels may send more
  u32 names;       // number of NUL-terminated names after the struct
  u32 fixed_full;  // bytes of the struct as we know it; 0: like `fixed`
};
const Shape* find_shape(u32 opcode);

struct Request {
  fuse_in_header header{};
  InodeId inode{};               // the inode that the request is about: Context::inode_of
  const Shape* shape = nullptr;  // null: an unknown opcode
  Buffer fixed;
  std::vector<std::string> names;
  Buffer data;
  std::optional<meta::Caller> substitute;  // goes to the servers instead of the caller: credentials.h
  // With a substitute in a sticky directory: what the kernel saw under the last name. 0: nothing.
  std::optional<InodeId> checked_victim;

  u32 opcode() const { return header.opcode; }
  bool is_resent() const { return (header.unique & kResent) != 0; }
  client::CallId call() const { return client::CallId{header.unique & ~kResent}; }
  InodeId node() const { return inode; }
  // Returns the fixed struct. Fields that the kernel did not send are zero.
  template <class T>
  T as() const {
    T out{};
    if (!fixed.empty()) std::memcpy(&out, fixed.data(), std::min(sizeof(T), fixed.size()));
    return out;
  }
};

// Errors: invalid_argument, with the reason. If the header itself is readable, `header` is set even then, so
// that the caller can answer.
Result<Request> parse_request(const Buffer& packet, fuse_in_header& header);

}  // namespace claudefs::access::fuse::detail
