// ONC RPC version 2 (RFC 5531) over TCP: what a program gets, and what it answers.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "access/nfs/xdr.h"
#include "meta/exports.h"
#include "runtime/env.h"
#include "runtime/task.h"

namespace claudefs::access::nfs {

// Who calls: as the client's machine says, or by Kerberos. `known` is false for nobody, as with AUTH_NONE.
struct Credentials {
  bool known = false;
  u32 uid = 0;
  u32 gid = 0;
  std::vector<u32> groups;
  meta::Security by = meta::Security::sys;
};

// How a client calls itself by AUTH_SYS. It wants to be called with that.
struct SystemCredentials {
  u32 stamp = 0;
  std::string machine;
  u32 uid = 0;
  u32 gid = 0;
  std::vector<u32> groups;
  static auto fields(auto& self) {
    return field_list(self.stamp, self.machine, self.uid, self.gid, self.groups);
  }
};
struct OutgoingCall {  // one that we make ourselves
  u32 program = 0, version = 0, procedure = 0;
  SystemCredentials who;
  std::vector<Buffer> arguments;
};
// A connection that a client has made, and over which it can be called, too.
class ClientCalls {
 public:
  virtual ~ClientCalls() = default;
  // Returns the result. Keep this object until then. Errors: unavailable (the connection has ended),
  // timed_out, unsupported (the client refuses).
  virtual runtime::Task<Result<Buffer>> call(OutgoingCall what, runtime::Duration within) = 0;
  virtual bool has_ended() const = 0;
};

struct Call {
  u32 id = 0;
  u32 program = 0;
  u32 version = 0;
  u32 procedure = 0;
  Credentials who;
  std::string peer;  // the client's address, without the port
  Buffer arguments;
  std::weak_ptr<ClientCalls> connection;  // nothing: it has ended, or is none
  std::string at;                         // our own address at which it came; empty: not known
  bool reserved_port = false;             // the source port is below 1024
};

// How a call ended for RPC. What the program itself says is in the body.
enum class Accepted : u32 {
  success = 0,
  no_program = 1,
  no_version = 2,
  no_procedure = 3,
  bad_arguments = 4,
  too_weak = 0x10000,  // not accepted at all: the client must say better who it is
};
struct Answer {
  Accepted accepted = Accepted::success;
  std::vector<Buffer> body;
  u32 lowest = 0, highest = 0;  // the versions that there are, for no_version
};

class Program {
 public:
  virtual ~Program() = default;
  virtual u32 number() const = 0;
  virtual u32 version() const = 0;
  virtual runtime::Task<Answer> answer(Call call) = 0;
};

// Runs on the further reactor that has the call's connection, and is copied to each. If it returns no task,
// the main reactor's programs get the call.
using FurtherProgram = std::function<std::optional<runtime::Task<Answer>>(runtime::Env&, Call)>;

}  // namespace claudefs::access::nfs
