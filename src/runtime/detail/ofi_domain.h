// A protection domain of libfabric, and the memory that is registered in it.
#pragma once

#include <rdma/fi_domain.h>

#include <deque>
#include <vector>

#include "runtime/detail/ofi_library.h"
#include "runtime/fabric.h"

namespace claudefs::runtime::detail {

// Keeps its buffer allocated, also after revoke().
class OfiRegistration {
 public:
  OfiRegistration(FabricMemory& totals, Buffer buffer, OfiPtr<fid_mr> handle);
  ~OfiRegistration();
  void revoke();  // may block
  Buffer& buffer() { return buffer_; }
  fid_mr* handle() const { return handle_.get(); }

 private:
  FabricMemory& totals_;
  Buffer buffer_;
  OfiPtr<fid_mr> handle_;
};
using OfiRegistrations = std::vector<std::unique_ptr<OfiRegistration>>;

class OfiDomain {
 public:
  static Result<std::shared_ptr<OfiDomain>> open(FabricMemory& totals, std::shared_ptr<fid_fabric> fabric,
                                                 fi_info& info);
  OfiDomain(FabricMemory& totals, std::shared_ptr<fid_fabric> fabric, OfiPtr<fid_domain> handle,
            const fi_domain_attr& attributes);
  fid_fabric& fabric() const { return *fabric_; }
  fid_domain* handle() const { return handle_.get(); }
  // Then the domain has only one endpoint, and registrations must close before it.
  bool binds_memory() const { return (mode_ & FI_MR_ENDPOINT) != 0; }

  // May block, and may run on any thread.
  Result<std::unique_ptr<OfiRegistration>> register_memory(Buffer buffer, u64 access, fid_ep* endpoint) const;
  RemoteBuffer remote(OfiRegistration& memory) const;

  // The pool of a server's local buffers, which have no remote access.
  static std::size_t pooled_size(std::size_t bytes);
  std::unique_ptr<OfiRegistration> take_idle(std::size_t pooled_size);  // null: none
  // Returns the least recently used buffers that exceed FabricMemory::max_idle_bytes.
  OfiRegistrations keep_idle(std::unique_ptr<OfiRegistration> memory);
  void drop_idle();

 private:
  FabricMemory& totals_;
  std::shared_ptr<fid_fabric> fabric_;
  OfiPtr<fid_domain> handle_;
  int mode_;
  std::size_t key_bytes_;
  std::deque<std::unique_ptr<OfiRegistration>> idle_;  // the oldest first
  u64 idle_bytes_ = 0;
};

}  // namespace claudefs::runtime::detail
