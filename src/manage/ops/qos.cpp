// Quality of service: caps, minimums, weights and latency targets. docs/qos.md
#include <fmt/format.h>

#include "manage/core/admin_access.h"
#include "manage/core/qos_admin.h"
#include "manage/core/tenant_admin.h"
#include "manage/operation.h"

namespace claudefs::manage {
namespace {

Reply list_qos(Context* context, Call call) {
  qos::GetStatus::Reply status = co_await context->router.call(ShardId{0}, qos::GetStatus());
  if (!call.user.tenant.empty()) {
    const TenantAdmin admin{context->router};
    std::map<VolumeId, VolumeOwner> owners = co_await admin.owners();
    std::erase_if(status.rules, [&](const qos::RuleStatus& each) {
      if (each.rule.scope == meta::QosScope::volume)
        return !call.user.may_see(owners[VolumeId{each.rule.id}].tenant);
      return !call.user.may_see(each.rule.scope == meta::QosScope::tenant ? each.rule.name : "");
    });
  }
  context->show(qos_text(status));
  co_return qos_json(status);
}

// A command has an option for each scope.
Result<void> choose_qos_scope(Console&, Call& call) {
  const auto is_given = [&call](const char* scope) { return call.body.contains(scope); };
  if (std::ranges::count_if(meta::kQosScopeNames, is_given) != 1)
    return fail(Errc::invalid_argument, "give one of --tenant, --volume, --client, --background and --total");
  const char* const scope = *std::ranges::find_if(meta::kQosScopeNames, is_given);
  call.body["scope"] = scope;
  if (call.body[scope].is_string()) call.body["name"] = text_of(call, scope);
  if (std::ranges::any_of(kQosOptions, is_given, &QosOption::field)) return {};
  return fail(Errc::invalid_argument, "give a setting, such as --max-write 100MiB");
}

Result<void> clear_qos_settings(Console& console, Call& call) {
  for (const QosOption& option : kQosOptions) call.body[option.field] = 0;
  return choose_qos_scope(console, call);
}

Reply set_qos(Context* context, Call call) {
  const auto& scopes = meta::kQosScopeNames;
  const auto scope = std::find(scopes.begin(), scopes.end(), text_of(call, "scope"));
  CFS_CHECK(scope != scopes.end());
  meta::SetQos op{static_cast<meta::QosScope>(scope - scopes.begin()), text_of(call, "name"), {}};
  for (const QosOption& option : kQosOptions)
    if (const auto value = call.number(option.field)) op.changes[option.setting] = static_cast<u64>(*value);
  if (call.flag("create_only"))
    for (const qos::RuleStatus& each : (co_await context->router.call(ShardId{0}, qos::GetStatus())).rules)
      if (each.rule.scope == op.scope && each.rule.name == op.name)
        co_return fail(Errc::exists, "there is such a rule already: edit that one");
  co_await context->router.call(ShardId{0}, std::move(op));
  if (context->console == nullptr) co_return Json::object();
  co_return co_await list_qos(context, std::move(call));
}

// A tenant must not lift a cap of the cluster's administrators, nor claim a share of other tenants.
bool may_tenant_change(const meta::QosRule& now, meta::QosSetting setting, u64 value) {
  if (setting == meta::QosSetting::weight) return true;
  if (setting > meta::QosSetting::max_ops) return false;
  return now.get(setting) == 0 || (value != 0 && value <= now.get(setting));
}

Reply set_volume_qos(Context* context, Call call) {
  if (!call.user.tenant.empty()) {
    meta::QosRule now;
    for (const qos::RuleStatus& each : (co_await context->router.call(ShardId{0}, qos::GetStatus())).rules)
      if (each.rule.scope == meta::QosScope::volume && each.rule.name == call.id) now = each.rule;
    for (const QosOption& option : kQosOptions)
      if (const auto value = call.number(option.field);
          value && !may_tenant_change(now, option.setting, static_cast<u64>(*value)))
        co_return fail(Errc::access_denied,
                       fmt::format("'{}': a tenant can only set a volume's weight, and add or lower its caps",
                                   option.field));
  }
  call.body["scope"] = "volume";
  call.body["name"] = call.id;
  co_return co_await set_qos(context, std::move(call));
}

Result<u64> parse_qos_argument(const Argument& argument, std::string_view text) {
  const auto is_it = [&argument](const QosOption& option) { return argument.name() == option.flag; };
  return parse_qos_value(*std::ranges::find_if(kQosOptions, is_it), text);
}

Arguments qos_settings() {
  Arguments all = {arg::number("--max-read", "cap on bytes read per second, such as 100MiB").in("bytes/s"),
                   arg::number("--max-write", "cap on bytes written per second").in("bytes/s"),
                   arg::number("--max-ops", "cap on metadata operations per second").in("1/s"),
                   arg::number("--min-read", "reserved read rate, out of the total").in("bytes/s"),
                   arg::number("--min-write", "reserved write rate").in("bytes/s"),
                   arg::number("--min-ops", "reserved operations per second").in("1/s"),
                   arg::number("--weight", "share of a contended cap, 1 to 10000 (default: 100)"),
                   arg::number("--p99", "a volume's latency target, such as 500us, 20ms or 1s")
                       .named("p99_us")
                       .in("microseconds")};
  for (Argument& argument : all) argument.parse = parse_qos_argument;
  return all;
}

}  // namespace

void add_qos_operations(Table& table) {
  const Access changes{Role::admin, Tenants::refused, Audit::always};
  const Arguments scope = {
      arg::text("--tenant", "all volumes of this tenant together").command_only(),
      arg::text("--volume", "all clients of this volume together").command_only(),
      arg::text("--client", "all mounts and gateways of this enrolled client, or else of this host")
          .command_only(),
      arg::flag("--background", "repair, scrub, compaction and other work of the servers").command_only(),
      arg::flag("--total", "the cluster's capacity, which minimums and weights divide").command_only(),
      arg::text("scope", "what the rule applies to")
          .one_of("total|background|tenant|volume|client")
          .required()
          .request_only(),
      arg::text("name", "of the tenant, volume or client").request_only()};
  table.group("qos", "limit, reserve and share throughput; set latency targets");
  table.add({.command = "qos list",
             .route = {"GET /qos", "listQosRules", "QosStatusPage"},
             .summary = "list QoS rules, with current rates and attainment",
             .access = {Role::viewer, Tenants::filtered, Audit::never},
             .run = list_qos});
  table.add({.command = "qos set",
             .route = {"PATCH /qos", "changeQosRule"},
             .summary = "add or change a QoS rule; 0 removes a setting",
             .access = changes,
             .arguments = scope + qos_settings() + Arguments{arg::create_only()},
             .run = set_qos,
             .prepare = choose_qos_scope});
  table.add({.command = "qos clear",
             .summary = "remove a QoS rule",
             .access = changes,
             .arguments = scope,
             .run = set_qos,
             .prepare = clear_qos_settings});
  table.add({.route = {"PATCH /volumes/{volume}/qos", "changeVolumeQos"},
             .summary = "change a volume's QoS rule; a tenant can set the weight, and add or lower caps",
             .access = {Role::admin, Tenants::own_volume, Audit::always},
             .arguments = qos_settings(),
             .run = set_volume_qos});
}

}  // namespace claudefs::manage
