// Reads requests, passes each to its handler, and writes the answers.
#pragma once

#include <array>
#include <map>
#include <memory>
#include <set>

#include "access/fuse/detail/context.h"
#include "access/fuse/detail/mount_locks.h"
#include "client/loans.h"
#include "runtime/pausable_device.h"
#include "runtime/scope.h"
#include "runtime/sync.h"

namespace claudefs::access::fuse::detail {

class SpreadDevice;

constexpr runtime::Duration kLookForKilledEvery = std::chrono::milliseconds(500);
bool may_be_given_up(const Request& request);  // when its program is being killed

class Session final : public FuseSession, public Notifier, public client::LoanUser {
 public:
  Session(runtime::Env& env, std::unique_ptr<runtime::PacketDevice> device, client::FileSystem& file_system,
          SessionOptions options);
  Task<Result<void>> run() override;
  void close() override;
  Task<Result<void>> hand_over() override;
  void take_back() override;
  void take_over(const KernelState& from) override;
  SessionStats stats() const override;
  // Serves a request that is parsed already. Only a handover needs its `packet`.
  void submit(Request request, const Buffer& packet = {});
  ~Session() override;

  // notices.cpp
  void invalidate_attributes(InodeId inode) override;
  Task<void> invalidate_pages(InodeId inode, u64 offset, u64 length) override;
  Task<void> raise_size(InodeId inode, u64 size) override;
  void withdraw_raise(InodeId inode) override;
  Task<void> invalidate_name(InodeId parent, std::string name) override;
  void revalidate_names(RevokedNamesPtr names) override;
  Task<void> catch_up() override;
  Task<void> invalidate_all_attributes() override { return invalidate_inherited(&inherited_files_); }
  Task<void> invalidate_directories() override { return invalidate_inherited(&inherited_directories_); }
  Task<void> invalidate_inherited(std::set<InodeId>* inodes);  // recovery.cpp

  // loans.cpp
  bool allows_loans() const override;
  bool allows_cold_lookups() const override;
  bool knows(InodeId inode) const override;
  bool may_lend_file(const client::Inode& inode, bool is_being_written) const override;
  bool may_lend_for_writing(client::HandleId handle, InodeId inode) const override;
  bool may_lend_names(InodeId directory, InodeId place) const override;
  bool may_lend_name(InodeId parent, const std::string& name, InodeId inode) const override;
  void on_use(const client::LoanUse& use) override;

 private:
  // A request that has not been answered yet. Lives in the frame of serve().
  struct Pending {
    runtime::Instant started;
    u32 thread = 0;  // the thread that asks
    bool may_be_given_up = true;
    bool answered = false;
    Buffer packet;           // of a request that a handover may pass on
    bool is_parked = false;  // until the recovery has ended
    fuse_in_header header{};
    std::array<InodeId, 2> locked{};  // by its caller
  };

  Task<void> read_requests();
  void take(Buffer packet);
  Task<void> serve(Request request, Buffer packet);
  Task<void> serve_now(Request request, Pending* pending);
  void start_reading();
  void start_spreading();
  void lend_after(const Request& request, const Reply& reply);
  void report_operation(const Request& request, std::optional<client::OperationSample> sample);
  void pass_on_lock_waits();
  Task<bool> drain(runtime::PausableDevice* device);  // false: it has timed out
  Task<bool> wait_for_readers(runtime::Instant deadline);
  void serve_page_holders(runtime::Instant paused_at);
  Task<void> initialise(Request request);
  void adopt_kernel(const fuse_init_in& offered, bool maps_direct_descriptors);
  Result<void> prepare_queues(const fuse_init_in& in);
  Task<void> open_queues(Result<void> prepared);
  Task<void> interrupt(Request request);
  Task<void> let_killed_programs_go();
  Task<Result<Reply>> dispatch(Request request);
  Task<void> answer(Request request, Result<Reply> outcome);
  Task<void> answer_error(u64 unique, int error);
  // Closes what this answer would have opened, because the kernel never got it.
  Task<void> discard(Reply reply);
  Task<bool> send(u64 unique, int error, std::vector<Buffer> pieces, bool bulk = false);
  void end(Result<void> why);
  // recovery.cpp
  void record_kernel(bool over_uring);
  Task<void> recover();
  Task<void> forget_unknown(std::vector<InodeId> inodes);
  Task<bool> isolate(Request request, std::shared_ptr<runtime::Event> answered);  // false: it must fail
  Task<void> end_isolation(u64 call, std::shared_ptr<runtime::Event> answered, runtime::Mutex::Guard turn);

  Task<bool> kernel_drops_attributes(InodeId inode);  // false: it does not know the inode
  Task<void> drop_attributes(InodeId inode);
  Task<void> drop_node_attributes(u64 node);
  Task<void> finish_on_retired_node(const Request& request, Reply& reply);
  Task<void> notify(std::vector<Buffer> packet);
  Task<void> notify_patiently(std::vector<Buffer> packet);
  Task<void> notify_pages(u64 node, std::vector<Buffer> packet);
  Task<void> drop_name(Place place, u32 flags);
  const Pending* lock_holder_of(InodeId directory) const;  // may be null
  Task<void> revalidate_while_locked(RevokedNamesPtr names);
  // Call this before you tell the kernel where a directory is. If another client has moved the directory, the
  // kernel may still have it at its old place: makes it drop that. Returns false if there was nothing to do.
  Task<bool> unhook(InodeId directory, Place now);
  Task<void> drop_old_place(InodeId directory, Place old);
  // Call this last before a lookup is answered with a directory: see MovedDirectories.
  Task<void> prepare_second_try(u32 thread, InodeId directory, Place now);

  runtime::Env& env_;
  std::unique_ptr<runtime::PacketDevice> device_;
  SpreadDevice* spread_;  // `device_`, or null
  bool lends_ = false;
  KernelCache kernel_;
  Context context_;
  std::map<u64, Pending*> pending_;
  // Exists until the kernel has dropped the old name of the directory.
  struct Unhooking {
    InodeId from{}, to{};  // its old and its new parent
    std::shared_ptr<runtime::Event> done;
  };
  std::map<InodeId, Unhooking> unhooking_;
  std::multiset<u64> page_notifications_;     // by node; they may be waiting for a locked page
  std::map<InodeId, Buffer> pending_raises_;  // their fuse_notify_store_out
  SessionStats stats_;
  MountLocks locks_{{env_, *device_, spread_, context_.options, stats_,
                     [this] { return !ended_ && !paused_ && !is_recovering_; },
                     [this](InodeId inode) { return context_.node_of(inode); }}};
  unsigned readers_left_ = 0;
  bool ended_ = false;
  bool paused_ = false;            // another process may go on
  Buffer init_;                    // as the kernel sent it
  std::vector<Buffer> passed_on_;  // KernelState::waiting
  client::Record kernel_record_;
  bool is_recovering_ = false;
  runtime::Event recovered_{env_.executor()};
  std::set<InodeId> inherited_files_,
      inherited_directories_;  // whose attributes a dead process may have given to the kernel
  struct Suspect {
    u32 crashes = 0;  // if it crashes this process too
    client::Record record;
  };
  std::map<u64, Suspect> suspects_;
  runtime::Mutex isolation_{env_.executor()};
  Result<void> why_;
  runtime::Condition changed_;
  runtime::Scope scope_;  // last, because its tasks use the rest
};

}  // namespace claudefs::access::fuse::detail
