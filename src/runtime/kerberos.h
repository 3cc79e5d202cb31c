// Kerberos for servers, and the users whom the system knows by their names. All calls block, on files or on a
// directory service: make them by env.offload() or compute(). They may run on several threads at once.
#pragma once

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/buffer.h"
#include "base/ids.h"
#include "base/result.h"

namespace claudefs::runtime {

// The keys that a client shares with us. One call at a time.
class KerberosSession {
 public:
  virtual ~KerberosSession() = default;
  virtual Result<Buffer> sign(ByteSpan message) = 0;
  virtual bool is_signed(ByteSpan message, ByteSpan signature) = 0;
  virtual Result<Buffer> seal(ByteSpan plain) = 0;
  virtual Result<Buffer> open(ByteSpan sealed) = 0;
};

struct KerberosAnswer {
  u32 major = 0, minor = 0;  // the outcome, as GSS-API numbers it (RFC 2744)
  Buffer token;              // for the client, also if it is refused
  std::string error;         // for people
  // Nothing: the client is refused.
  std::unique_ptr<KerberosSession> session;
  std::string principal;
  std::string user;  // the local name; empty: nobody here
  std::chrono::seconds lifetime{};
};

struct SystemUser {
  u32 uid = 0;
  u32 gid = 0;
  std::vector<u32> groups;
};

class Kerberos {
 public:
  virtual ~Kerberos() = default;
  // Errors: not_configured, if no client can be accepted: the library or the keys are not there.
  virtual Result<void> check() const = 0;
  virtual KerberosAnswer accept(ByteSpan token) const = 0;
  // Nothing: there is no such user. Errors: unavailable.
  virtual Result<std::optional<SystemUser>> find_user(const std::string& name) const = 0;
  virtual Result<std::optional<u32>> find_group(const std::string& name) const = 0;  // the same
};

// `keytab` is the file with the keys of our services; empty: the system's.
std::unique_ptr<Kerberos> system_kerberos(std::string keytab);

}  // namespace claudefs::runtime
