// Each file of this folder adds its rows to the table, in the order of manage/table.cpp.
#pragma once

#include "manage/operation.h"

namespace claudefs::manage {

void add_status_operations(Table& table);
void add_load_operations(Table& table);
void add_lock_operations(Table& table);
void add_event_operations(Table& table);
void add_search_operations(Table& table);
void add_purge_operations(Table& table);
void add_chargeback_operations(Table& table);
void add_cluster_operations(Table& table);
void add_data_path_operations(Table& table);
void add_node_operations(Table& table);
void add_client_operations(Table& table);
void add_key_operations(Table& table);
void add_secret_operations(Table& table);
void add_fsck_operations(Table& table);
void add_scrub_operations(Table& table);
void add_volume_operations(Table& table);
void add_tenant_operations(Table& table);
void add_qos_operations(Table& table);
void add_quota_operations(Table& table);
void add_snapshot_operations(Table& table);
void add_trash_operations(Table& table);
void add_retention_operations(Table& table);
void add_audit_operations(Table& table);
void add_feed_operations(Table& table);
void add_site_operations(Table& table);
void add_conflict_operations(Table& table);
void add_tier_operations(Table& table);
void add_tier_advice_operations(Table& table);
void add_flash_operations(Table& table);
void add_export_operations(Table& table);
void add_s3_operations(Table& table);

// What other nouns and the executable use.
Reply check_snapshot_restore(Context* context, Call call);  // `name`, in a session on the volume
Reply restore_snapshot(Context* context, Call call);        // `name` and `path`, in a session on the volume
Reply create_node_token(Context* context, Call call);       // `minutes`
// Pairs the default volumes, unless the second cluster has a pair already.
Result<void> pair_playgrounds(const std::string& first_file, const std::string& second_file);
// Creates the volume that holds buckets and keys, if it is missing.
Result<void> prepare_s3_catalog(const std::string& cluster_file);

}  // namespace claudefs::manage
