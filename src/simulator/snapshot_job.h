// Takes, reads, compares, clones, restores and deletes snapshots of a volume of its own. The promise:
//  - A snapshot has all that living clients had written, and is one moment even while they write.
//  - It never changes, whatever happens to the volume, to other snapshots or to clones.
//  - A clone begins as its snapshot and does not affect its source. A restore keeps what it replaces.
//  - A diff names every path that differs. So does the change feed, if the job has one: feed_oracle.h.
#pragma once

#include "client/snapshots.h"
#include "simulator/extra_mount.h"
#include "simulator/feed_oracle.h"
#include "simulator/file_tree.h"
#include "simulator/invariants.h"

namespace claudefs::simulator {

class SnapshotJob {
 public:
  SnapshotJob(Cluster& cluster, std::string name, sim::RandomStream random, Complain complain);
  ~SnapshotJob();
  SnapshotJob(const SnapshotJob&) = delete;
  SnapshotJob& operator=(const SnapshotJob&) = delete;
  // Faults can make an operation fail, which ends the job. Otherwise it leaves no snapshot behind.
  const std::optional<Result<void>>& outcome() const { return outcome_; }

 private:
  runtime::Task<void> run();
  runtime::Task<Result<void>> work();
  runtime::Task<Result<client::ClusterMount*>> mount(std::string volume, bool is_admin);
  runtime::Task<Result<void>> take();
  runtime::Task<Result<void>> take_under_load();
  runtime::Task<Result<void>> count_up(std::string directory, u64* done, const bool* stop);
  runtime::Task<Result<void>> take_while_counting(std::string name, const u64* done, u64* before, bool* stop);
  runtime::Task<Result<void>> clone(std::string snapshot);
  runtime::Task<Result<void>> restore(std::string snapshot);
  runtime::Task<Result<void>> diff(std::string from, std::string to);
  runtime::Task<Result<void>> start_feed();
  runtime::Task<Result<void>> replay_feed(std::string one, std::string other);
  runtime::Task<Result<void>> end_feed();
  runtime::Task<Result<void>> remove(std::string snapshot);
  runtime::Task<Result<void>> verify(std::string snapshot);
  runtime::Task<Result<FileTree>> read_snapshot(std::string snapshot);
  runtime::Task<Result<u64>> sessions_lost();
  void expect_equal(const FileTree& expected, const FileTree& found, const std::string& what);
  std::string any_snapshot();
  client::FileSystem& any_writer() { return *writers_[random_.between(0, 1)]; }

  Cluster& cluster_;
  std::string name_;
  sim::RandomStream random_;
  Complain complain_;
  ExtraMachine machine_;
  std::vector<std::unique_ptr<client::ClusterMount>> mounts_;
  std::array<client::FileSystem*, 2> writers_{};
  std::optional<client::SnapshotAdmin> admin_;
  std::map<std::string, FileTree> snapshots_;
  std::optional<feed::Source> feed_;
  u64 serial_ = 0;
  std::optional<Result<void>> outcome_;
};

}  // namespace claudefs::simulator
