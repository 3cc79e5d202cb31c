// What the client's locks need to know of this machine: docs/architecture/locks.md#closes.
#pragma once

#include <functional>
#include <memory>

#include "access/fuse/detail/request.h"
#include "access/fuse/kernel/notifier.h"
#include "access/fuse/session.h"
#include "client/lock_host.h"
#include "runtime/scope.h"
#include "runtime/sync.h"

namespace claudefs::access::fuse::detail {

class SpreadDevice;

class MountLocks final : public client::LockHost {
 public:
  struct Parts {  // all outlive it
    runtime::Env& env;
    runtime::PacketDevice& device;
    SpreadDevice* spread;  // may be null
    const SessionOptions& options;
    const SessionStats& stats;
    std::function<bool()> is_serving;
    std::function<u64(InodeId)> node_of;
  };
  explicit MountLocks(Parts parts);
  ~MountLocks() override;
  MountLocks(const MountLocks&) = delete;
  MountLocks& operator=(const MountLocks&) = delete;

  runtime::Task<bool> await_closes(InodeId file) override;
  runtime::Task<meta::LockUser> describe_process(u32 pid) override;

  void take_marker(const Request& reply);  // a FUSE_NOTIFY_REPLY
  // Lives while a request is served.
  class [[nodiscard]] Serving {
   public:
    Serving(MountLocks& locks, const Request& request);
    ~Serving();
    Serving(const Serving&) = delete;
    Serving& operator=(const Serving&) = delete;

   private:
    MountLocks* counted_in_;
  };

 private:
  // The client's tasks may outlive the session, so they share this.
  struct Shared;
  static runtime::Task<bool> await_closes(std::shared_ptr<Shared> shared, u64 node);
  runtime::Task<void> send_marker(u64 number, u64 node);
  runtime::Task<void> pass(u64 marker);

  Parts parts_;
  std::shared_ptr<Shared> shared_;
  runtime::Scope scope_;  // last, because its tasks use the rest
};

}  // namespace claudefs::access::fuse::detail
