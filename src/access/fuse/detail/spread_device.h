// /dev/fuse as the main reactor sees it when further reactors serve it too:
// docs/architecture/mount-reactors.md. Replies and notices keep the order that they would have on one
// reactor.
#pragma once

#include <map>

#include "access/fuse/detail/lane.h"
#include "access/fuse/detail/spread_policy.h"
#include "runtime/patient_device.h"
#include "runtime/pausable_device.h"
#include "runtime/queued_device.h"
#include "runtime/sync.h"

namespace claudefs::access::fuse::detail {

// With fewer reactors, the main one serves all requests.
inline bool spreads_requests(runtime::Env& env) { return runtime::reactors_of(env).count() >= 3; }

class SpreadDevice final : public runtime::PacketDevice,
                           public runtime::PatientDevice,
                           public runtime::PausableDevice,
                           public runtime::QueuedDevice {
 public:
  template <class T>
  using Task = runtime::Task<T>;

  // Returns `device` itself unless it can be spread.
  static std::unique_ptr<runtime::PacketDevice> wrap(runtime::Env& env,
                                                     std::unique_ptr<runtime::PacketDevice> device);
  SpreadDevice(runtime::Env& env, std::unique_ptr<runtime::PacketDevice> device);
  ~SpreadDevice() override;

  // Call it once, before the first read. Requests that a lane has read go to `take`. `loans` may be null.
  void start(std::size_t io_bytes_max, std::shared_ptr<const LoanAccess> loans,
             std::function<void(Buffer)> take, std::shared_ptr<client::RecordStore> records = nullptr);
  bool lanes_read() const { return policy_.spreads() || has_queues_; }
  // Waits until the kernel has all replies and notices so far.
  Task<void> catch_up();
  // Waits until `take` has all requests that the kernel has handed out so far.
  Task<void> await_requests();

  Task<Result<std::size_t>> read(MutableByteSpan into) override;
  Task<Result<void>> write(std::vector<Buffer> pieces) override { return send(std::move(pieces), false); }
  // For a reply this means that a lane copies it, so later replies may overtake it.
  Task<Result<void>> write_patiently(std::vector<Buffer> pieces) override {
    return send(std::move(pieces), true);
  }
  void close() override;
  void pause() override;
  void resume() override;
  Result<void> prepare_queues(std::size_t bytes_max) override;
  Task<Result<void>> open_queues(std::function<void(Buffer)> take) override;

 private:
  using LaneCall = Task<Result<void>> (Lane::*)();
  Task<std::vector<Result<void>>> call_lanes(std::vector<unsigned> reactors, LaneCall call);
  Task<void> start_lanes();
  Task<Result<void>> send(std::vector<Buffer> pieces, bool patiently);
  std::vector<unsigned> with_unsent_replies() const;
  void note_request(ByteSpan packet);
  void follow_policy();
  void take_forwarded(Buffer packet, unsigned queue_of);

  runtime::Env& env_;
  runtime::Owner owner_;
  std::unique_ptr<runtime::PacketDevice> device_;
  std::shared_ptr<SpreadDevice*> self_;  // for posts, which may arrive after the destructor
  std::function<void(Buffer)> take_;
  std::shared_ptr<LaneHub> hub_;
  Lane::Set lanes_;
  std::vector<unsigned> usable_;  // the reactors that have a lane
  std::size_t next_copier_ = 0;
  std::map<u64, unsigned> queue_of_;  // the lane that must answer, by request
  SpreadPolicy policy_;
  bool has_queues_ = false, paused_ = false, closed_ = false;
  runtime::Mutex order_;  // held by a notice that waits for replies
  runtime::Event started_;
  runtime::Condition changed_;
  runtime::Scope scope_;  // last, because its tasks use the rest
};

}  // namespace claudefs::access::fuse::detail
