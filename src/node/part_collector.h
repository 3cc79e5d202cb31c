// Collects the shards' parts of one backup for its coordinator, through changes of their leaders.
// docs/architecture/metadata-copies.md
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "node/shard_copier.h"

namespace claudefs::node {

class PartCollector {
 public:
  // Takes a backup number that no writer has used. Empty: the level allows no second writer.
  using NextNumber = std::function<runtime::Task<Result<u64>>()>;
  // `orders` has one entry for each shard. The service outlives it.
  PartCollector(meta::ShardService& service, std::vector<BeginShardCopy> orders, NextNumber next_number);

  runtime::Task<Result<void>> begin();  // unless an earlier coordinator has done it
  runtime::Task<Result<std::vector<ShardCopyReply>>> collect();
  void note(const ReportShardCopies& report);

 private:
  struct Part {
    ShardCopyReply reply;
    runtime::Instant heard{};  // of a writer
  };
  runtime::Task<Result<void>> ask(ShardId shard);
  runtime::Task<Result<void>> send_orders(std::vector<ShardId> shards, u64 name);

  meta::ShardService& service_;
  const std::vector<BeginShardCopy> orders_;
  const NextNumber next_number_;
  std::vector<Part> parts_;
};

}  // namespace claudefs::node
