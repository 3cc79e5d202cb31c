// On shard 0's leader: checks that this cluster still owns the object store, and that its newest backup could
// be restored. docs/architecture/metadata-copies.md
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "node/shard_copier.h"
#include "node/store_claim.h"

namespace claudefs::node {

// To shard 0's leader: reads and authenticates some objects of the newest backup.
struct VerifyBackup {
  static constexpr u16 kKind = 0x01ec;
  struct Reply {
    std::vector<std::string> problems;
    std::optional<CopyObject> next;  // where to continue; nothing: all were read
    static auto fields(auto& self) { return field_list(self.problems, self.next); }
  };
  CopyObject from;
  static auto fields(auto& self) { return field_list(self.from); }
};

CopiesRecord known_copies(const meta::ReadContext& state);

class BackupGuard {
 public:
  explicit BackupGuard(CopierParts parts) : parts_(std::move(parts)), checking_(parts_.env.executor()) {}
  static void add_to(meta::ShardService& service, const std::shared_ptr<BackupGuard>& self);

  // Returns the claim as it was a few seconds ago at most. Errors: see data::ConfirmStoreOwner.
  runtime::Task<Result<std::optional<StoreClaim>>> confirm_owner();
  // Checks the claim, the keys, and a bounded part of the backup, another part each time. Returns the backup;
  // nothing: it is damaged, and the next one must not build on it.
  runtime::Task<Result<std::optional<MetadataCopy>>> verify(CopyStore objects, u64 number);
  // Call it when the list names a new backup.
  void note_backup(const MetadataCopy& copy);

 private:
  runtime::Task<void> lead(ShardId shard);
  CopiesRecord copies() const;
  runtime::Task<Result<Buffer>> answer_owner();
  runtime::Task<Result<Buffer>> answer_verify(Buffer body);
  runtime::Task<Result<void>> verify_claim_and_keys(CopyStore objects, u64 generation);
  runtime::Task<Result<std::optional<MetadataCopy>>> read_description(CopyStore objects, u64 number);
  // Returns where to continue. Without `reads` it only asks whether objects exist.
  runtime::Task<Result<std::optional<CopyObject>>> verify_parts(CopyStore objects, MetadataCopy copy,
                                                                CopyObject from, bool reads);
  void note_damage(CopyObject object);
  void add_alerts(std::vector<cluster::Alert>& alerts) const;

  struct Findings {  // of one term as leader
    std::weak_ptr<objects::ObjectStore> confirmed_in;
    runtime::Instant confirmed_at{};
    Result<std::optional<StoreClaim>> claim;
    std::string not_owner;  // why; empty: it is
    std::string lacks;      // the name of the claim or the keys
    bool saw_keys = false;
    std::optional<CopyObject> damaged;
    CopyObject probe_from, read_from;
    runtime::Instant next_read{}, next_heartbeat{};
  };
  const CopierParts parts_;
  runtime::Mutex checking_;  // so that all shards share one look at the claim
  Findings found_;
};

}  // namespace claudefs::node
