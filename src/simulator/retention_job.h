// Retains files in a volume of its own, and tries to change them in every way. The promise:
//  - A file is retained with all that was written to it before, on any client.
//  - Until its period is over, its names, content and attributes never change, and its volume stays.
//  - After that it can be removed.
#pragma once

#include "client/retention.h"
#include "simulator/extra_mount.h"
#include "simulator/invariants.h"

namespace claudefs::simulator {

class RetentionJob {
 public:
  RetentionJob(Cluster& cluster, std::string name, sim::RandomStream random, Complain complain);
  ~RetentionJob();
  RetentionJob(const RetentionJob&) = delete;
  RetentionJob& operator=(const RetentionJob&) = delete;
  // Faults can make an operation fail, which ends the job. Otherwise it leaves nothing retained.
  const std::optional<Result<void>>& outcome() const { return outcome_; }

 private:
  struct Kept {
    std::string name;
    InodeId directory{}, inode{};
    std::string state;
    runtime::Instant safe_until;  // its period cannot have ended before
  };
  runtime::Task<void> run();
  runtime::Task<Result<void>> work();
  runtime::Task<Result<client::ClusterMount*>> mount(std::string volume, bool is_admin);
  runtime::Task<Result<void>> retain_new_file();
  runtime::Task<Result<void>> wait_for_flag(Kept file, bool retained);
  runtime::Task<Result<void>> attack(Kept file);
  runtime::Task<Result<void>> attack_content(Kept file, u64 choice);
  runtime::Task<Result<void>> attack_name(Kept file, u64 choice);
  runtime::Task<Result<void>> verify(Kept file);
  runtime::Task<Result<std::string>> state_of(Kept file);
  client::FileSystem& any_writer() { return *writers_[random_.between(0, 1)]; }

  Cluster& cluster_;
  std::string name_;
  sim::RandomStream random_;
  Complain complain_;
  ExtraMachine machine_;
  std::vector<std::unique_ptr<client::ClusterMount>> mounts_;
  client::ClusterMount* admin_ = nullptr;
  std::array<client::FileSystem*, 2> writers_{};
  std::vector<InodeId> directories_;
  meta::RetentionPolicy policy_;
  std::vector<Kept> kept_;
  u64 serial_ = 0;
  std::optional<Result<void>> outcome_;
};

}  // namespace claudefs::simulator
