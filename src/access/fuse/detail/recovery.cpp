// The session's part in crash recovery: docs/architecture/crash-recovery.md.
#include <algorithm>

#include "access/fuse/detail/newer.h"
#include "access/fuse/detail/session.h"
#include "base/log.h"
#include "base/mutant.h"
#include "client/record_store.h"
#include "meta/lease_operations.h"
#include "wire/codec.h"

namespace claudefs::access::fuse {
namespace {

using client::RecordKind;
using client::RecordStore;

struct SavedKernel {
  Buffer init;
  bool over_uring = false, allows_idmap = false, maps_direct_descriptors = false;
  static auto fields(auto& self) {
    return field_list(self.init, self.over_uring, self.allows_idmap, self.maps_direct_descriptors);
  }
};

struct SavedSuspect {
  u64 call = 0;
  u32 crashes = 0;
  static auto fields(auto& self) { return field_list(self.call, self.crashes); }
};

constexpr u32 kCrashesToFail = 2;
constexpr std::size_t kNoticesPerTurn = 256;

template <class Saved>
Saved saved_in(const RecordStore::Found& found) {
  return wire::decode<Saved>(found.body).value_or(Saved());
}

}  // namespace

bool was_over_uring(const RecordStore& records) {
  return std::ranges::any_of(records.found(RecordKind::kernel),
                             [](const auto& found) { return saved_in<SavedKernel>(found).over_uring; });
}

namespace detail {

void Session::record_kernel(bool over_uring) {
  Request init;
  init.fixed = init_;
  const auto offered = init.as<fuse_init_in>();
  stats_.can_resend = (offered.flags & kInitExtended) != 0 && (offered.flags2 & kHasResend) != 0;
  if (RecordStore* const records = context_.options.records.get())
    kernel_record_ = records->put(
        RecordKind::kernel,
        wire::encode(SavedKernel{init_, over_uring, stats_.allows_idmap, context_.maps_direct_descriptors}));
}

Task<void> Session::recover() {
  RecordStore& records = *context_.options.records;
  KernelState state;
  bool allows_idmap = false;
  for (const RecordStore::Found& found : records.take(RecordKind::kernel)) {
    state.init = saved_in<SavedKernel>(found).init;
    state.maps_direct_descriptors = saved_in<SavedKernel>(found).maps_direct_descriptors;
    allows_idmap = saved_in<SavedKernel>(found).allows_idmap;
  }
  KernelCache::load(records, state);
  for (const RecordStore::Found& found : records.take(RecordKind::directory_place))
    state.directories.push_back(saved_in<KernelState::Directory>(found));
  for (const RecordStore::Found& found : records.take(RecordKind::rollback_hint))
    state.rollback_hints.push_back(saved_in<KernelState::RollbackHint>(found));
  state.passthrough = OpenModes::load(records);
  for (RecordStore::Found& found : records.take(RecordKind::suspect))
    if (const auto saved = saved_in<SavedSuspect>(found);
        context_.options.isolate_for != runtime::Duration(0))
      suspects_[saved.call] = {saved.crashes, std::move(found.record)};
  if (!state.init.empty()) {  // else the kernel resends it
    context_.options.allow_idmap = allows_idmap;
    take_over(state);
  }
  for (const KernelState::Known& known : state.known) inherited_.push_back(known.inode);
  co_await context_.fs.recover();
  is_recovering_ = false;
  recovered_.set();
}

// An inode that the kernel does not know may be in a reply whose caller has not run yet.
Task<void> Session::invalidate_all_attributes() {
  const runtime::Instant expired = env_.now() + meta::kLeaseTrusted;
  std::vector<InodeId> inodes = std::exchange(inherited_, {}), unknown;
  inodes.push_back(context_.fs.volume().root);
  for (std::size_t i = 0; i < inodes.size() && env_.now() < expired && !ended_; ++i) {
    if (!co_await kernel_drops_attributes(inodes[i])) unknown.push_back(inodes[i]);
    if (i % kNoticesPerTurn == kNoticesPerTurn - 1) co_await env_.executor().yield();
  }
  scope_.spawn(forget_unknown(std::move(unknown)));
}

// The dead process had lent their names, or had read the kernel's FORGET.
Task<void> Session::forget_unknown(std::vector<InodeId> inodes) {
  co_await env_.executor().sleep(kMaxNameTimeout);
  for (std::size_t i = 0; i < inodes.size() && !ended_; ++i) {
    const bool is_known = co_await kernel_drops_attributes(inodes[i]);
    context_.fs.lending().end_loan(inodes[i]);  // its lookups count then
    if (!is_known && kernel_.lookups_of(inodes[i]) == 1) forget_lookups(context_, inodes[i], 1);
    if (i % kNoticesPerTurn == kNoticesPerTurn - 1) co_await env_.executor().yield();
  }
}

// After a crash, resent requests start one at a time. If the process dies meanwhile, the record stays.
Task<bool> Session::isolate(Request request, std::shared_ptr<runtime::Event> answered) {
  const u64 call = request.call().value;
  const u32 crashes = suspects_.contains(call) ? suspects_.at(call).crashes : 0;
  if (crashes >= kCrashesToFail && !CFS_MUTANT(fuse_serves_crashing_request)) {
    log::error("fuse", "a request has crashed the mount's process repeatedly, and fails",
               {log::kv("request", request.shape != nullptr ? request.shape->name : "unknown"),
                log::kv("inode", request.inode)});
    co_return false;
  }
  runtime::Mutex::Guard turn = co_await isolation_.lock();
  suspects_[call] = {crashes + 1, context_.options.records->put(
                                      RecordKind::suspect, wire::encode(SavedSuspect{call, crashes + 1}))};
  context_.fs.commit_records();
  scope_.spawn(end_isolation(call, std::move(answered), std::move(turn)));
  co_return true;
}

Task<void> Session::end_isolation(u64 call, std::shared_ptr<runtime::Event> answered, runtime::Mutex::Guard) {
  (void)co_await answered->wait_until(env_.now() + context_.options.isolate_for);
  suspects_.erase(call);
  context_.fs.commit_records();
}

}  // namespace detail
}  // namespace claudefs::access::fuse
