// Where programs of this machine talk to the process behind a mount: to take the mount over, or because their
// user may not read the cluster file. The kernel says who asks.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <thread>

#include "access/fuse/mount.h"
#include "manage/local/mount_location.h"
#include "manage/local/mount_page_cache.h"
#include "manage/local/mount_survival.h"
#include "manage/reports/flash_report.h"
#include "manage/reports/quota_report.h"
#include "manage/reports/trash_report.h"
#include "runtime/executor.h"
#include "runtime/trace.h"
#include "search/query.h"

namespace claudefs::manage {

enum class UnmountRequest : u8 { none = 0, sync = 1, abandon = 2 };  // app/mount/unmount_sync.h

enum class TraceRequest : u8 { none = 0, poll = 1, finish = 2 };

struct TraceAnswer {
  bool supported = false;                    // an older release ignores the request
  std::vector<runtime::TraceRecord> traces;  // completed since the last poll
  u64 open = 0, dropped = 0;                 // traces
  static auto fields(auto& self) { return field_list(self.supported, self.traces, self.open, self.dropped); }
};

// Fields follow it, so it cannot grow with search::Query.
struct MountSearch : search::QueryRequest {
  static auto fields(auto& self) {
    auto& query = self.query;
    return field_list(self.volume, self.caller, self.position, query.kind, query.sql, query.path, query.name,
                      query.type, query.uid, query.min_size, query.days, query.depth, query.limit,
                      query.fresh);
  }
};
struct MountQuestion {     // fields are only ever appended: the two processes may be of different releases
  bool hand_over = false;  // else `quota` or `flash`, if that is asked, or `trash`
  TrashQuestion trash;
  QuotaQuestion quota;
  FlashQuestion flash;
  UnmountRequest unmount = UnmountRequest::none;  // takes precedence over the rest
  bool supports_idmap = false;     // with `hand_over`: the new process can serve requests without a uid
  std::optional<u64> empty_trash;  // instead of `trash`: delete the entries older than so many milliseconds
  TraceRequest trace = TraceRequest::none;
  std::optional<MountSearch> search;     // the mount fills in the volume and the caller
  bool supports_passthrough = false;     // with `hand_over`
  bool survival = false;                 // instead of `quota`
  std::optional<LocateQuestion> locate;  // instead of `quota`
  std::optional<u32> search_gid;         // with `search`
  std::vector<u32> state_versions;       // with `hand_over`: those that the new process can read
  // Instead of `survival`: the root directory of a command that wants the supervisor's socket for upgrades.
  std::optional<std::string> upgrade_from;
  static auto fields(auto& self) {
    return field_list(self.hand_over, self.trash, self.quota, self.flash, self.unmount, self.supports_idmap,
                      self.empty_trash, self.trace, self.search, self.supports_passthrough, self.survival,
                      self.locate, self.search_gid, self.state_versions, self.upgrade_from);
  }
};
struct MountAnswer {  // to a question of a user
  Errc code = Errc::ok;
  std::string error;
  TrashAnswer trash;
  std::string quota;
  FlashAnswer flash;
  bool unmount_accepted = false;  // an older release ignores MountQuestion::unmount
  TraceAnswer trace;
  std::optional<search::ResultPage> search;
  std::optional<MountSurvival> survival;
  std::optional<MountLocation> location;
  std::optional<MountPageCache> page_cache;  // with `survival`
  static auto fields(auto& self) {
    return field_list(self.code, self.error, self.trash, self.quota, self.flash, self.unmount_accepted,
                      self.trace, self.search, self.survival, self.location, self.page_cache);
  }
};
struct AskedMount {
  int connection = -1;  // whoever gets this closes it
  MountQuestion question;
  client::Caller caller;
  bool may_take_over = false;
  u32 pid = 0;
};

class MountSocket {
 public:
  using Answer = std::function<void(AskedMount asked)>;  // runs on the executor
  // `device` is the kernel's number of the file system. Returns nullptr if it cannot be; the mount works
  // without.
  static std::unique_ptr<MountSocket> open(runtime::Executor& executor, const std::string& device,
                                           Answer answer);
  ~MountSocket();
  // False while the process of an ended mount with the same number still has the name.
  bool is_listening() const { return listens_; }

 private:
  MountSocket() = default;
  int socket_ = -1;
  std::atomic<bool> listens_ = false;
  std::atomic<bool> ending_ = false;
  std::thread waiting_;
};

// These block, for half a minute at most.
// Returns a connection, only to a process of the user who mounted, or of root.
Result<int> ask_mount(const access::fuse::Mounted& mounted, const MountQuestion& question);
// The same, but it fails instead of waiting, and a read from the connection waits for a second at most.
Result<int> ask_mount_briefly(const access::fuse::Mounted& mounted, const MountQuestion& question);
// For a user's question: returns the answer of the process that serves this mount.
Result<MountAnswer> ask_behind_mount(const access::fuse::Mounted& mounted, const MountQuestion& question);
Result<MountAnswer> ask_behind_mount(const std::string& mount_point, const MountQuestion& question);
// `descriptor` goes along, unless it is -1.
Result<void> send_message(int connection, const Buffer& body, int descriptor = -1);
Result<Buffer> receive_message(int connection, int* descriptor = nullptr);

}  // namespace claudefs::manage
