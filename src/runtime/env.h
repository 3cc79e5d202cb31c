// Env is the only way to the outside world. Production code gets one of these, and reaches clock, randomness,
// network, disks, threads and devices only through it. The simulator (sim/) provides the same interfaces. One
// Env belongs to one executor; call it only on that executor's thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/buffer.h"
#include "base/ids.h"
#include "base/result.h"
#include "runtime/executor.h"
#include "runtime/task.h"

namespace claudefs::runtime {

class Random {
 public:
  virtual ~Random() = default;
  virtual u64 next() = 0;
  // Uniform in [low, high]. Requires low <= high.
  u64 between(u64 low, u64 high) {
    const u64 span = high - low + 1;
    return span == 0 ? next() : low + next() % span;
  }
  // For keys and tokens. In production the bytes come from the kernel.
  virtual void fill_secret(MutableByteSpan out) = 0;
};

// Runs work that needs much CPU or blocks outside of the reactor. The work must not touch anything that the
// reactor uses.
class Offload {
 public:
  virtual ~Offload() = default;
  virtual Task<void> run(std::function<void()> work) = 0;
};

class IoReactor;  // runtime/io_reactor.h

// A reliable byte stream. Only one task may read and one may write at a time. Closing wakes both with
// connection_lost.
class Stream {
 public:
  virtual ~Stream() = default;
  // Returns 0 at the end of the stream. The buffer must stay alive until the task ends.
  virtual Task<Result<std::size_t>> read(MutableByteSpan into) = 0;
  // Writes all pieces, in order.
  virtual Task<Result<void>> write(std::vector<Buffer> pieces) = 0;
  virtual void close() = 0;
  virtual std::string peer() const = 0;             // for logs
  virtual std::string local() const { return {}; }  // our own address and port; empty: not known
  // Call it while no read or write is under way. After a success only tasks of `reactor` may use or destroy
  // the stream.
  virtual bool move_to(IoReactor& /*reactor*/) { return false; }
};
class Listener {
 public:
  virtual ~Listener() = default;
  virtual Task<Result<std::unique_ptr<Stream>>> accept() = 0;
  virtual void close() = 0;
  virtual std::string address() const = 0;  // "host:port", with the real port if 0 was asked for
};
class Network {
 public:
  virtual ~Network() = default;
  // `address` is "host:port". Errors: unavailable, timed_out, invalid_argument, address_in_use (listen).
  virtual Task<Result<std::unique_ptr<Stream>>> connect(std::string address) = 0;
  virtual Result<std::unique_ptr<Listener>> listen(std::string address) = 0;
  // The process's reactors besides the main one. Only the main reactor's Env hands work to them.
  virtual unsigned io_reactors() const { return 0; }
  // A reactor for tasks that must run while all others are blocked. Null: the system refuses its thread.
  virtual IoReactor* watchdog_reactor() { return nullptr; }
};

// With fewer cores, handing a copy or a checksum to another thread costs more than it gains.
inline bool offloads_copies(const Network& network) { return network.io_reactors() > 1; }

// A file on a local disk. Offsets and sizes in bytes.
class File {
 public:
  virtual ~File() = default;
  // Returns fewer bytes only at the end of the file.
  virtual Task<Result<std::size_t>> read_at(u64 offset, MutableByteSpan into) = 0;
  virtual Task<Result<void>> write_at(u64 offset, std::vector<Buffer> pieces) = 0;
  // When this succeeds, everything that was written before is durable (fdatasync). After a failure, nothing
  // that was written since the last success may be trusted: never retry (see docs/decisions).
  virtual Task<Result<void>> flush() = 0;
  // Call this before you rely on what an earlier process wrote. If it was killed, its last writes may not be
  // durable. If its flush failed, the page cache may show bytes that will never reach the disk.
  virtual Task<Result<void>> flush_and_drop_cache() = 0;
  // Like write_at, but when this succeeds the written bytes are durable. That is one trip to the kernel
  // instead of two. Bytes written elsewhere in the file may not be durable. A failure means the same as for
  // flush().
  virtual Task<Result<void>> write_durably_at(u64 offset, std::vector<Buffer> pieces);
  // Reserves [0, size), so that later writes in this range need no metadata flush.
  virtual Task<Result<void>> allocate(u64 size) = 0;
  virtual Task<Result<void>> truncate(u64 size) = 0;
  virtual Task<Result<u64>> size() = 0;
};
enum class OpenMode : u8 { read_only, read_write, create, create_new };
struct DiskSpace {
  u64 total = 0;
  u64 free = 0;  // that this process may use: root also has the blocks that ext4 keeps for it
};
// Paths are absolute in production. In the simulator they are names on the node's own disk.
class Disk {
 public:
  virtual ~Disk() = default;
  virtual Task<Result<std::unique_ptr<File>>> open(std::string path, OpenMode mode) = 0;
  virtual Task<Result<void>> remove(std::string path) = 0;
  virtual Task<Result<void>> rename(std::string from, std::string to) = 0;
  // Also its parents; durable; no error if it exists.
  virtual Task<Result<void>> make_directory(std::string path) = 0;
  virtual Task<Result<std::vector<std::string>>> list(std::string path) = 0;  // names, sorted
  // Makes names durable that were created, renamed or removed in `path`.
  virtual Task<Result<void>> sync_directory(std::string path) = 0;
  virtual Task<Result<DiskSpace>> space(std::string path) = 0;
};

// A device that exchanges whole packets, such as /dev/fuse. Several reads may be under way at once.
class PacketDevice {
 public:
  virtual ~PacketDevice() = default;
  virtual Task<Result<std::size_t>> read(MutableByteSpan into) = 0;
  virtual Task<Result<void>> write(std::vector<Buffer> pieces) = 0;
  virtual void close() = 0;
};

class Env {
 public:
  virtual ~Env() = default;
  virtual Executor& executor() = 0;
  virtual Random& random() = 0;
  virtual Offload& offload() = 0;
  virtual Network& network() = 0;
  virtual Disk& disk() = 0;

  Instant now() { return executor().now(); }
  WallTime wall_now() { return executor().wall_now(); }
};

}  // namespace claudefs::runtime
