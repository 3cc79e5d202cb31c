// The way from the caller's threads to a Session.
#pragma once

#include <mutex>
#include <shared_mutex>

#include "libclaudefs/detail/loop_thread.h"
#include "libclaudefs/detail/session.h"

namespace claudefs::libclaudefs {

// Sets claudefs_last_error(), and returns `-number`.
int report(int number, std::string text);
i64 report(const Outcome& outcome);
i64 value_of(const Outcome& outcome);  // or the negative errno
int invalid(const char* what);

class Client {
 public:
  static Result<std::shared_ptr<Client>> connect(Options options);
  bool is_inherited() const { return loop_->is_inherited(); }
  // Runs `work` on the client's thread. Returns 0, or reports why not.
  int post(std::function<void(Session&)> work);
  // Returns what the C function returns.
  i64 call(OperationClass operation, const std::function<Task<Outcome>(Session&)>& work);
  // The same on a further reactor, if other calls are under way. A single one is faster on the main reactor.
  i64 call_anywhere(OperationClass operation, const std::function<Task<Outcome>(Lane&)>& work);
  // Runs `work` on the calling thread, while the session cannot end. Returns like post().
  int with_session(const std::function<void(Session&)>& work);
  void post_within(std::function<void(Session&)> work);  // for that work
  std::size_t next_turn() { return turn_.fetch_add(1, std::memory_order_relaxed); }
  Result<void> shutdown();

 private:
  Result<void> start(Options options);

  std::unique_ptr<LoopThread> loop_;
  std::unique_ptr<Session> session_;
  std::atomic<std::size_t> turn_ = 0, calls_anywhere_ = 0;
  std::shared_mutex posting_;
  bool accepting_ = true;
  std::once_flag shutdown_once_;
  Result<void> shutdown_result_;
};

}  // namespace claudefs::libclaudefs

struct claudefs_client {
  std::shared_ptr<claudefs::libclaudefs::Client> client;
};

namespace claudefs::libclaudefs {

// Refuses the call if `client` or one of `pointers` is null.
i64 call(claudefs_client* client, std::initializer_list<const void*> pointers, OperationClass operation,
         const std::function<Task<Outcome>(Session&)>& work);
i64 call_on_file(claudefs_client* client, claudefs_fd file, Needs needs, OperationClass operation,
                 const std::function<Task<Outcome>(Session&, OpenFile&)>& work);
i64 call_anywhere(claudefs_client* client, std::initializer_list<const void*> pointers,
                  OperationClass operation, const std::function<Task<Outcome>(Lane&)>& work);
i64 call_on_file_anywhere(claudefs_client* client, claudefs_fd file, Needs needs, OperationClass operation,
                          const std::function<Task<Outcome>(Lane&, OpenFile&)>& work);

}  // namespace claudefs::libclaudefs
