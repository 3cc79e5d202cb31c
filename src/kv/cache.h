// Values by key in a directory of a cache volume: docs/kv-cache.md. Each value is a file.
//
// It has a session of its own without leases, so a process that dies holds up nobody, and it caches nothing.
#pragma once

#include <functional>
#include <memory>

#include "client/cluster_mount.h"

namespace claudefs::kv {

inline constexpr u64 kValueBytesMax = 256_MiB;

enum class Operation : u8 { put, get, lookup };

struct Entry {
  std::string key;
  MutableByteSpan buffer = {};     // a put only reads it
  std::optional<u64> offset = {};  // get: fill the buffer from here, instead of reading the whole value
  // The value's size. Errors: not_found, timed_out, out_of_range (for the buffer), name_too_long, and those
  // of files.
  Result<u64> result = fail(Errc::timed_out);
};

struct Batch {
  Operation operation = Operation::get;
  std::vector<Entry> entries;
  // Every access to a buffer goes through this. It returns false instead if the buffers are gone.
  std::function<bool(const std::function<void()>& access)> with_buffers = [](const auto& access) {
    access();
    return true;
  };
};

class Cache {
 public:
  // `mount` has started, and outlives the cache. Errors: invalid_argument (an ordinary volume).
  static runtime::Task<Result<std::unique_ptr<Cache>>> open(runtime::Env& env, client::ClusterMount& mount,
                                                            meta::Caller caller, u16 umask);
  virtual ~Cache() = default;

  // Sets the entries' results, and ends by the deadline. A get writes only the buffers of hits. A put that
  // times out may still take effect.
  virtual runtime::Task<void> run(InodeId directory, Batch* batch, runtime::Instant deadline) = 0;
  // Waits briefly until the servers know of the last hits.
  virtual runtime::Task<void> flush() = 0;
};

}  // namespace claudefs::kv
