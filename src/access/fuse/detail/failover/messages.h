// Where FUSE requests have node ids and handles, and what they do.
#pragma once

#include <fcntl.h>

#include <cstddef>

#include "access/fuse/detail/newer.h"
#include "access/fuse/detail/request.h"
#include "access/fuse/session.h"

namespace claudefs::access::fuse::detail::failover {

template <class T>
T load(const Buffer& from, std::size_t offset = 0) {
  T value{};
  std::memcpy(&value, from.slice(offset, sizeof(T)).data(), sizeof(T));
  return value;
}
template <class T>
void store(Buffer& into, std::size_t offset, const T& value) {
  std::memcpy(into.slice(offset, sizeof(T)).data(), &value, sizeof(T));
}
template <class T>
Buffer to_buffer(const T& value) {
  return Buffer::copy_of(std::as_bytes(std::span(&value, 1)));
}

inline Request make_request(u32 opcode, u64 node, Buffer fixed = {}) {
  Request request;
  request.header.opcode = opcode;
  request.header.nodeid = node;
  request.shape = find_shape(opcode);
  request.fixed = std::move(fixed);
  return request;
}

// For FSYNC, RELEASE and the like, which need only the handle.
inline Request make_handle_request(u32 opcode, u64 node, u64 handle) {
  Buffer fixed = Buffer::copy_of(Buffer::zeros(find_shape(opcode)->fixed).span());
  store(fixed, 0, handle);
  return make_request(opcode, node, std::move(fixed));
}

// Offsets in Request::fixed. Every opcode whose handler reads an id there must be listed.
struct IdOffsets {
  std::optional<std::size_t> handle, second_node, source_handle;
};
inline IdOffsets id_offsets(const Request& request) {
  switch (request.opcode()) {
    case FUSE_READ:
    case FUSE_WRITE:
    case FUSE_FLUSH:
    case FUSE_FSYNC:
    case FUSE_RELEASE:
    case FUSE_READDIR:
    case FUSE_READDIRPLUS:
    case FUSE_FSYNCDIR:
    case FUSE_RELEASEDIR:
    case FUSE_GETLK:
    case FUSE_SETLK:
    case FUSE_SETLKW:
    case FUSE_LSEEK:
    case FUSE_FALLOCATE:
    case FUSE_IOCTL:
      return {.handle = 0};
    case FUSE_GETATTR:
      if ((request.as<fuse_getattr_in>().getattr_flags & FUSE_GETATTR_FH) == 0) return {};
      return {.handle = offsetof(fuse_getattr_in, fh)};
    case FUSE_SETATTR:
      if ((request.as<fuse_setattr_in>().valid & FATTR_FH) == 0) return {};
      return {.handle = offsetof(fuse_setattr_in, fh)};
    case FUSE_RENAME:
    case FUSE_RENAME2:
    case FUSE_LINK:
      return {.second_node = 0};
    case FUSE_COPY_FILE_RANGE:
      return {offsetof(fuse_copy_file_range_in, fh_out), offsetof(fuse_copy_file_range_in, nodeid_out), 0};
    default:
      return {};
  }
}

enum class Changes : u8 { nothing, content, attributes, names };
inline Changes changes_of(const Request& request) {
  switch (request.opcode()) {
    case FUSE_WRITE:
    case FUSE_FALLOCATE:
    case FUSE_COPY_FILE_RANGE:
      return Changes::content;
    case FUSE_OPEN:
      return (request.as<fuse_open_in>().flags & O_TRUNC) != 0 ? Changes::attributes : Changes::nothing;
    case FUSE_SETATTR:
    case FUSE_SETXATTR:
    case FUSE_REMOVEXATTR:
      return Changes::attributes;
    case FUSE_CREATE:
    case FUSE_MKNOD:
    case FUSE_MKDIR:
    case FUSE_SYMLINK:
    case FUSE_LINK:
    case FUSE_UNLINK:
    case FUSE_RMDIR:
    case FUSE_RENAME:
    case FUSE_RENAME2:
      return Changes::names;
    default:
      return Changes::nothing;
  }
}

}  // namespace claudefs::access::fuse::detail::failover
