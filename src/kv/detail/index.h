// The metadata side of the KV cache: sends each name to the directory fragment that has it, in batches.
#pragma once

#include <map>
#include <set>

#include "base/lru.h"
#include "cluster/shard_call.h"
#include "meta/cache.h"
#include "runtime/scope.h"

namespace claudefs::kv {

// Percent-encodes what is not printable ASCII, '/', '%' and a leading '.'. Stored: never change.
Result<std::string> file_name_of(std::string_view key);

class Index {
 public:
  template <class T>
  using Task = runtime::Task<T>;
  using Found = meta::FindFiles::File;

  Index(runtime::Env& env, cluster::Router& router, SessionId session, meta::Caller caller, u16 umask)
      : env_(env),
        router_(router),
        session_(session),
        caller_(std::move(caller)),
        umask_(umask),
        touching_(env.executor()) {}

  InodeId parent_of(InodeId directory, const std::string& name);
  // Returns true if a request that failed so should be sent again, to the parents that are known now.
  Task<bool> reroute(InodeId directory, Errc error);

  Task<Result<std::vector<Found>>> find(InodeId parent, std::vector<std::string> names, bool with_extents);
  // Completes a result of find() whose inode is in another shard.
  Task<Result<Found>> resolve(Found found, bool with_extents);
  // Send a file again whose result is `moved`.
  Task<Result<std::vector<Errc>>> put(InodeId parent, std::vector<meta::PutFiles::File> files,
                                      meta::Hlc valid_until);
  Task<Result<meta::UnlinkReply>> unlink(InodeId parent, std::string name);
  void touch(const Found& found);  // marks the file as used, in the background
  Task<void> flush() { return touching_.join(); }

 private:
  template <class Op>
  Task<Result<typename Op::Reply>> command(ShardId shard, Op op);
  Task<void> send_touches(ShardId shard);

  runtime::Env& env_;
  cluster::Router& router_;
  const SessionId session_;
  const meta::Caller caller_;
  const u16 umask_;
  u64 last_sequence_ = 0;
  std::set<u64> unanswered_;
  Lru<InodeId, meta::FragmentMap> fragments_{1024};
  std::map<ShardId, std::map<InodeId, meta::Time>> touched_;
  runtime::Scope touching_;
};

}  // namespace claudefs::kv
