// What the leader of a shard does for copies of all metadata: it takes its rows as they are at the moment
// that shard 0's leader has chosen, and writes those that changed. docs/architecture/metadata-copies.md
#pragma once

#include <functional>
#include <map>
#include <optional>

#include "data/backup.h"
#include "data/node_service.h"
#include "meta/shard_service.h"
#include "node/metadata_copy.h"
#include "runtime/scope.h"
#include "runtime/shared_semaphore.h"
#include "runtime/sync.h"

namespace claudefs::node {

class PartWriter;

// To a shard's leader: begin to copy it as it is at that moment, which must be in the future.
struct BeginShardCopy {
  static constexpr u16 kKind = 0x01dc;
  using Reply = meta::Nothing;
  u64 copy = 0;
  meta::Hlc at{};
  u64 since = 0;     // the last copy that is whole; 0: there is none
  ShardCopy before;  // what that one has of the shard
  u64 name = 0;      // not 0: its writer is gone. Write the replica's own cut, under this backup number
  static auto fields(auto& self) {
    return field_list(self.copy, self.at, self.since, self.before, self.name);
  }
};
struct ShardCopyReply {
  bool done = false;
  ShardCopy copy;
  meta::ShardLinks links;
  std::vector<Buffer> pieces;  // of a part that is too small for an object
  bool has_no_writer = false;  // not at this leader; an earlier one may still be writing
  static auto fields(auto& self) {
    return field_list(self.done, self.copy, self.links, self.pieces, self.has_no_writer);
  }
};
struct AskShardCopy {  // to the same: how far is it? Errors: why it failed
  static constexpr u16 kKind = 0x01dd;
  using Reply = ShardCopyReply;
  u64 copy = 0;
  static auto fields(auto& self) { return field_list(self.copy); }
};
// To shard 0's leader, from level 5: from a node that has spare cuts, or parts of shards that it no longer
// leads.
struct ReportShardCopies {
  static constexpr u16 kKind = 0x0477;
  struct Reply {
    u64 collecting = 0;  // the backup whose parts are still needed; 0: none
    static auto fields(auto& self) { return field_list(self.collecting); }
  };
  u64 copy = 0;
  std::map<ShardId, Buffer> parts;  // each a ShardCopyReply
  static auto fields(auto& self) { return field_list(self.copy, self.parts); }
};
inline constexpr runtime::Duration kReportPartsEvery = std::chrono::seconds(2);
struct CopiedContentReply {
  bool stored = false;
  u64 last_object = 0;
  meta::Hlc stamp{};  // of the shard's last command
  std::vector<data::BackupGap> gaps;
  static auto fields(auto& self) { return field_list(self.stored, self.last_object, self.stamp, self.gaps); }
};
struct AskCopiedContent {  // to the same: is all content in the store that its rows named then?
  static constexpr u16 kKind = 0x01e1;
  using Reply = CopiedContentReply;
  meta::Hlc at{};
  static auto fields(auto& self) { return field_list(self.at); }
};

struct CopierParts {
  runtime::Env& env;
  meta::ShardService& service;
  data::ObjectStoreNow store;
  net::ClusterId cluster{};
  std::string secret;
  // Asks for content that was written until then to go to the store as soon as it can. May be empty.
  std::function<void(ShardId shard, meta::Hlc until)> store_soon;
};

class ShardCopier {
 public:
  ShardCopier(CopierParts parts, const runtime::NamedSemaphores& of_node);
  // Registers its part with the service, which it must outlive.
  static void add_to(meta::ShardService& service, const std::shared_ptr<ShardCopier>& self);
  void stop() { scope_.reset(); }

 private:
  struct Job;
  using JobPtr = std::shared_ptr<Job>;
  runtime::Task<Result<Buffer>> begin(ShardId shard, Buffer body);
  runtime::Task<Result<Buffer>> answer(ShardId shard, Buffer body);
  runtime::Task<Result<Buffer>> say_content(ShardId shard, Buffer body);
  runtime::Task<Result<void>> resume(ShardId shard, BeginShardCopy order);
  bool has_job(ShardId shard, u64 copy) const;
  bool resumes_backups(ShardId shard) const;
  void start(ShardId shard, const JobPtr& job);
  runtime::Task<void> report_parts();
  runtime::Task<void> report_until_stopped();
  runtime::Task<void> copy(ShardId shard, JobPtr job);
  Result<void> check_wanted(ShardId shard, const JobPtr& job) const;
  runtime::Task<Result<void>> write(ShardId shard, JobPtr job);
  runtime::Task<Result<void>> write_all(ShardId shard, JobPtr job, PartWriter* out);
  runtime::Task<Result<void>> write_changes(ShardId shard, JobPtr job, std::vector<std::string_view> keys,
                                            PartWriter* out);
  // The keys of the increments that this node has written, by backup. With them it merges increments without
  // reading the store.
  using IncrementKeys = std::map<u64, std::shared_ptr<const std::string>>;
  runtime::Task<void> take_for_merge(CopyStore objects, ShardId shard, std::vector<CopyPart>* parts,
                                     meta::KeyTexts* keys);
  void remember_keys(ShardId shard, const ShardCopy& before, u64 copy,
                     const std::vector<std::string_view>& keys);

  const CopierParts parts_;
  runtime::SharedSemaphore permits_;  // for shards that are being written
  std::map<ShardId, JobPtr> jobs_;
  std::map<ShardId, IncrementKeys> increments_;
  runtime::Instant answered_at_{};  // a report, or none was needed
  std::optional<runtime::Scope> scope_;
};

}  // namespace claudefs::node
