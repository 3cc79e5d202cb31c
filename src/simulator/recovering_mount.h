// A mount whose process can be killed, behind a model of a kernel that outlives it. The kernel caches
// attributes, and resends unanswered calls to the successor: docs/architecture/crash-recovery.md.
#pragma once

#include "access/fuse/kernel/cache.h"
#include "client/record_store.h"
#include "simulator/extra_mount.h"
#include "simulator/system_call.h"

namespace claudefs::simulator {

class RecoveringMount final : public access::fuse::Notifier, public client::LoanUser {
 public:
  template <class T>
  using Task = runtime::Task<T>;

  // Programs run on `host`, which stays up.
  RecoveringMount(sim::Node& host, const std::string& name, sim::RandomStream random);
  ~RecoveringMount() override;
  void start(client::ClusterMount::Settings settings, unsigned reactors);
  Task<Result<CallReply>> call(SystemCall request);

  // While true, the process is killed around some calls, and during some recoveries.
  void set_killing(bool is_on) { is_killing_ = is_on; }
  void allow_late_successors() { may_come_late_ = true; }  // after the session has expired
  void kill_after(runtime::Duration delay);
  void kill_before_next_reply() { kills_before_reply_ = true; }
  Task<void> pause(runtime::Duration time) { co_await host_.executor().sleep(time); }  // of a program
  sim::Node& machine() { return *process_.node; }
  client::FileSystem& files() { return process_.mount->files(); }  // while it serves
  MutableByteSpan memory() const { return memory_.bytes; }
  u64 sessions_lost() const;  // by all its processes

  void invalidate_attributes(InodeId inode) override { attributes_.erase(inode); }
  Task<void> invalidate_all_attributes() override {
    attributes_.clear();
    co_return;
  }
  Task<void> invalidate_pages(InodeId inode, u64 offset, u64 length) override;
  Task<void> raise_size(InodeId inode, u64) override { return invalidate_pages(inode, 0, 0); }
  Task<void> invalidate_name(InodeId, std::string) override { co_return; }

  bool allows_loans() const override { return true; }
  bool knows(InodeId inode) const override { return known_.contains(inode); }
  bool may_lend_name(InodeId, const std::string&, InodeId) const override { return false; }
  void on_use(const client::LoanUse&) override {}

 private:
  struct Call;
  struct CachedAttributes {
    client::Inode inode;
    runtime::Instant valid_until{};
  };
  void after(runtime::Duration delay, std::function<void()> action);  // unless this object has ended
  runtime::Duration any_delay(u32 octaves);
  void launch();
  void end_process();
  void kill();
  Task<void> boot();
  Task<void> serve(std::shared_ptr<Call> call);
  Task<Result<CallReply>> execute(std::shared_ptr<Call> call, bool is_resent);
  Task<Result<CallReply>> borrow(const Call& call);
  void update_caches(const SystemCall& request, const client::Inode& replied, bool is_lent);

  sim::Node& host_;
  sim::RandomStream random_;
  client::ClusterMount::Settings settings_;
  client::RecordMemory memory_;
  ExtraMachine process_;
  std::optional<access::fuse::KernelCache> cache_;   // in the process
  runtime::PerReactor<client::Borrower> borrowers_;  // empty with fewer than three reactors
  bool is_started_ = false, is_serving_ = false, is_killing_ = false, kills_before_reply_ = false,
       may_come_late_ = false;
  u64 sessions_lost_ = 0;  // by the dead processes
  client::CallId last_call_{};
  std::map<client::CallId, std::shared_ptr<Call>> unanswered_;
  std::set<InodeId> known_;
  std::map<InodeId, CachedAttributes> attributes_;
  std::shared_ptr<bool> lifetime_ = std::make_shared<bool>();
};

}  // namespace claudefs::simulator
