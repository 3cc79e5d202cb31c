// Copies all metadata to the object store again and again, each time as they were at one moment. Shard 0's
// leader says when; the leader of each shard copies its own (shard_copier.h).
// docs/architecture/metadata-copies.md
#pragma once

#include <memory>
#include <optional>

#include "node/kept_copies.h"
#include "node/part_collector.h"
#include "node/shard_copier.h"

namespace claudefs::node {

// To shard 0's leader: which copies are there?
struct AskCopiesReply {
  CopiesRecord copies;
  u64 keep = 0;       // seconds
  std::string error;  // why the last try failed; empty: it did not, or there was none
  // A nested struct cannot grow, so this lists the record's fields that commands need.
  static auto fields(auto& self) {
    return field_list(self.copies.begun, self.copies.kept, self.copies.going, self.keep, self.error,
                      self.copies.lacks);
  }
};
struct AskCopies {
  static constexpr u16 kKind = 0x01e2;
  using Reply = AskCopiesReply;
  static auto fields(auto&) { return field_list(); }
};

struct CopyPace {
  // 0: never. With the time until its content is there, a copy is a minute old at most.
  runtime::Duration every = std::chrono::seconds(40);
  runtime::Duration keep = std::chrono::hours(24);  // unless the operator has said how long
};

class BackupGuard;

class MetadataCopier {
 public:
  MetadataCopier(CopierParts parts, CopyPace pace);
  // Registers its part with the service, which it must outlive.
  static void add_to(meta::ShardService& service, const std::shared_ptr<MetadataCopier>& self);
  // Of the newest copy, as far as this node knows; 0: it does not lead shard 0, or there is none.
  meta::Hlc newest() const;
  // Of the newest complete backup; without one, for how long one is awaited. Nothing: this node does not lead
  // shard 0, or there is no store.
  std::optional<runtime::Duration> backup_age() const;

 private:
  runtime::Task<void> lead(ShardId shard);
  runtime::Task<Result<Buffer>> say_copies(ShardId shard);
  void add_alerts(std::vector<cluster::Alert>& alerts) const;
  bool is_due(meta::Hlc last) const;
  runtime::Duration keep(const meta::ReadContext& state) const;
  CopyStore objects_in(objects::ObjectStore& store) const {
    return {parts_.env, store, parts_.cluster, parts_.secret};
  }

  runtime::Task<Result<void>> note(CopiesRecord copies, std::optional<meta::Hlc> begins);
  runtime::Task<Result<CopiesRecord>> with_last(CopyStore objects, CopiesRecord known, u64 first_backup);
  runtime::Task<Result<void>> copy_all(CopiesRecord known);
  runtime::Task<Result<void>> publish(CopyStore objects, std::shared_ptr<objects::ObjectStore> store,
                                      CopiesRecord known, MetadataCopy copy);
  runtime::Task<Result<void>> remove_late_uploads(CopyStore objects, u64 first, MetadataCopy copy);
  runtime::Task<Result<void>> drop(CopyStore objects, CopiesRecord known);
  runtime::Task<Result<MetadataCopy>> base(CopyStore objects, CopiesRecord known);
  runtime::Task<Result<void>> note_draft(CopiesRecord* known, MetadataCopy copy);
  runtime::Task<Result<u64>> renumber(CopiesRecord* known, MetadataCopy* copy);
  runtime::Task<Result<void>> gather(CopyStore objects, CopiesRecord* known, MetadataCopy* copy);
  runtime::Task<Result<Buffer>> take_report(ShardId shard, Buffer body);
  bool resumes_backups() const;
  std::optional<MetadataCopy> draft_to_continue(const CopiesRecord& known) const;

  const CopierParts parts_;
  const CopyPace pace_;
  const std::shared_ptr<BackupGuard> guard_;
  std::weak_ptr<objects::ObjectStore> place_;  // of the last copy that this leader has made
  std::weak_ptr<PartCollector> collector_;
  u64 failed_cut_ = 0;  // this leader does not continue that draft
  std::string error_;
  std::optional<runtime::Instant> failing_since_;
  runtime::Instant store_since_{};  // since when this leader has a store
  runtime::Duration gathering_{};   // how long that took the last time
};

}  // namespace claudefs::node
