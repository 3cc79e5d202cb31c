// Continues from the records of a dead process: docs/architecture/crash-recovery.md.
#pragma once

#include "client/detail/recovery/records.h"
#include "client/detail/replay/replayer.h"

namespace claudefs::client {

class Recovery {
 public:
  explicit Recovery(State& state, runtime::Executor& executor) : state_(state), resolved_(executor) {}

  // Continues the session, and takes the records. After an error they are untouched.
  Task<Result<void>> begin();
  bool is_under_way() const { return is_under_way_; }
  Task<void> run();  // FileSystem::recover()

  // What a call has done in the dead process. Null: nothing. Asking keeps it until end_call().
  const SavedResult* result_of(CallId call) { return results_.empty() ? nullptr : find_result(call); }
  const SavedResult* effect_of(CallId call, u16 kind) {
    const SavedResult* const result = result_of(call);
    return result != nullptr && result->kind == kind ? result : nullptr;
  }
  // The inode in the reply, with its current attributes unless it is gone.
  Task<Result<Inode>> inode_of(FileSystem* files, const SavedResult* result);
  // The handle that the call has opened in the dead process, whose reply was never sent. 0: none.
  HandleId take_handle(CallId call, InodeId inode);
  HandleId end_call(CallId call);  // returns that handle if nobody has taken it

 private:
  struct InFlight {
    SavedRequest request;
    Record record;
    // Outstanding for as long as the record exists. Otherwise any request would let the shard drop the
    // outcome.
    std::unique_ptr<const RequestSequence::Number> number;
    bool precedes_replay = false;  // its outcome decides what is still pending
    std::optional<Buffer> reply = {};
    bool is_resolved = false;
    void forget() {
      record = {};
      number.reset();
    }
  };
  struct EarlierResult {
    SavedResult result;
    bool is_wanted = false;
  };

  // load.cpp
  void load_handles();
  void load_pending();
  void load_replay();
  void load_requests(std::map<u64, PendingChange>& steps);
  void load_results();
  void load_inherited_leases();
  void distrust_all();

  const SavedResult* find_result(CallId call);
  Task<void> resolve(InFlight* request);
  Task<Result<Replayer::Resolved>> resolve_pending(Pending* pending);
  Task<void> revoke_inherited();
  Task<void> refresh_open_files();
  Task<void> expire_results();

  State& state_;
  bool is_under_way_ = false;
  Replayer::Inherited inherited_;
  std::list<InFlight> in_flight_;
  std::vector<std::shared_ptr<OpenFile>> dropping_pages_;  // the dead process had not finished that
  runtime::Condition resolved_;
  std::map<CallId, EarlierResult> results_;
  std::map<CallId, std::pair<HandleId, InodeId>> handles_;  // by the call that opened them
};

}  // namespace claudefs::client
