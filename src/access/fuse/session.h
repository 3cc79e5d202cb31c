// One mounted FUSE file system: turns the kernel's requests into client::FileSystem verbs.
//
// It has its own session layer for the kernel's protocol (linux/fuse.h, 7.28 and newer) over a packet device.
// Node ids are inode ids. The generation comes from the time of birth, so file handles survive restarts.
// Requests are served concurrently, each by a coroutine. A signal ends a wait for a lock, as on a local disk;
// any other request is answered when it is done. There is one exception: if the program is being killed and
// the cluster does not answer, the program gets EINTR. The operation itself goes on, because it may already
// have been applied. Locks are valid in the whole cluster.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "access/fuse/kernel_state.h"
#include "access/fuse/page_cache.h"
#include "client/file_system.h"
#include "client/operation_sample.h"
#include "runtime/env.h"
#include "runtime/trace.h"

namespace claudefs::access::fuse {

// Whether requests come over io_uring. That needs Linux 6.14, whose administrator allows it.
enum class Uring : u8 {
  automatic,  // where it is possible
  on,         // the same, with a warning where it is not
  off,
};

struct ThreadIdentity {
  client::Caller caller;
  bool has_capabilities = false;  // in any user namespace
  std::string program;            // as the thread names itself, so it must grant no rights
};

// A thread that makes system calls on the mount, as a program does. It stops when this object is destroyed.
class MountCaller {
 public:
  virtual ~MountCaller() = default;
  virtual u32 thread() const = 0;  // 0 until it runs
  virtual bool has_ended() const = 0;
};

struct SessionOptions {
  // How long the kernel may trust names and attributes without a lease. With a lease, the lease decides.
  runtime::Duration entry_valid{0};
  runtime::Duration attributes_valid{0};
  // The kernel's own write-back cache. It is off: docs/decisions/0004-kernel-writeback-off.md.
  bool kernel_writeback = false;
  // Asked at each open. Empty: `readers`. A kernel that cannot map direct descriptors always gets `all`.
  std::function<PageCache()> page_cache;
  // As uname(2) returns it; some kernels cannot take back every name that they keep.
  std::string kernel_release;
  // The mount has default_permissions. If not, every request goes to the servers with its own uid and gid.
  bool kernel_checks_permissions = false;
  bool allow_idmap = false;     // ID-mapped mounts; needs kernel_checks_permissions
  u32 page_bytes = 4096;        // of the kernel
  u32 io_bytes_max = 1u << 20;  // of one read or write
  unsigned readers = 4;         // concurrent reads of the device
  Uring uring = Uring::automatic;
  PassthroughOptions passthrough;  // excludes kernel_writeback
  // If a program is being killed, its request gets EINTR when it is this old.
  runtime::Duration interrupt_after{1'000'000'000};
  runtime::Duration drain_after_unmount{5'000'000'000};
  // Returns the supplementary groups of a thread, which the kernel does not send. Must be quick. Empty: none
  // are known.
  std::function<std::vector<u32>(u32 pid)> groups_of;
  // Returns nothing for a thread that cannot be seen. Must be quick. May be empty.
  std::function<std::optional<ThreadIdentity>(u32 thread)> identity_of;
  // Names the Slurm job or pod of a thread, or returns "". May block, or be empty.
  std::function<std::string(u32 thread)> job_of;
  // Whom this client may speak for; others are nobody to it. Empty: everybody. Any reactor may call it.
  std::function<bool(u32 uid)> speaks_for;
  runtime::Duration groups_valid{1'000'000'000};
  // Returns true if a signal is ending the process of this thread. Must be quick. Empty: no program counts as
  // killed.
  std::function<bool(u32 thread)> is_being_killed;
  // Starts a walk from the mount's root, which repeats each lookup that gets ESTALE. Empty: a directory that
  // another mount has moved may give ESTALE.
  std::function<std::unique_ptr<MountCaller>(std::vector<std::string> names)> walk_to;
  // Awaited when umount(8) is about to unmount without its helper. May be empty.
  std::function<runtime::Task<Result<void>>()> before_unmount;
  // Returns the value of client::kSiteXattr. Empty: there is no such attribute.
  std::function<runtime::Task<Buffer>()> describe_site;
  // Told of each operation that a program has waited for. Must be quick. May be empty.
  std::function<void(const client::OperationSample&)> on_operation;
  // Returns nullptr unless this request is to be traced. Must be quick. May be empty.
  std::function<std::shared_ptr<runtime::Trace>(u32 thread, u32 uid)> begin_trace;
  // True while some programs must have all their requests traced. May be empty.
  std::function<bool()> traces_all;
  // The store of the file system's Options. With it, a later process can continue after a crash.
  std::shared_ptr<client::RecordStore> records;
  // After a crash: each resent request runs alone for so long, to find one that crashes the process. 0: off.
  runtime::Duration isolate_for{0};
};

struct SessionStats {  // totals
  u64 requests = 0;
  u64 failed = 0;  // answered with another error than "no such entry"
  u64 malformed = 0;
  u64 interrupted = 0;
  u64 known_inodes = 0;  // inodes that the kernel holds now
  bool over_uring = false;
  bool allows_idmap = false;
  bool maps_direct_descriptors = false;  // the kernel can; if not, it gets PageCache::all
  std::optional<PassthroughStats> passthrough;
  u64 lent = 0;                 // requests that further reactors have answered from loans
  u64 cold_lookups = 0;         // those of them that needed an RPC
  bool can_resend = false;      // the kernel, for a successor
  bool is_initialised = false;  // the kernel has the answer to its first request
  bool is_recovering = false;
  bool has_resent_requests = false;  // that are not answered, other than waits for a lock
};

class FuseSession {
 public:
  // `env` and `file_system` outlive the session; `file_system` must be started.
  static std::unique_ptr<FuseSession> create(runtime::Env& env, std::unique_ptr<runtime::PacketDevice> device,
                                             client::FileSystem& file_system, SessionOptions options = {});
  virtual ~FuseSession() = default;
  // Serves until the file system is unmounted or close() is called. Then waits for requests under way, for a
  // limited time. Call it only once. Errors: those of the device, if it fails in another way.
  virtual runtime::Task<Result<void>> run() = 0;
  virtual void close() = 0;
  // Stops reading, and answers the requests under way. A successor can then continue from the records, also
  // on a kernel that cannot resend. Errors: busy (a request takes too long), unsupported (over io_uring);
  // then it goes on serving.
  virtual runtime::Task<Result<void>> hand_over() = 0;
  virtual void take_back() = 0;  // goes on serving: there is no other process
  // Before run(): the kernel has talked to another process until now.
  virtual void take_over(const KernelState& from) = 0;
  virtual SessionStats stats() const = 0;
};

}  // namespace claudefs::access::fuse
