#include "runtime/detail/ofi_domain.h"

#include <rdma/fi_endpoint.h>
#include <sys/random.h>

#include <algorithm>
#include <bit>
#include <chrono>

namespace claudefs::runtime::detail {
namespace {

class RegistrationTimer {
 public:
  explicit RegistrationTimer(FabricMemory& totals) : totals_(totals) {}
  ~RegistrationTimer() { totals_.nanoseconds += static_cast<u64>((Clock::now() - began_) / 1ns); }

 private:
  using Clock = std::chrono::steady_clock;
  FabricMemory& totals_;
  Clock::time_point began_ = Clock::now();
};

// For providers that do not choose keys. A new endpoint may get a closed one's address, and with it that
// one's late transfers, so keys must not repeat.
u64 random_memory_key(std::size_t bytes) {
  u64 key = 0;
  const ssize_t got = ::getrandom(&key, sizeof key, 0);
  CFS_CHECK(got == sizeof key);
  return key >> (64 - 8 * std::clamp<std::size_t>(bytes, 1, sizeof key));
}

}  // namespace

OfiRegistration::OfiRegistration(FabricMemory& totals, Buffer buffer, OfiPtr<fid_mr> handle)
    : totals_(totals), buffer_(std::move(buffer)), handle_(std::move(handle)) {
  ++totals_.registrations;
  totals_.bytes += buffer_.size();
}

OfiRegistration::~OfiRegistration() {
  revoke();
  totals_.bytes -= buffer_.size();
}

void OfiRegistration::revoke() {
  const RegistrationTimer timer(totals_);
  handle_.reset();
}

Result<std::shared_ptr<OfiDomain>> OfiDomain::open(FabricMemory& totals, std::shared_ptr<fid_fabric> fabric,
                                                   fi_info& info) {
  TRY_ASSIGN(auto handle, open_ofi<fid_domain>("open a protection domain", [&](auto** out) {
               return fi_domain(fabric.get(), &info, out, nullptr);
             }));
  return std::make_shared<OfiDomain>(totals, std::move(fabric), std::move(handle), *info.domain_attr);
}

OfiDomain::OfiDomain(FabricMemory& totals, std::shared_ptr<fid_fabric> fabric, OfiPtr<fid_domain> handle,
                     const fi_domain_attr& attributes)
    : totals_(totals),
      fabric_(std::move(fabric)),
      handle_(std::move(handle)),
      mode_(attributes.mr_mode),
      key_bytes_(attributes.mr_key_size) {}

Result<std::unique_ptr<OfiRegistration>> OfiDomain::register_memory(Buffer buffer, u64 access,
                                                                    fid_ep* endpoint) const {
  const RegistrationTimer timer(totals_);
  const u64 key = (mode_ & FI_MR_PROV_KEY) != 0 ? 0 : random_memory_key(key_bytes_);
  TRY_ASSIGN(auto memory, open_ofi<fid_mr>("register memory (see `ulimit -l`)", [&](auto** out) {
               return fi_mr_reg(handle(), buffer.data(), buffer.size(), access, 0, key, 0, out, nullptr);
             }));
  if (binds_memory()) {
    TRY(check_ofi(fi_mr_bind(memory.get(), &endpoint->fid, 0), "register memory with an endpoint"));
    TRY(check_ofi(fi_mr_enable(memory.get()), "register memory with an endpoint"));
  }
  return std::make_unique<OfiRegistration>(totals_, std::move(buffer), std::move(memory));
}

RemoteBuffer OfiDomain::remote(OfiRegistration& memory) const {
  const Buffer& buffer = memory.buffer();
  return {(mode_ & FI_MR_VIRT_ADDR) != 0 ? reinterpret_cast<u64>(buffer.data()) : 0,
          fi_mr_key(memory.handle()), static_cast<u32>(buffer.size())};
}

std::size_t OfiDomain::pooled_size(std::size_t bytes) {
  return std::bit_ceil(std::max<std::size_t>(bytes, 64_KiB));
}

std::unique_ptr<OfiRegistration> OfiDomain::take_idle(std::size_t pooled_size) {
  const auto at = std::find_if(idle_.rbegin(), idle_.rend(),
                               [&](const auto& memory) { return memory->buffer().size() == pooled_size; });
  if (at == idle_.rend()) return nullptr;
  std::unique_ptr<OfiRegistration> memory = std::move(*at);
  idle_.erase(std::prev(at.base()));
  idle_bytes_ -= pooled_size;
  return memory;
}

OfiRegistrations OfiDomain::keep_idle(std::unique_ptr<OfiRegistration> memory) {
  idle_bytes_ += memory->buffer().size();
  idle_.push_back(std::move(memory));
  OfiRegistrations surplus;
  for (; idle_bytes_ > totals_.max_idle_bytes; idle_.pop_front()) {
    idle_bytes_ -= idle_.front()->buffer().size();
    surplus.push_back(std::move(idle_.front()));
  }
  return surplus;
}

void OfiDomain::drop_idle() {
  idle_.clear();
  idle_bytes_ = 0;
}

}  // namespace claudefs::runtime::detail
