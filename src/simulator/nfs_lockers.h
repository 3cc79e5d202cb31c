// Clients of NFS 4.2 that lock ranges of one file through one gateway, and a mount that wants them, too. Who
// was told that it has a range keeps it until it gives it back: also when the gateway crashes, and starts
// anew. A client that has lost a range to another never gets it back by a reclaim. Some opens deny reading.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "client/file_system.h"
#include "simulator/nfs_client.h"
#include "simulator/workload.h"

namespace claudefs::simulator {

class NfsLockers {
 public:
  // `machine` is that of the clients. `crash` crashes the gateway.
  NfsLockers(Workload& workload, sim::Node& machine, const std::string& server, sim::RandomStream random,
             std::function<void()> crash);
  // Starts all of them. `root` is the handle of the directory of their file.
  void begin(runtime::Scope& scope, Buffer root, client::FileSystem& mount);

 private:
  struct Range {
    u64 start = 0, length = 0;
    bool overlaps(const Range& other) const {
      return start < other.start + other.length && other.start < start + length;
    }
  };
  struct Locker {
    std::string name;
    std::unique_ptr<NfsClient> client;
    Buffer file{};                                               // its handle
    std::optional<access::nfs::v4::Stateid> opened{}, locked{};  // the second: has been locked since
    u32 denies = 0;
    Range range{};
    // Certainly, it has the range all the time from here to there.
    runtime::Instant kept_from{}, kept_until{};
    std::optional<runtime::Instant> granted{};  // it believes that it has held the range since
    bool lost = false;                          // another has held some of it meanwhile
  };
  runtime::Task<void> use(Locker* self, Buffer root);
  runtime::Task<void> use_mount(client::FileSystem* files);
  runtime::Task<bool> open(Locker* self, Buffer root);
  runtime::Task<void> reclaim(Locker* self);
  runtime::Task<Result<access::nfs::v4::Status>> lock(Locker* self, bool reclaims);
  runtime::Task<void> test(Locker* self);
  runtime::Task<void> unlock(Locker* self);
  // `by` was told at this moment, about a question of `asked`, that nobody else has the range.
  enum class Got : u8 { test, lock, flock };
  void judge(const std::string& by, const Range& range, runtime::Instant asked, Got got);
  runtime::Task<void> try_denied_open(client::FileSystem* files, InodeId inode);
  Range some_range();
  runtime::Instant now() const { return machine_.world().now(); }
  runtime::Task<void> pause(runtime::Duration most);

  Workload& workload_;
  sim::Node& machine_;
  sim::RandomStream random_;
  const std::function<void()> crash_;
  const std::string file_;
  std::vector<std::unique_ptr<Locker>> lockers_;
};

}  // namespace claudefs::simulator
