#include "access/fuse/detail/failed_writes.h"

#include <fcntl.h>

namespace claudefs::access::fuse::detail {
namespace {

constexpr u32 kAnyThread = UINT32_MAX;  // marks a handle with O_DIRECT, until its release

// With the kernel's writeback cache, a program's truncation also sets the mtime.
bool looks_like_rollback(const fuse_setattr_in& in) {
  constexpr u32 kTruncation = FATTR_SIZE | FATTR_FH;
  return (in.valid & (kTruncation | FATTR_MTIME)) == kTruncation;
}

KernelState::Writer writer_of(const Request& request, u64 handle) {
  return {request.node(), handle, request.header.pid};
}

}  // namespace

void FailedWrites::begin(const Request& request) {
  if (request.opcode() == FUSE_WRITE) {
    const auto in = request.as<fuse_write_in>();
    const bool bypasses_pages = (in.flags & O_DIRECT) != 0 || (in.write_flags & FUSE_WRITE_LOCKOWNER) != 0;
    if (bypasses_pages) under_way_[request.header.unique] = {writer_of(request, in.fh), true};
    note_flags(request.node(), in.fh, in.flags);  // fcntl sets them without a request
  } else if (request.opcode() == FUSE_SETATTR && before(request)) {
    under_way_[request.header.unique] = {writer_of(request, request.as<fuse_setattr_in>().fh), false};
  } else if (!failures_.empty()) {
    forget(request);
  }
}

// A thread waits for these requests, so its write has returned. Thread 0 stands for many.
void FailedWrites::forget(const Request& request) {
  const u32 opcode = request.opcode(), thread = request.header.pid;
  const bool has_returned = thread != 0 && (opcode == FUSE_GETXATTR || opcode == FUSE_GETATTR ||
                                            opcode == FUSE_FSYNC || opcode == FUSE_FLUSH);
  const u64 released = opcode == FUSE_RELEASE ? request.as<fuse_release_in>().fh : 0;
  auto at = failures_.lower_bound({request.node(), 0, 0});
  while (at != failures_.end() && at->first.inode == request.node()) {
    const bool is_over = at->first.handle == released || (has_returned && at->first.thread == thread);
    at = is_over ? failures_.erase(at) : std::next(at);
  }
}

void FailedWrites::answer(u64 unique, bool has_failed) {
  const auto request = under_way_.extract(unique);
  if (!request) return;
  const auto& [writer, is_write] = request.mapped();
  if (!is_write)
    failures_.erase(writer);
  else if (has_failed)
    add(writer, fs_.kernel_size(writer.inode));
}

void FailedWrites::add(const KernelState::Writer& writer, client::KernelSize size) {
  Failure& failure = failures_[writer];
  failure.size = size;
  if (records_ != nullptr)
    failure.record = records_->put(client::RecordKind::failed_write, wire::encode(writer));
}

void FailedWrites::note_flags(InodeId inode, u64 handle, u32 flags) {
  const KernelState::Writer any{inode, handle, kAnyThread};
  if ((flags & O_DIRECT) != 0 && (flags & O_ACCMODE) != O_RDONLY && !failures_.contains(any)) add(any, {});
}

bool FailedWrites::is_direct(const Request& setattr) const {
  const auto in = setattr.as<fuse_setattr_in>();
  return looks_like_rollback(in) && failures_.contains({setattr.node(), in.fh, kAnyThread});
}

std::optional<client::KernelSize> FailedWrites::before(const Request& setattr) const {
  const auto in = setattr.as<fuse_setattr_in>();
  if (!looks_like_rollback(in)) return std::nullopt;
  const auto failure = failures_.find(writer_of(setattr, in.fh));
  return failure == failures_.end() ? std::nullopt : std::optional(failure->second.size);
}

std::vector<KernelState::Writer> FailedWrites::writers() const {
  std::vector<KernelState::Writer> out;
  out.reserve(failures_.size());
  for (const auto& [writer, failure] : failures_) out.push_back(writer);
  return out;
}

}  // namespace claudefs::access::fuse::detail
