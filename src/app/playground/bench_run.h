// Measures a directory as its users would experience it. Works on any file system, so that ClaudeFS can be
// compared with others.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/result.h"

namespace claudefs::app {

struct BenchOptions {
  std::string directory;
  unsigned threads = 8;       // of the column for parallel work
  u64 big_bytes = 1_GiB;      // one thread writes all of it, and several write a share each
  unsigned files = 1000;      // per thread, in metadata rows
  u64 small_bytes = 128_KiB;  // size of a small file
  unsigned small_files = 100;
};

struct BenchRow {
  std::string what;
  std::string unit;       // MB/s, files/s, ops/s
  double one = 0;         // with one thread
  double many = 0;        // with `threads` threads
  double one_p50_ms = 0;  // median time of one operation with one thread
  double one_p99_ms = 0;
};

// Removes all its files at the end, also before SIGINT or SIGTERM ends the process. Calls `progress` before
// each step. Errors name the call and the file that failed.
Result<std::vector<BenchRow>> run_bench(const BenchOptions& options,
                                        std::function<void(const std::string&)> progress);

}  // namespace claudefs::app
