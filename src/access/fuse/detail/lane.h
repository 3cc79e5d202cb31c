// A further reactor's part of a mount: it reads requests, answers those that a loan covers, passes the others
// to the main reactor, and copies that one's large replies.
#pragma once

#include <atomic>
#include <deque>

#include "access/fuse/detail/lent_requests.h"
#include "access/fuse/detail/packet_reader.h"
#include "runtime/per_reactor.h"
#include "runtime/shared_device.h"
#include "runtime/thread_lock.h"

namespace claudefs::access::fuse::detail {

// Which lanes read /dev/fuse now. Each that waits there is woken by every request, so few wait. A lane that
// keeps finding requests calls another, and one that finds none leaves.
class Roster {
 public:
  void set_lanes(std::vector<unsigned> reactors);
  void set_open(bool is_open);
  bool is_open() const { return is_open_.load(std::memory_order_relaxed); }
  std::optional<unsigned> call_next();
  // False: the lane must go on. `is_streaming`: lanes may be busy with chunks for long, so several wait.
  bool try_leave(unsigned reactor, bool is_streaming);

 private:
  runtime::ThreadLock lock_;
  std::atomic<bool> is_open_ = false;
  std::deque<unsigned> idle_;
  std::size_t lanes_ = 0;
};

// What the main reactor and the lanes share.
struct LaneHub {
  struct alignas(64) Counts {
    std::atomic<u64> unsent = 0;  // replies that the kernel may not have yet
    std::atomic<u64> lent = 0;    // total
  };
  explicit LaneHub(unsigned reactors) : counts(reactors) {}

  runtime::SharedDevice::Opener open_device;
  std::size_t io_bytes_max = 0;
  std::shared_ptr<client::RecordStore> records;  // may be null
  std::shared_ptr<const LoanAccess> loans;       // may be null
  // These two post to the main reactor. `queue_of` is the reactor that must answer; 0: any.
  std::function<void(Buffer packet, unsigned queue_of)> forward;
  std::function<void()> read_failed;

  Roster roster;
  std::vector<Counts> counts;                     // by reactor
  std::atomic<std::int64_t> streaming_until = 0;  // an Instant
};

class Lane {
 public:
  using Set = runtime::PerReactor<Lane>;
  Lane(runtime::Env& env, std::shared_ptr<LaneHub> hub, Set all,
       std::unique_ptr<runtime::PacketDevice> device);
  static void call_reader(LaneHub& hub, const Set& all);

  runtime::Task<Result<void>> open_queues();
  void reply(std::vector<Buffer> packet);  // of the main reactor, which has counted it as unsent
  // Afterwards the kernel has this lane's replies, and the main reactor the requests that it has read.
  runtime::Task<Result<void>> catch_up();
  runtime::Task<Result<void>> pause();  // returns when it has nothing under way
  void resume();

 private:
  runtime::Task<void> read_requests();
  runtime::Task<void> serve(Buffer packet, unsigned queue_of);
  runtime::Task<void> send(std::vector<Buffer> packet);
  runtime::Task<void> end_reply();

  runtime::Env& env_;
  runtime::Owner owner_;
  const unsigned index_;
  std::shared_ptr<LaneHub> hub_;
  Set all_;
  std::unique_ptr<runtime::PacketDevice> device_;
  runtime::SharedDevice& shared_;
  std::optional<PacketReader> reader_;
  std::optional<LentRequests> lent_;
  bool has_queues_ = false;
  runtime::Scope scope_;  // last, because its tasks use the rest
};

}  // namespace claudefs::access::fuse::detail
