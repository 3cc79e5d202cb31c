// Programs on a mount whose process is killed at any moment, also during recoveries and outages, and a second
// mount that uses the same files. The promise:
//  - No call fails, and each takes effect exactly once.
//  - Both mounts see every acknowledged change; the second one only later if the session has expired.
//  - Handles and locks stay valid, and none is left behind.
//  - A session expires only in an outage.
//  - Nothing goes to lost+found, unless both mounts wrote to one file and a session has expired.
#pragma once

#include <deque>

#include "simulator/invariants.h"
#include "simulator/recovery_program.h"

namespace claudefs::simulator {

class RecoveryJob {
 public:
  // `has_faults`: something else may make sessions expire.
  RecoveryJob(Cluster& cluster, std::string name, sim::RandomStream random, Complain complain,
              bool has_faults = true);
  ~RecoveryJob() { host_.crash(); }
  RecoveryJob(const RecoveryJob&) = delete;
  RecoveryJob& operator=(const RecoveryJob&) = delete;
  bool is_done() const { return done_; }

 private:
  runtime::Task<void> run();
  runtime::Task<Result<void>> prepare();
  runtime::Task<Result<void>> round();
  runtime::Task<Result<void>> run_program(RecoveryProgram* program);
  runtime::Task<Result<void>> append_to_log(MountUser user);
  runtime::Task<Result<void>> fill_table(MountUser user);
  runtime::Task<Result<void>> verify();
  void cut_off();
  client::ClusterMount::Settings settings(client::NameSync names);
  MountUser own() { return {*own_, uid_}; }
  MountUser other() { return {*other_, uid_}; }
  u64 sessions_lost() const { return own_->sessions_lost() + other_->sessions_lost(); }
  bool one_in(u64 count) { return random_.between(1, count) == 1; }

  Cluster& cluster_;
  std::string name_;
  sim::RandomStream random_;
  Complain complain_;
  ExtraMachine host_;  // of all programs
  u32 uid_ = 0;        // no other job has it
  std::optional<RecoveringMount> own_, other_;
  std::deque<RecoveryProgram> programs_;
  InodeId log_{}, table_{};  // both mounts append lines to the first, and write rows of the second
  std::multiset<std::string> lines_;
  std::string rows_;
  std::optional<u64> lost_before_table_;  // sessions, if this round writes to the table
  runtime::Instant healed_{};
  u64 serial_ = 0;
  bool has_outages_;  // from some round on
  bool done_ = false;
};

}  // namespace claudefs::simulator
