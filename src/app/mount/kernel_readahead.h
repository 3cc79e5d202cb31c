// Chooses the kernel's readahead for a mount (docs/decisions/0111-small-reads.md). Linux copies it when a
// file is opened, and the FUSE handshake can only lower it.
#pragma once

#include <fstream>
#include <optional>
#include <string>

#include "base/ids.h"

namespace claudefs::app {

inline constexpr u64 kScatteredReadahead = 128_KiB;  // the default of Linux
// From 1 MiB on, Linux also doubles its first window for records of 16 to 32 KiB.
inline constexpr u64 kStreamReadahead = 1020_KiB;

// From the whole chunks and the parts of chunks that were fetched since the last choice. Streams fetch almost
// no parts. Nothing if that is too little to tell.
inline std::optional<u64> readahead_for(u64 chunks, u64 parts) {
  constexpr u64 kChunksPerPart = 32, kMinParts = 16, kMinChunks = 256;
  if (parts * kChunksPerPart > chunks)
    return parts >= kMinParts ? std::optional(kScatteredReadahead) : std::nullopt;
  return chunks >= kMinChunks ? std::optional(kStreamReadahead) : std::nullopt;
}

// `device`: the kernel's number of the file system, such as "0:57". False without root or a writable /sys,
// and if the operator has set another value than the two above.
inline bool set_kernel_readahead(const std::string& device, u64 bytes) {
  const std::string path = "/sys/class/bdi/" + device + "/read_ahead_kb";
  u64 kib = 0;
  std::ifstream(path) >> kib;
  if (kib != kScatteredReadahead / 1_KiB && kib != kStreamReadahead / 1_KiB) return false;
  return kib == bytes / 1_KiB || static_cast<bool>(std::ofstream(path) << bytes / 1_KiB << std::flush);
}

}  // namespace claudefs::app
