// Calls a client by one of its sessions: what the server wants back from it. One call at a time, because they
// are short and seldom.
#pragma once

#include "access/nfs/rpc.h"
#include "access/nfs/v4/types.h"
#include "runtime/env.h"
#include "runtime/sync.h"

namespace claudefs::access::nfs::v4 {

enum class CallbackOp : u32 { recall = 4, recall_layout = 5, sequence = 11, notify_lock = 13 };

class BackChannel {
 public:
  BackChannel(runtime::Env& env, const SessionId& session) : session_(session), turn_(env.executor()) {}
  // As the client wants to be called, in the minor version in which it calls. Without `who`: not at all.
  void set_caller(u32 program, std::optional<SystemCredentials> who, u32 minor);
  void bind(std::weak_ptr<ClientCalls> over) { over_ = std::move(over); }
  bool is_up() const;
  // The client is to bind a connection again.
  bool is_missed() const { return who_.has_value() && !is_up(); }

  // Errors: unavailable, timed_out, unsupported; cancelled, if `needless` is set before its turn comes.
  runtime::Task<Result<Status>> ask(CallbackOp op, XdrWriter arguments,
                                    const runtime::Event* needless = nullptr);

 private:
  runtime::Task<Result<Status>> send(std::shared_ptr<ClientCalls> over, CallbackOp op, Buffer arguments);

  const SessionId session_;
  u32 program_ = 0;
  u32 minor_ = 1;
  std::optional<SystemCredentials> who_;
  std::weak_ptr<ClientCalls> over_;
  runtime::Mutex turn_;
  u32 sequence_ = 1;     // of the next request
  bool unsure_ = false;  // whether the client has done one with that number
};

}  // namespace claudefs::access::nfs::v4
