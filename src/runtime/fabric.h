// One-sided transfers between the memory of two processes (RDMA): docs/architecture/rdma.md.
// A fabric is neither private nor authenticated. Use all of this on the main reactor.
#pragma once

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
// so destroying a region without release() closes the link, which does.
class FabricRegion {
 public:
  virtual ~FabricRegion() = default;
  virtual RemoteBuffer remote() const = 0;
  // Revokes the key. Requires that the other end has finished its transfer, or that the link is closed.
  virtual Task<void> release() = 0;
};

enum class RemoteAccess : u8 { read, write };

// A connection. It must outlive its regions and tasks. A transfer may never end; destroying its task closes
// the link.
class FabricLink {
 public:
  explicit FabricLink(Executor& executor) : closed_(executor) {}
  virtual ~FabricLink() = default;

  virtual Task<Result<std::unique_ptr<FabricRegion>>> expose(Buffer buffer, RemoteAccess access) = 0;
  virtual Task<Result<Buffer>> read(RemoteBuffer from) = 0;  // aligned to 4 KiB
  virtual Task<Result<void>> write(Buffer bytes, RemoteBuffer to) = 0;

  // From now on no transfer touches this process's memory. The first reason stays.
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
  virtual std::shared_ptr<FabricLink> expect(u64 token) = 0;
};

class Fabric {
 public:
  virtual ~Fabric() = default;
  // Addresses are numeric, as "host:port". A listener ignores the port and takes a free one.
  virtual Result<std::unique_ptr<FabricListener>> listen(const std::string& address) = 0;
  virtual Task<Result<std::shared_ptr<FabricLink>>> connect(std::string address, u64 token) = 0;
};

}  // namespace claudefs::runtime
