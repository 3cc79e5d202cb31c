// One-sided transfers between the memory of two processes (RDMA): docs/architecture/rdma.md.
// A fabric is neither private nor authenticated. Each reactor has its own, with its own links.
#pragma once

#include <atomic>
#include <memory>
#include <string>

#include "base/fields.h"
#include "runtime/env.h"
#include "runtime/sync.h"

namespace claudefs::runtime {

// How the other end of a link addresses a buffer.
struct RemoteBuffer {
  u64 address = 0;
  u64 key = 0;
  u32 length = 0;
  static auto fields(auto& self) { return field_list(self.address, self.key, self.length); }
};

// A buffer that the other end of one link can access. Revoking a key does not stop a transfer that has begun,
// so destroying a region without release() closes the link. The buffer stays allocated until that has stopped
// all transfers.
class FabricRegion {
 public:
  virtual ~FabricRegion() = default;
  virtual RemoteBuffer remote() const = 0;
  // Revokes the key. Requires that the other end has finished its transfer, or that the link is closed.
  // In that case the buffer may still change: do not use its content.
  virtual Task<void> release() = 0;
};

enum class RemoteAccess : u8 { read, write };

// The path between two processes. It must outlive its regions and tasks. A transfer may never end; destroying
// its task closes the link.
class FabricLink {
 public:
  explicit FabricLink(Executor& executor) : closed_(executor) {}
  virtual ~FabricLink() = default;

  // On a fabric without connections, the caller sends its own address, and the server sets it as its peer
  // before the first transfer. `connected_from` is the caller's "host:port" on TCP.
  virtual std::string own_address() const = 0;  // empty on a connected link
  virtual Result<void> set_peer(const std::string& address, const std::string& connected_from) = 0;

  // For the caller:
  virtual Task<Result<std::unique_ptr<FabricRegion>>> expose(Buffer buffer, RemoteAccess access) = 0;
  // For the server:
  virtual Task<Result<Buffer>> read(RemoteBuffer from) = 0;  // aligned to 4 KiB
  virtual Task<Result<void>> write(Buffer bytes, RemoteBuffer to) = 0;

  // No transfer outlasts the link in memory that is freed or reused. The first reason stays.
  void close(std::string reason) {
    if (is_closed()) return;
    reason_ = std::move(reason);
    closed_.set();
    disconnect();
  }
  bool is_closed() const { return closed_.is_set(); }
  Task<void> closed() { return closed_.wait(); }
  const std::string& reason() const { return reason_; }

 private:
  virtual void disconnect() = 0;
  Event closed_;
  std::string reason_;
};

class FabricListener {
 public:
  virtual ~FabricListener() = default;
  virtual std::string address() const = 0;
  // The link to the first peer that connects with `token`. Peers with an unknown token are rejected.
  // Without connections, the token has no meaning, and this may change address().
  virtual Result<std::shared_ptr<FabricLink>> expect(u64 token) = 0;
};

// Totals of memory registration, which runs on worker threads.
struct FabricMemory {
  std::atomic<u64> registrations = 0;
  std::atomic<u64> nanoseconds = 0;  // to register and deregister
  std::atomic<u64> bytes = 0;        // held now
  u64 max_idle_bytes = 128_MiB;      // that one domain keeps registered for reuse
};

class Fabric {
 public:
  virtual ~Fabric() = default;
  // The address is numeric, as "host:port". A listener ignores the port and takes a free one.
  virtual Result<std::unique_ptr<FabricListener>> listen(const std::string& address) = 0;
  // `address` is a listener's.
  virtual Task<Result<std::shared_ptr<FabricLink>>> connect(std::string address, u64 token) = 0;
  // Another reactor calls this, to get its own. It counts in this one's `memory`, which outlives it.
  virtual std::unique_ptr<Fabric> for_reactor(Env& env) = 0;

  FabricMemory memory;
};

}  // namespace claudefs::runtime
