#include "meta/service/client_guard.h"
#include "meta/shard_service.h"

// The files of this folder: register_audit() is in audit.cpp. Those of the last line are in ../history.
// clang-format off
#define CFS_META_FILES(X) \
  X(deleted_content) X(inline_content) X(partial_chunks) X(required_content) \
  X(expiries) X(shared_tokens) \
  X(address_users) X(addresses) X(allowance) X(audit) X(cache) X(cache_files) X(clients) X(commit_write) X(create) X(exports) X(file_locks) X(format) X(fragments) X(gateways) X(get_files) X(level) X(link) X(lookup) X(make_directory) \
  X(nfs_locks) X(nodes) X(outbox) X(preconditions) X(purge) X(quota) X(quota_changes) X(quota_home) X(quota_part) X(soft_quotas) X(read_directory) X(read_extents) \
  X(recovery_directories) X(redundancy) X(remove_directory) X(removed_quotas) X(rename) X(restore) X(sessions) X(set_attributes) X(shared_directory) X(steps) X(tier) X(tier_policy) X(transactions) X(trash) X(unlink) \
  X(qos) X(tenants) X(unused_files) X(usage) X(volumes) X(xattrs) \
  X(changed_rows) X(clones) X(images) X(snapshot_catalog) X(snapshot_cuts) X(snapshot_queries) \
  X(feed_catalog) X(feed_log) X(feed_reads) \
  X(image_writes) X(replica_inodes) X(replica_lifecycle) X(replica_names) X(replica_reads) \
  X(audit_log) X(open_audit) X(page_cache_policy) X(retention_policy) X(retention_requests) X(tenant_space) X(volume_policies)
// clang-format on

namespace claudefs::meta {

#define CFS_DECLARE(file) void register_##file(OperationTable& table);
CFS_META_FILES(CFS_DECLARE)

void register_namespace(OperationTable& table) {
#define CFS_REGISTER(file) register_##file(table);
  CFS_META_FILES(CFS_REGISTER)
  open_to_clients(table);
}

}  // namespace claudefs::meta
