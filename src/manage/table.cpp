#include "manage/describe.h"
#include "manage/ops/nouns.h"

namespace claudefs::manage {
namespace {

Reply list_operations(Context*, Call call) { co_return describe_operations(&call.user); }

Table make_operation_table() {
  Table table;
  add_status_operations(table);
  add_load_operations(table);
  add_lock_operations(table);
  add_event_operations(table);
  add_search_operations(table);
  add_purge_operations(table);
  add_chargeback_operations(table);
  add_cluster_operations(table);
  add_data_path_operations(table);
  add_node_operations(table);
  add_client_operations(table);
  add_key_operations(table);
  add_secret_operations(table);
  add_fsck_operations(table);
  add_scrub_operations(table);
  add_volume_operations(table);
  add_tenant_operations(table);
  add_qos_operations(table);
  add_quota_operations(table);
  add_snapshot_operations(table);
  add_trash_operations(table);
  add_retention_operations(table);
  add_audit_operations(table);
  add_feed_operations(table);
  add_site_operations(table);
  add_conflict_operations(table);
  add_tier_operations(table);
  add_tier_advice_operations(table);
  add_flash_operations(table);
  add_export_operations(table);
  add_s3_operations(table);
  table.add({.route = {"GET /operations", "listOperations", "Operations"},
             .summary = "all operations and volume policies, with the types of their arguments",
             .access = {Role::viewer, Tenants::filtered, Audit::never},
             .run = list_operations});
  return table;
}

}  // namespace

const Table& operation_table() {
  static const Table table = make_operation_table();
  return table;
}

}  // namespace claudefs::manage
