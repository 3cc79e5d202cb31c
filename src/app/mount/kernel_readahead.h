// Linux reads only 128 KiB ahead in a FUSE file, and the handshake can only lower that.
#pragma once

#include <fstream>
#include <string>

#include "base/ids.h"

namespace claudefs::app {

// `device`: the kernel's number of the file system, such as "0:57". False without root or a writable /sys.
inline bool set_kernel_readahead(const std::string& device, u64 bytes) {
  std::ofstream setting("/sys/class/bdi/" + device + "/read_ahead_kb");
  return static_cast<bool>(setting << bytes / 1_KiB << std::flush);
}

}  // namespace claudefs::app
