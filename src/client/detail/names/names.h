// Finds the shard that has a name, also where a directory is split, and remembers where names led.
#pragma once

#include <list>
#include <string>

#include "base/lru.h"
#include "client/detail/names/fragments.h"
#include "client/detail/replay/companion_names.h"
#include "client/detail/session/session.h"

namespace claudefs::client {

class Names {
 public:
  Names(Common common, ClusterSession& session, LeaseCache& leases, Fragments& fragments)
      : common_(common), session_(session), leases_(leases), fragments_(fragments) {}

  template <class Reply>
  struct Placed {
    InodeId place{};  // the directory, or the fragment of it that has the name
    u64 started = 0;  // to learn from the answer
    Result<Reply> reply;
  };
  // Sends a query about a name. `parent` is the field of `op` that holds the directory.
  template <class Op>
  Task<Result<Placed<typename Op::Reply>>> ask(Op op, InodeId Op::* parent, std::string name);
  // Sends a change of a name, like ask().
  template <class Op>
  Task<Result<Placed<typename Op::Reply>>> change(Op op, InodeId Op::* parent, std::string name,
                                                  CallId call = {});

  // For operations that these two cannot send: aim() says where to ask for a name. If the answer is an error
  // and look_again() returns true, nothing has happened and the name is somewhere else: call aim() again.
  struct Asked {
    InodeId directory{};
    InodeId place{};  // the directory itself, or one of its fragments
    u64 cookie = 0;   // of the name
  };
  Asked aim(InodeId directory, const std::string& name) const;
  Task<Result<bool>> look_again(Error error, int attempt, Asked one, Asked other);
  Task<Result<bool>> look_again(Error error, int attempt, Asked one) {
    return look_again(std::move(error), attempt, one, Asked());
  }
  Task<Result<meta::ReadFragments::Reply>> ask_fragments(InodeId directory);
  const Fragments& fragments() const { return fragments_; }

  void remember(InodeId parent, const std::string& name, InodeId inode);
  void forget(InodeId parent, const std::string& name);
  // The inode that the name leads to. The answer may be out of date. 0: there is no such name.
  Task<InodeId> last_known(InodeId parent, std::string name);
  using Link = NameInDirectory;
  void note_link(InodeId inode, Link link) { links_[inode.value % links_.size()] = {inode, std::move(link)}; }
  std::optional<Link> last_link_of(InodeId inode) const;  // for a replay; it may be out of date

 private:
  Common common_;
  ClusterSession& session_;
  LeaseCache& leases_;
  Fragments& fragments_;
  Lru<std::pair<InodeId, std::string>, InodeId> known_{8192};
  std::vector<std::pair<InodeId, Link>> links_{8191};  // direct-mapped by inode
};

// A change by this client of a directory and, where it is split, of all its fragments.
class [[nodiscard]] OwnChanges {
 public:
  OwnChanges(LeaseCache& leases, const Fragments& fragments, InodeId directory) {
    changes_.emplace_back(leases, directory);
    for (const meta::Fragment& fragment : fragments.of(directory))
      changes_.emplace_back(leases, fragment.inode);
  }

 private:
  std::list<LeaseCache::OwnChange> changes_;
};

template <class Op>
Task<Result<Names::Placed<typename Op::Reply>>> Names::ask(Op op, InodeId Op::* parent, std::string name) {
  const InodeId directory = op.*parent;
  for (int attempt = 1;; ++attempt) {
    const Asked asked = aim(directory, name);
    op.*parent = asked.place;
    Placed<typename Op::Reply> out;
    out.place = asked.place;
    out.started = leases_.now();
    out.reply = co_await session_.ask(asked.place.shard(), op).result();
    if (out.reply) co_return out;
    const bool again = co_await look_again(out.reply.error(), attempt, asked);
    if (!again) co_return out;
  }
}

template <class Op>
Task<Result<Names::Placed<typename Op::Reply>>> Names::change(Op op, InodeId Op::* parent, std::string name,
                                                              CallId call) {
  const InodeId directory = op.*parent;
  for (int attempt = 1;; ++attempt) {
    const Asked asked = aim(directory, name);
    op.*parent = asked.place;
    Placed<typename Op::Reply> out;
    out.place = asked.place;
    {
      const LeaseCache::OwnChange change(leases_, asked.place, LeaseCache::Of::names);
      out.started = leases_.now();
      leases_.now_unknown(asked.place, name);
      out.reply = co_await session_.command(asked.place.shard(), op, call).result();
    }
    if (out.reply) co_return out;
    const bool again = co_await look_again(out.reply.error(), attempt, asked);
    if (!again) co_return fail(std::move(out.reply.error()));
  }
}

}  // namespace claudefs::client
