#include "access/fuse/detail/spread_policy.h"

#include <algorithm>
#include <cstring>
#include <utility>

namespace claudefs::access::fuse::detail {

namespace {

constexpr u64 kLargeTransfer = 128_KiB;
constexpr u64 kLargeTransferWeight = 16;
constexpr u64 kPolicyWindow = 256;
constexpr u64 kMinThreadChanges = 16;
constexpr unsigned kMaxSkippedWindows = 63;

bool is_lendable(u32 opcode) {
  switch (opcode) {
    case FUSE_LOOKUP:
    case FUSE_GETATTR:
    case FUSE_GETXATTR:
    case FUSE_OPEN:
    case FUSE_IOCTL:
    case FUSE_READ:
    case FUSE_WRITE:
    case FUSE_FLUSH:
    case FUSE_RELEASE:
      return true;
    default:
      return false;
  }
}

}  // namespace

bool is_large_transfer(ByteSpan packet) {
  struct {
    fuse_in_header header;
    fuse_read_in body;
  } request;
  static_assert(offsetof(fuse_read_in, size) == offsetof(fuse_write_in, size));
  if (packet.size() < sizeof request) return false;
  std::memcpy(&request, packet.data(), sizeof request);
  return (request.header.opcode == FUSE_READ || request.header.opcode == FUSE_WRITE) &&
         request.body.size >= kLargeTransfer;
}

void SpreadPolicy::gather() {
  if (!std::exchange(spreads_, false)) return;
  windows_to_skip_ = backoff_;
  backoff_ = std::min(2 * backoff_ + 1, kMaxSkippedWindows);
}

bool SpreadPolicy::note(ByteSpan packet) {
  fuse_in_header header{};
  if (packet.size() < sizeof header) return false;
  std::memcpy(&header, packet.data(), sizeof header);
  if (is_large_transfer(packet))
    window_.large += kLargeTransferWeight;
  else
    ++(is_lendable(header.opcode) ? window_.lendable : window_.other);
  // A RELEASE has thread 0. So has every request from another PID namespace, where only its time could tell.
  const bool has_thread = header.opcode != FUSE_RELEASE;
  if (has_thread && (std::exchange(last_thread_, header.pid) != header.pid || header.pid == 0))
    ++window_.thread_changes;
  return window_.large + window_.lendable + window_.other >= kPolicyWindow;
}

void SpreadPolicy::decide(u64 lent, bool may_lend) {
  const Window window = std::exchange(window_, {});
  const u64 answered_there = lent - std::exchange(lent_, lent);
  const u64 small = window.lendable + window.other;
  if (spreads_) {
    if (window.large + answered_there < small) return gather();
    backoff_ = 0;
  } else if (windows_to_skip_ != 0) {
    --windows_to_skip_;
  } else {
    const bool is_concurrent = window.thread_changes >= kMinThreadChanges;
    spreads_ = window.large >= small || (may_lend && is_concurrent && window.lendable >= 7 * window.other);
  }
}

}  // namespace claudefs::access::fuse::detail
