// An endpoint of libfabric, connected or not, with its queues. It owns all memory that the provider may
// access, and frees it only after a completion, a revocation, or its own close.
#pragma once

#include <rdma/fi_endpoint.h>

#include <map>
#include <optional>
#include <set>

#include "runtime/detail/ofi_domain.h"
#include "runtime/detail/ofi_queues.h"

namespace claudefs::runtime::detail {

// What the links and listeners of one fabric share. It outlives them.
struct OfiContext {
  UringLoop& loop;
  Offload& workers;
  OfiProvider provider;
  FabricMemory& memory;
  unsigned card = 0;  // see nth_ofi_card(); each reactor takes the next
  Scope closing{loop};
};

using OfiPeer = std::shared_ptr<const fi_addr_t>;  // stays in the address vector while somebody holds it

struct OfiTransfer {
  std::unique_ptr<OfiRegistration> memory;
  OfiPeer peer;                 // null on a connected endpoint
  Condition* waiter = nullptr;  // null: abandoned
  std::optional<Result<void>> outcome;
};

class OfiEndpoint : public std::enable_shared_from_this<OfiEndpoint> {
 public:
  // A transfer to a dead peer may never complete. Above these limits, a shared endpoint closes.
  static constexpr std::size_t kMaxAbandoned = 128;
  static constexpr u64 kMaxAbandonedBytes = 256_MiB;
  static constexpr u64 kMaxAbandonedExposedBytes = 32_MiB;

  // Delays the provider's close. Hold one, from before close(), while a worker or a local variable has
  // anything of this endpoint.
  class Use {
   public:
    explicit Use(OfiEndpoint& endpoint) : endpoint_(endpoint) { ++endpoint_.users_; }
    Use(const Use&) = delete;
    Use& operator=(const Use&) = delete;
    ~Use() {
      if (--endpoint_.users_ == 0) endpoint_.changed_.notify_all();
    }

   private:
    OfiEndpoint& endpoint_;
  };

  // One peer's error must not close a shared endpoint. That of callers closes with the last of its links.
  enum class Users : u8 { one_link, listener, callers };
  OfiEndpoint(OfiContext& context, Users users)
      : context_(context), used_by_(users), shared_(users != Users::one_link) {}
  ~OfiEndpoint() { close_handles(); }

  Result<void> open(std::shared_ptr<OfiDomain> domain, fi_info& info);  // may block, on any thread
  void start();
  // Closes its links too. Memory is freed later, when the provider has closed the endpoint.
  void close(const std::string& reason);
  bool is_closed() const { return closed_; }
  bool is_shared() const { return shared_; }
  void attach(FabricLink& link) { links_.insert(&link); }
  void link_closed(const std::string& reason);
  void detach(FabricLink& link) { links_.erase(&link); }

  // The rest requires an open endpoint, or a Use.
  bool has_queues() const { return handles_->completions != nullptr; }
  fid_ep* handle() const { return handles_->endpoint.get(); }
  OfiDomain& domain() const { return *handles_->domain; }
  Task<void> wait_until_connected();  // or closed
  Result<OfiPeer> add_peer(const std::string& address);

  void keep_exposed(std::unique_ptr<OfiRegistration> memory);
  std::unique_ptr<OfiRegistration> take_exposed(const OfiRegistration* memory);
  // False: the provider is busy, try again.
  Result<bool> post(const std::shared_ptr<OfiTransfer>& transfer, std::size_t bytes, RemoteBuffer remote,
                    u64 direction);
  void abandon(OfiTransfer& transfer);  // which is posted and has no outcome
  // An exposed buffer that a peer may still access. It keeps its key, so that no other buffer gets that.
  void abandon_exposed(u64 bytes);

 private:
  // The members close from last to first.
  struct Handles {
    std::shared_ptr<OfiDomain> domain;
    std::map<const void*, std::unique_ptr<OfiRegistration>> exposed;
    std::map<const void*, std::shared_ptr<OfiTransfer>> posted;
    OfiPtr<fid_eq> events;
    OfiPtr<fid_cq> completions;
    OfiPtr<fid_av> addresses;
    OfiPtr<fid_ep> endpoint;
  };

  Result<void> open_queues(const fi_info& info);
  static Task<void> finish_closing(std::shared_ptr<OfiEndpoint> self);
  void close_handles();
  Task<void> watch(fid* queue);
  Task<void> poll();
  void drain();
  Result<void> drain_events();
  Result<void> drain_completions();
  Result<void> complete(const void* context, Result<void> outcome);

  OfiContext& context_;
  const Users used_by_;
  const bool shared_;
  std::unique_ptr<Handles> handles_ = std::make_unique<Handles>();
  std::map<std::string, OfiPeer> peers_;
  std::set<FabricLink*> links_;
  bool can_wait_ = true;  // for completions, on a file descriptor
  bool connected_ = false;
  bool closed_ = false;
  std::size_t users_ = 0;
  std::size_t abandoned_ = 0;
  u64 abandoned_bytes_ = 0;
  Condition changed_{context_.loop};
  Condition work_arrived_{context_.loop};
  std::optional<Scope> watchers_;
};

}  // namespace claudefs::runtime::detail
