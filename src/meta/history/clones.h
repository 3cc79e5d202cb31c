// A clone gets its inodes from its snapshot when they are first used, and the rest in the background.
#pragma once

#include <set>

#include "meta/history/rows.h"
#include "meta/shard_service.h"
#include "runtime/sync.h"

namespace claudefs::meta::history {

std::optional<Stub> find_stub(const ReadContext& state, InodeId inode);
// not_permitted while the volume is a clone that lacks some of its inodes.
Result<void> check_flattened(const ReadContext& state, VolumeId volume);

class StubFiller {
 public:
  explicit StubFiller(ShardService& service) : service_(service), page_done_(service.env().executor()) {}
  // The stubs whose entries or extents the request may depend on.
  static std::vector<InodeId> needed_by(const ReadContext& state, const cluster::ShardRequest& request,
                                        const DecodedRequest* decoded);
  // Errors: busy (it has made progress; call again), and those of other shards.
  runtime::Task<Result<void>> fill(std::vector<InodeId> inodes);
  runtime::Task<void> flatten(ShardId shard, Term term);  // a leader task

 private:
  runtime::Task<Result<void>> fill_page(InodeId inode, Stub stub);

  ShardService& service_;
  std::set<InodeId> filling_;
  runtime::Condition page_done_;
};

}  // namespace claudefs::meta::history
