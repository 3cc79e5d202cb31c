// Who is signed in. Sessions live in memory, and end with the process.
#pragma once

#include <map>
#include <string>

#include "web/users.h"

namespace claudefs::web {

inline constexpr std::chrono::seconds kSessionLifetime = std::chrono::hours(12);
// Sign-ins that wait for the slow hash must not take all connections from users who are signed in.
inline constexpr std::size_t kMaxPendingChecks = 16;

class Sessions {
 public:
  Sessions(runtime::Env& env, Users& users)
      : env_(env), users_(users), pending_checks_(env.executor(), kMaxPendingChecks) {}

  // Checks a password, and limits the attempts by name and source. Errors: access_denied, overloaded.
  runtime::Task<Result<User>> check_password(std::string name, std::string password, std::string source);
  std::string begin(const User& user);  // returns the token
  void end(std::string_view token);
  // Returns the user with the current role. A local user's session ends with the user or the password.
  runtime::Task<std::optional<User>> user_of(std::string token);

 private:
  struct Session {
    User user;
    runtime::Instant expires;
  };
  runtime::Env& env_;
  Users& users_;
  runtime::Semaphore pending_checks_;
  std::map<std::array<std::byte, 32>, Session> sessions_;  // by the token's hash, so timing reveals nothing
  std::map<std::array<std::byte, 32>, unsigned> attempts_;
  runtime::Instant attempts_reset_{};
};

}  // namespace claudefs::web
