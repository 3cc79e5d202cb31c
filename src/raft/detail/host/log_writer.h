// The group commit of a node. Each reactor encodes, encrypts and checksums its own records. The main reactor
// writes all that have gathered in one round, and collects old files between rounds.
#pragma once

#include "raft/detail/host/raft_log.h"
#include "runtime/owner.h"
#include "runtime/scope.h"
#include "runtime/thread_lock.h"

namespace claudefs::raft {

class LogWriter {
 public:
  LogWriter(runtime::Env& env, std::unique_ptr<RaftLog> log, runtime::Duration retry_after);

  // For a task of any reactor, which must end before stop(). While the disk is full, it waits.
  runtime::Task<Result<void>> write(runtime::Executor* caller, std::vector<GroupRecord> records);
  // For any reactor.
  Result<LogBatch> decode(const Buffer& record) const { return log_->decode(record); }

  // The rest is for the main reactor.
  RaftLog& log() const {
    owner_.check();
    return *log_;
  }
  void collect_soon();
  void stop_retrying() { retries_ = false; }
  runtime::Task<void> stop();

 private:
  using Done = std::shared_ptr<runtime::Promised<Result<void>>>;
  struct Waiter {
    runtime::Executor* caller;
    Done done;
  };
  struct Round {
    std::vector<EncodedBatch> batches;
    std::vector<Waiter> waiters;
  };
  runtime::Task<void> run();
  Round take_round();
  runtime::Task<Result<void>> append(std::vector<EncodedBatch> batches);

  runtime::Executor& executor_;
  const runtime::Owner owner_;
  const std::unique_ptr<RaftLog> log_;
  const runtime::Duration retry_after_;
  runtime::ThreadLock lock_;  // for the next two
  Round next_;
  bool is_idle_ = false;  // so the next write must wake it
  bool collect_wanted_ = false;
  bool retries_ = true;
  bool stopping_ = false;
  const std::shared_ptr<runtime::Condition> work_;  // a wake-up may arrive after the end
  runtime::Scope scope_;
};

}  // namespace claudefs::raft
