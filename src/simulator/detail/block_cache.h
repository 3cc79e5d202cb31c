// Counts the reads of the metadata store that would block a reactor.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "store/kv.h"

namespace claudefs::simulator {

// While it exists, each new store of the process has a block cache in which a block is one row. A row is
// cached if it was read or written in the current period or the one before.
class BlockCaches {
 public:
  BlockCaches();
  ~BlockCaches();
  BlockCaches(const BlockCaches&) = delete;
  BlockCaches& operator=(const BlockCaches&) = delete;
  static BlockCaches* current();  // or nullptr

  std::unique_ptr<store::Kv> wrap(std::unique_ptr<store::Kv> disk);  // this must outlive the result

  u64 period = 0;
  // Cold reads by table: its first byte in hexadecimal, or "strips".
  std::map<std::string, u64> on_reactors, on_workers;
};

}  // namespace claudefs::simulator
