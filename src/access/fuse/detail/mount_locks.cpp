#include "access/fuse/detail/mount_locks.h"

#include <algorithm>

#include "access/fuse/detail/reply.h"
#include "access/fuse/detail/spread_device.h"
#include "base/mutant.h"

namespace claudefs::access::fuse::detail {

using runtime::Task;

namespace {

constexpr runtime::Duration kClosesArriveWithin = std::chrono::seconds(1);

bool may_be_background(const Request& request) {
  const u32 opcode = request.opcode();
  return opcode == FUSE_RELEASE || opcode == FUSE_RELEASEDIR || opcode == FUSE_READ || opcode == FUSE_WRITE;
}

Task<meta::LockUser> find_lock_user(runtime::Env* env, std::optional<ThreadIdentity> process, u32 pid,
                                    std::function<std::string(u32)> job_of) {
  if (!process) co_return meta::LockUser();
  const auto job = std::make_shared<std::string>();
  if (job_of) co_await env->offload().run([job, job_of, pid] { *job = job_of(pid); });
  co_return meta::LockUser{.uid = process->caller.uid, .program = std::move(process->program), .job = *job};
}

}  // namespace

struct MountLocks::Shared {
  Shared(MountLocks* its_owner, runtime::Executor& its_executor)
      : owner(its_owner), executor(its_executor), changed(its_executor) {}
  bool is_serving() const { return owner != nullptr && owner->parts_.is_serving(); }
  // Further reactors answer some reads and closes by themselves.
  u64 begun() const { return background_begun + owner->parts_.stats.lent; }

  MountLocks* owner;  // null after its end
  runtime::Executor& executor;
  u64 last_sent = 0, last_passed = 0;  // markers
  u64 background_begun = 0, background_served = 0;
  runtime::Condition changed;
};

MountLocks::MountLocks(Parts parts)
    : parts_(std::move(parts)),
      shared_(std::make_shared<Shared>(this, parts_.env.executor())),
      scope_(parts_.env.executor()) {}

MountLocks::~MountLocks() {
  shared_->owner = nullptr;
  shared_->changed.notify_all();
}

MountLocks::Serving::Serving(MountLocks& locks, const Request& request)
    : counted_in_(may_be_background(request) ? &locks : nullptr) {
  if (counted_in_ == nullptr) return;
  ++locks.shared_->background_begun;
  ++locks.shared_->background_served;
}

MountLocks::Serving::~Serving() {
  if (counted_in_ == nullptr) return;
  --counted_in_->shared_->background_served;
  counted_in_->shared_->changed.notify_all();
}

// Linux answers a retrieval with a request, which it queues behind all others. Over io_uring there is no such
// queue: a close has filled its entry before it returns. Newer kernels retrieve only from regular files. One
// that no longer knows the file has had the replies to all its closes.
Task<void> MountLocks::send_marker(u64 number, u64 node) {
  if (!parts_.stats.over_uring) {
    const fuse_notify_retrieve_out body{.notify_unique = number, .nodeid = node};
    const fuse_out_header header{sizeof header + sizeof body, FUSE_NOTIFY_RETRIEVE, 0};
    std::vector<Buffer> packet{Reply::of(header).pieces.front(), Reply::of(body).pieces.front()};
    if (co_await parts_.device.write(std::move(packet))) co_return;
  }
  co_await pass(number);
}

void MountLocks::take_marker(const Request& reply) { scope_.spawn(pass(reply.header.unique)); }

// Earlier requests may still be on other reactors, or not have begun here.
Task<void> MountLocks::pass(u64 marker) {
  if (parts_.spread != nullptr && parts_.spread->lanes_read()) co_await parts_.spread->await_requests();
  co_await parts_.env.executor().yield();
  shared_->last_passed = std::max(shared_->last_passed, marker);
  shared_->changed.notify_all();
}

Task<bool> MountLocks::await_closes(InodeId file) { return await_closes(shared_, parts_.node_of(file)); }

// The kernel can have held a close back only if it has reached its limit of background requests. All of those
// were then being served here, or come before the marker.
Task<bool> MountLocks::await_closes(std::shared_ptr<Shared> shared, u64 node) {
  const runtime::Instant deadline = shared->executor.now() + kClosesArriveWithin;
  while (shared->is_serving()) {
    const u64 ended_before = shared->begun() - shared->background_served;
    // From the clock, so that no marker of an earlier process of this mount is taken for a new one.
    const u64 marker = shared->last_sent =
        std::max(shared->last_sent + 2, static_cast<u64>(shared->executor.now().ns) * 2);
    shared->owner->scope_.spawn(shared->owner->send_marker(marker, node));
    while (shared->last_passed < marker)
      if (const bool changed = co_await shared->changed.wait_until(deadline);
          !changed || !shared->is_serving())
        co_return false;
    if (!shared->is_serving()) break;
    if (shared->begun() - ended_before < kMaxBackgroundRequests || CFS_MUTANT(fuse_overlooks_held_back_close))
      co_return true;
    while (shared->background_served >= kMaxBackgroundRequests && shared->executor.now() < deadline)
      (void)co_await shared->changed.wait_until(deadline);
    if (shared->executor.now() >= deadline) break;
  }
  co_return false;
}

Task<meta::LockUser> MountLocks::describe_process(u32 pid) {
  const SessionOptions& options = parts_.options;
  return find_lock_user(&parts_.env,
                        pid != 0 && options.identity_of ? options.identity_of(pid) : std::nullopt, pid,
                        options.job_of);
}

}  // namespace claudefs::access::fuse::detail
