// Stands between the kernel and one ordinary Session per site, and translates node ids and handles. To each
// Session it behaves like a kernel: when it leaves a site, it closes and forgets everything there.
//
// A reply is translated and written within the Session's own write, so replies and notices keep their order.
#pragma once

#include <array>
#include <deque>

#include "access/fuse/detail/failover/messages.h"
#include "access/fuse/detail/failover/node_table.h"
#include "access/fuse/detail/session.h"
#include "access/fuse/failover.h"

namespace claudefs::access::fuse::detail::failover {

struct Handle {
  explicit Handle(runtime::Executor& executor) : busy(executor) {}
  u64 id = 0;
  u64 site_id = 0;  // 0: not open at the current site
  NodePtr node;
  u32 flags = 0, uid = 0, gid = 0;  // of the open
  u64 unsynced_write = 0;           // the number of the last call when it was written; 0 after an fsync
  runtime::Instant written_at{};
  int unreported_error = 0;          // of our own fsync
  bool has_foreign_offsets = false;  // of a listing that began at another site
  runtime::Mutex busy;               // our own calls with it must not overlap its release
  bool is_dirty() const { return unsynced_write != 0 || unreported_error != 0; }
};
using HandlePtr = std::shared_ptr<Handle>;

// A request of the kernel, or our own. Lives in the frame that waits for it.
struct Call {
  Request request;  // with the kernel's ids
  NodePtr node, second_node;
  HandlePtr handle, source_handle;
  u64 number = 0;                  // its `unique` at the site
  runtime::Event* done = nullptr;  // while it is at a site
  bool survives_moves = false;
  bool is_interrupted = false;
  bool is_answered = false;
  int error = 0;
  std::vector<u64> looked_up;  // by its reply
  HandlePtr opened;
  bool is_internal() const { return request.header.unique == 0; }
};

class Proxy final : public FailoverSession {
 public:
  Proxy(runtime::Env& env, std::unique_ptr<runtime::PacketDevice> device, unsigned site,
        client::FileSystem& files, SessionOptions options);
  Task<Result<void>> run() override;
  void close() override;
  Task<Result<void>> hand_over() override;
  void take_back() override {}
  void take_over(const KernelState&) override;
  SessionStats stats() const override;
  void move_to(client::FileSystem& files) override;
  FailoverStats failover_stats() const override { return stats_; }

 private:
  class SiteDevice;
  struct Site {
    client::FileSystem* files = nullptr;
    std::map<u64, Call*> calls;
    std::set<u64> abandoned;  // calls that it had not answered when we left
    bool is_running = false;
    std::unique_ptr<Session> session;
  };
  struct UncommittedChange {
    u64 number = 0;  // see client::ChangeCounts
    u64 node = 0;
    std::string path;
  };
  static constexpr int kMoved = -1;  // in place of an errno: a move has ended the call
  Site& current() { return sites_[current_]; }

  // proxy.cpp
  void add_site(client::FileSystem& files);
  Task<void> run_site(Site* site);
  Task<void> read_requests();
  Task<Result<void>> write_kernel(u64 unique, int code, std::vector<Buffer> body, bool may_block = false);
  Task<void> answer(u64 unique, int error);

  // requests.cpp. Task<int> gives an errno, 0 or kMoved.
  void take(const Buffer& packet);
  Task<void> serve(Request request);
  std::optional<Call> make_call(Request request) const;
  Task<int> prepare(Call& call);
  Task<int> forward(Call& call);
  Task<int> exchange(Site& site, Call& call, Request request);
  Task<int> call_as(Request request, u32 uid, u32 gid, HandlePtr handle);
  void post(Site& site, Request request);
  void interrupt(const Request& request);
  void interrupt(Site& site, u64 number);
  void forget(Site& site, const Node::Binding& binding);
  Task<void> release(HandlePtr handle, u64 unique);
  Task<void> watch_killed_callers();

  // replies.cpp
  Task<Result<void>> on_packet(Site* site, std::vector<Buffer> pieces, bool may_block);
  void translate_reply(Call& call, Buffer& body);
  NodePtr translate_entry(Call& call, Buffer& body, std::size_t offset, const std::string& name);
  void translate_listing(Call& call, Buffer& body);
  void translate_open(Call& call, Buffer& body, std::size_t offset, const NodePtr& node);
  u64 note_attributes(const Call& call, Node& node, u64 inode, const Version& version);
  u64 inode_number_of(u64 inode) const;

  // tracking.cpp: what could not follow us to the other site
  void track(Call& call);
  void track_success(Call& call);
  void note_write(Handle& handle);
  void note_change(const NodePtr& node, const Name* name = nullptr);
  void drop_committed_changes();
  Task<void> refresh_version(NodePtr node);
  Task<void> watch_idle_writers();
  Task<void> confirm_writes(HandlePtr handle, runtime::Mutex::Guard guard);

  // move.cpp
  struct LeftHandle {
    u64 node = 0, handle = 0;  // ids of the site
    bool is_directory = false, is_dirty = false;
    std::string path;
  };
  void report_uncommitted();
  void abandon_calls();
  Task<void> clean_up(Site* site, std::vector<LeftHandle> handles, std::vector<Node::Binding> bindings);
  Task<void> invalidate(u64 node, bool pages);
  Task<void> carry_over(HandlePtr handle);
  Task<int> bind(NodePtr node, unsigned depth = 0);
  Task<int> reopen(HandlePtr handle);
  void make_stale(Node& node, std::string_view why);

  runtime::Env& env_;
  std::unique_ptr<runtime::PacketDevice> device_;
  SessionOptions options_;
  Buffer init_;
  NodeTable nodes_;
  std::map<u64, HandlePtr> handles_;
  std::map<u64, Call*> kernel_calls_;
  std::deque<UncommittedChange> uncommitted_;
  std::set<std::string> failed_syncs_;  // paths whose next fsync reports changes left at the other site
  u64 last_call_ = 0, last_handle_ = 0;
  FailoverStats stats_;
  Result<void> outcome_;
  runtime::Event closed_;
  runtime::Condition changed_;
  runtime::Semaphore carrying_;
  unsigned current_;
  std::array<Site, 2> sites_;
  runtime::Scope scope_;  // last, because its tasks use the rest
};

}  // namespace claudefs::access::fuse::detail::failover
