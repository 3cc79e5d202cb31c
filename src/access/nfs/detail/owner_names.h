// The numbers of users and groups that clients name, such as "ann@example.com", by this machine's directory.
#pragma once

#include <optional>
#include <string>

#include "base/lru.h"
#include "runtime/env.h"
#include "runtime/kerberos.h"
#include "runtime/sync.h"

namespace claudefs::access::nfs::detail {

class OwnerNames {
 public:
  // `directory` outlives it; nullptr: no name is known.
  OwnerNames(runtime::Env& env, const runtime::Kerberos* directory)
      : env_(env), directory_(directory), asking_(env.executor()) {}
  // Nothing: there is nobody of that name. Errors: unavailable.
  runtime::Task<Result<std::optional<u32>>> find(std::string name, bool is_group);

 private:
  static constexpr u64 kKnownMost = 20'000;
  struct Known {
    u32 id;
    runtime::Instant until;
  };

  runtime::Env& env_;
  const runtime::Kerberos* const directory_;
  runtime::Mutex asking_;  // so that a slow directory holds up one thread only
  Lru<std::pair<bool, std::string>, Known> known_{kKnownMost};
};

}  // namespace claudefs::access::nfs::detail
