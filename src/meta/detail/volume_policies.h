// What ops/volume_policies.cpp shares with the files that own single policies. All of it runs in shard 0.
#pragma once

#include "meta/cache.h"
#include "meta/feed.h"
#include "meta/open_audit.h"
#include "meta/service/namespace_service.h"
#include "meta/volume_policies.h"

namespace claudefs::meta {

Result<Volume> apply_set_volume(ApplyContext& context, const SetVolume& op);
Result<Nothing> apply_set_cache_policy(ApplyContext& context, const SetCachePolicy& op);
Result<Nothing> apply_set_open_audit(ApplyContext& context, const SetOpenAudit& op);
Result<Nothing> apply_set_redundancy(ApplyContext& context, const SetRedundancy& op);
Result<Nothing> apply_set_tier_policy(ApplyContext& context, const SetTierPolicy& op);
Result<void> apply_page_cache_policy(ApplyContext& context, VolumeId id, PageCachePolicy policy);
void store_page_cache(ApplyContext& context, VolumeId volume, PageCachePolicy policy);  // tells no client
namespace history {
Result<Nothing> apply_set_schedule(ApplyContext& context, const SetSchedule& op);
}
namespace feed {
Result<Nothing> apply_set_feed(ApplyContext& context, const SetFeed& op);
bool has_consumer(const ReadContext& state, VolumeId volume, const std::string& name);
// Adds or removes a consumer. A new one reads from now on, and switches the feed on if it is off.
Result<void> set_consumer(ApplyContext& context, VolumeId volume, const std::string& name, bool on);
}  // namespace feed
namespace retention {
Result<void> check_policy(const SetRetentionPolicy& op);
}

// From kPolicySetLevel on, a clone is audited and throttled like its source.
Result<void> inherit_audit(ApplyContext& context, VolumeId source, VolumeId clone);
Result<void> inherit_qos_limits(ApplyContext& context, VolumeId source, const std::string& clone);

// Performs `work`, which may create the volume, and sets the policies in one transaction.
runtime::Task<Result<Buffer>> run_with_policies(NamespaceService& leader, cluster::RequestId id,
                                                Coordinator::Work work, SetVolumePolicies op);

// Exports store only their volume's name, so they must be gone before another volume takes it. From
// kPolicySetLevel on, they are deleted with the volume.
void remove_exports_of(ApplyContext& context, const std::string& volume);
// For those that an earlier deletion has left. Does nothing if an active volume has the name.
runtime::Task<Result<void>> remove_orphaned_exports(NamespaceService& leader, ShardId shard,
                                                    std::string volume);

}  // namespace claudefs::meta
