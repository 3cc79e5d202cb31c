// Ranges of bytes that clients lock, as the protocols say them: where one begins and how long it is.
#pragma once

#include <limits>
#include <optional>
#include <string_view>

#include "access/nfs/xdr.h"
#include "client/types.h"

namespace claudefs::access::nfs::detail {

struct ByteRange {
  u64 offset = 0;
  u64 length = 0;  // 0: to the end
  static auto fields(auto& self) { return field_list(self.offset, self.length); }
};

constexpr u64 kLastByte = static_cast<u64>(std::numeric_limits<i64>::max());  // that a file can have

// Nothing: it begins behind the last byte.
inline std::optional<client::Lock> lock_of(const ByteRange& range, bool exclusive, u64 owner) {
  if (range.offset > kLastByte) return std::nullopt;
  client::Lock out;
  out.owner = owner;
  out.exclusive = exclusive;
  out.start = range.offset;
  out.end = range.length == 0 || range.length - 1 > kLastByte - range.offset
                ? kLastByte
                : range.offset + range.length - 1;
  return out;
}

inline ByteRange range_of(const client::Lock& lock) {
  return {lock.start, lock.end == kLastByte ? 0 : lock.end - lock.start + 1};
}

// Stands for an owner of locks in the cluster. `client` is the number that a client has here.
inline u64 lock_owner(u64 client, std::string_view name) {
  return (std::hash<std::string_view>()(name) ^ client * 0x9e3779b97f4a7c15ULL) | 1;
}

}  // namespace claudefs::access::nfs::detail
