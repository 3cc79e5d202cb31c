// The names that the kernel may keep under each lease, and their invalidation:
// docs/architecture/kernel.md#dentries. A place is a directory, or a fragment of a split one.
#pragma once

#include <map>
#include <string>

#include "access/fuse/kernel/given_names.h"
#include "access/fuse/kernel/notifier.h"
#include "base/id_map.h"
#include "client/external_cache.h"
#include "client/loans.h"
#include "runtime/scope.h"

namespace claudefs::access::fuse {

inline constexpr runtime::Duration kMaxNameTimeout = std::chrono::seconds(1);
// Linux starts a timeout when it gets the reply, and rounds it up to clock ticks of up to 10 ms.
inline constexpr runtime::Duration kJiffyRounding = std::chrono::milliseconds(20);

class CachedNames {
 public:
  CachedNames(runtime::Env& env, client::CacheAccess& client, client::Lending& lending, Notifier& notifier)
      : env_(env), client_(client), lending_(lending), notifier_(notifier), scope_(env.executor()) {}

  // Returns the entry's timeout. `inode` 0 says that there is no such name.
  runtime::Duration give(InodeId parent, const std::string& name, InodeId inode);
  void note(InodeId place, InodeId parent, const std::string& name, runtime::Duration timeout);
  bool is_contended(InodeId place) const;  // then only its subdirectories get a timeout, a short one
  bool any_cached(InodeId place) const;
  void inherit();  // the kernel may have any name from a previous process
  runtime::Task<void> wait_for_inherited();

  void on_rename(const client::RenameRequest& rename);
  runtime::Task<void> revoke(InodeId place, client::Recalled recalled);
  // Gives no more names of this fragment's directory, and waits until the kernel has none.
  runtime::Task<void> let_expire(InodeId fragment, InodeId directory);
  InodeId directory_of(InodeId place) const;
  void on_lease_end(InodeId place);
  void on_session_end();

 private:
  struct Given {
    InodeId directory{};
    std::map<std::string, runtime::Instant> names;
    runtime::Instant names_until{};     // for names beyond kMaxListedNames, which are not in `names`
    runtime::Instant unlisted_until{};  // for those of them that are not in `more_names_` either
    runtime::Instant next_tidy{};       // of `names`, if they are that many
    runtime::Instant absent_until{};    // for negative dentries
  };
  struct Contention {
    runtime::Instant since{};  // no name is cached before it
    runtime::Instant until{};
    runtime::Instant last_given{};  // a name with a timeout
  };
  runtime::Duration max_timeout(InodeId place, InodeId inode);
  runtime::Instant cached_until(InodeId parent, const std::string& name) const;
  void note_move(InodeId parent, const std::string& name, runtime::Instant until);
  void note_contention(InodeId place);
  runtime::Task<void> invalidate_all(RevokedNamesPtr names);
  runtime::Task<void> invalidate_one(RevokedNamesPtr names, std::string name);

  runtime::Env& env_;
  client::CacheAccess& client_;
  client::Lending& lending_;
  Notifier& notifier_;
  IdMap<InodeId, Given> given_;              // by place
  std::map<InodeId, Contention> contended_;  // places that others change too
  GivenNames more_names_;
  runtime::Instant inherited_until_{};
  runtime::Scope scope_;
};

}  // namespace claudefs::access::fuse
