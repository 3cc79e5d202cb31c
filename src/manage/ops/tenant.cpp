// Tenants: groups of volumes with one quota and their own key. docs/tenants.md
#include <fmt/format.h>

#include "manage/core/admin_access.h"
#include "manage/core/tenant_admin.h"
#include "manage/operation.h"
#include "manage/reports/text.h"

namespace claudefs::manage {
namespace {

// Names start with a letter or digit and have no separators, so they need no quoting.
std::string tenants_csv(const nlohmann::json& tenants) {
  std::string out = "tenant,volume,bytes,inodes,limit_bytes,limit_inodes\n";
  const auto add = [&out](const std::string& tenant, const std::string& volume, const nlohmann::json& usage) {
    out += tenant + "," + volume;
    for (const char* field : {"bytes", "inodes", "limit_bytes", "limit_inodes"})
      out += "," + usage[field].dump();
    out += "\n";
  };
  for (const nlohmann::json& tenant : tenants) {
    add(tenant["name"], "", tenant);
    for (const nlohmann::json& volume : tenant["volumes"]) add(tenant["name"], volume["name"], volume);
  }
  return out;
}

std::string tenants_table(const nlohmann::json& tenants) {
  std::vector<std::vector<std::string>> rows = {
      {"tenant", "volumes", "used", "limit", "inodes", "inode limit", "snapshots", "snapshot limit"}};
  for (const nlohmann::json& each : tenants)
    rows.push_back(
        {each["name"].get<std::string>(), std::to_string(each["volumes"].size()), format_size(each["bytes"]),
         each["limit_bytes"] == 0 ? "-" : format_size(each["limit_bytes"]), each["inodes"].dump(),
         each["limit_inodes"] == 0 ? "-" : each["limit_inodes"].dump(), format_size(each["snapshot_bytes"]),
         each["limit_snapshot_bytes"] == 0 ? "-" : format_size(each["limit_snapshot_bytes"])});
  return format_table(rows);
}

std::string tenants_text(const Json& tenants, const Call& call) {
  return call.flag("csv") ? tenants_csv(tenants) : tenants_table(tenants);
}

Reply list_tenants(Context* context, Call call) {
  const TenantAdmin admin{context->router};
  Json items = co_await admin.usage();
  std::erase_if(items.get_ref<Json::array_t&>(),
                [&call](const Json& item) { return !call.user.may_see(item["name"]); });
  co_return items;
}

TenantQuota tenant_quota_in(const Call& call) {
  return {call.number("limit_bytes"), call.number("limit_inodes"), call.number("limit_snapshot_bytes")};
}

// Usage needs all shards, so only --json asks for it.
Reply changed_tenant(Context* context, std::string name, Call call) {
  if (call.flag("json"))
    for (const Json& tenant : co_await list_tenants(context, call))
      if (tenant["name"] == name) co_return tenant;
  co_return Json::object();
}

Reply create_tenant(Context* context, Call call) {
  const TenantAdmin admin{context->router};
  const std::string name = text_of(call, "name");
  co_await admin.create(name, tenant_quota_in(call));
  context->show(fmt::format(
      "created tenant '{0}'; `claudefs volume create NAME tenant={0}` gives it a volume\n", name));
  if (call.number("limit_bytes") > 0 && !call.number("limit_snapshot_bytes"))
    context->show(fmt::format(
        "the quota does not count snapshots; `claudefs tenant set {} --snapshot-bytes SIZE` limits them\n",
        name));
  co_return co_await changed_tenant(context, name, call);
}

Result<void> require_tenant_limit(Console&, Call& call) {
  const TenantQuota quota = tenant_quota_in(call);
  if (quota.bytes || quota.inodes || quota.snapshot_bytes) return {};
  return fail(Errc::invalid_argument, "give --bytes, --inodes or --snapshot-bytes");
}

Reply set_tenant(Context* context, Call call) {
  const TenantAdmin admin{context->router};
  co_await admin.set_quota(call.id, tenant_quota_in(call));
  context->show(fmt::format("changed the quota of tenant '{}'\n", call.id));
  co_return co_await changed_tenant(context, call.id, call);
}

Reply delete_tenant(Context* context, Call call) {
  const TenantAdmin admin{context->router};
  co_await admin.erase(call.id);
  context->show(fmt::format("deleted tenant '{}'\n", call.id));
  co_return Json::object();
}

}  // namespace

void add_tenant_operations(Table& table) {
  const Access changes{Role::admin, Tenants::refused, Audit::always};
  const Arguments tenant = {arg::subject("name", "the tenant")};
  const Arguments limits = {
      arg::size("--bytes", "limit for its volumes, without snapshots, such as 10TiB; 0: none")
          .named("limit_bytes"),
      arg::count("--inodes", "limit on files, directories and links; 0: none").named("limit_inodes"),
      arg::size("--snapshot-bytes", "refuse snapshots once they keep so much; 0: no limit")
          .named("limit_snapshot_bytes")};
  table.group("tenant", "group volumes under one quota, key and administrator");
  table.add({.command = "tenant list",
             .route = {"GET /tenants", "listTenants", "TenantPage"},
             .summary = "list tenants and their usage",
             .access = {Role::viewer, Tenants::filtered, Audit::never},
             .arguments =
                 {arg::flag("--csv", "for spreadsheets, with each volume").excludes("--json").command_only()},
             .run = list_tenants,
             .text = tenants_text});
  table.add({.command = "tenant create",
             .route = {"POST /tenants", "createTenant"},
             .summary = "create a tenant",
             .access = changes,
             .arguments = Arguments{arg::text("name", "the tenant").required()} + limits,
             .run = create_tenant});
  table.add({.command = "tenant set",
             .route = {"PATCH /tenants/{tenant}", "changeTenant"},
             .summary = "change a tenant's quota",
             .access = changes,
             .arguments = tenant + limits,
             .run = set_tenant,
             .prepare = require_tenant_limit});
  table.add({.command = "tenant delete",
             .route = {"DELETE /tenants/{tenant}", "deleteTenant"},
             .summary = "delete a tenant that has no volumes",
             .access = changes,
             .arguments = tenant,
             .run = delete_tenant});
}

}  // namespace claudefs::manage
