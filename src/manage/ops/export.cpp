// NFS exports, and the gateways' floating addresses. docs/nfs.md
#include <map>
#include <set>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "access/nfs/exports.h"
#include "manage/core/cluster_access.h"
#include "manage/core/export_admin.h"
#include "manage/operation.h"
#include "manage/reports/text.h"
#include "meta/addresses.h"
#include "meta/exports.h"
#include "meta/volumes.h"

namespace claudefs::manage {
namespace {

Reply note_missing_exports(std::vector<meta::Export> exports, std::set<std::string>* missing,
                           Context* context, Call) {
  co_await find_missing_exports(*context->files, std::move(exports), missing);
  co_return Json();
}

// The paths of exports whose directory or volume is known to be gone.
runtime::Task<std::set<std::string>> missing_exports(Context* context, std::vector<meta::Export> exports) {
  std::map<std::string, std::vector<meta::Export>> by_volume;
  for (const meta::Export& one : exports) by_volume[one.volume].push_back(one);
  std::set<std::string> missing;
  for (const auto& [volume, own] : by_volume) {
    const Result<Json> done =
        co_await in_session(context, volume, std::bind_front(note_missing_exports, own, &missing), Call());
    if (!done && done.error().code == Errc::not_found)
      for (const meta::Export& one : own) missing.insert(access::nfs::path_of(one));
  }
  co_return missing;
}

Reply list_exports(Context* context, Call) {
  const meta::Exports exports = co_await context->router.call(ShardId{0}, meta::ListExports());
  std::set<std::string> missing;  // costs a session for each volume, and pages poll
  if (context->console != nullptr) missing = co_await missing_exports(context, exports.all);
  Json items = Json::array();
  for (std::size_t i = 0; i < exports.all.size(); ++i) {
    Json& item = items.emplace_back(export_json(exports, i));
    const std::string path = access::nfs::path_of(exports.all[i]);
    item["path"] = path;
    if (context->console != nullptr) item["missing"] = missing.contains(path);
  }
  co_return items;
}

std::string exports_table(const Json& exports, const Call&) {
  if (exports.empty()) return "Nothing is exported. `claudefs export add VOLUME --to NETWORK` does that.\n";
  const auto joined = [](const std::vector<std::string>& words) {
    return fmt::format("{}", fmt::join(words, ", "));
  };
  std::vector<std::vector<std::string>> rows = {
      {"EXPORT", "TO", "ACCESS", "NOBODY", "SECURITY", "PORTS", "STATE"}};
  for (const Json& each : exports) {
    std::vector<std::string> networks = each["to"];
    for (const Json& network : each["read_only_to"]) networks.push_back(network.get<std::string>() + " (ro)");
    rows.push_back({each["path"], joined(networks), each["read_only"] ? "read" : "read, write",
                    each["squash"], joined(each["security"]), each["client_ports"],
                    each["missing"] ? "missing" : "ok"});
  }
  return format_table(rows);
}

Result<meta::SetExport> export_operation_of(const Call& call) {
  ExportRequest request{.place = text_of(call, "path"),
                        .networks = call.texts("to"),
                        .squash = text_of(call, "squash"),
                        .client_ports = text_of(call, "client_ports"),
                        .read_only = call.flag("read_only")};
  request.security = call.text("sec").value_or(request.security);
  if (const auto names = call.texts("security"); !names.empty())
    request.security = fmt::format("{}", fmt::join(names, ","));
  request.options.read_only_networks = call.texts("read_only_to");
  request.options.anonymous_uid = call.body["anon_uid"];
  request.options.anonymous_gid = call.body["anon_gid"];
  return parse_export(request);
}

Reply check_and_store_export(Context* context, Call call) {
  const meta::SetExport set = co_await export_operation_of(call);
  if (!set.to.directory.empty()) co_await check_export_directory(*context->files, set.to.directory);
  if (call.flag("create_only"))
    for (const meta::Export& one : (co_await context->router.call(ShardId{0}, meta::ListExports())).all)
      if (one.volume == set.to.volume && one.directory == set.to.directory)
        co_return fail(Errc::exists,
                       fmt::format("{} is exported already: edit that export", access::nfs::path_of(one)));
  co_await context->router.call(ShardId{0}, set);
  const std::string security = text_of(call, "sec"), best = security.substr(0, security.find_first_of(",:"));
  context->show(fmt::format("mount -t nfs {}HOST:{} /mnt        # HOST: any NFS gateway\n",
                            security == "sys" ? "" : "-o sec=" + best + " ", access::nfs::path_of(set.to)));
  co_return Json::object();
}

Reply put_export(Context* context, Call call) {
  const meta::SetExport set = co_await export_operation_of(call);
  if (set.to.volume.empty())
    co_return fail(Errc::invalid_argument, "the path must be /VOLUME or /VOLUME/DIRECTORY");
  co_return co_await in_session(context, set.to.volume, check_and_store_export, std::move(call));
}

Reply delete_export(Context* context, Call call) {
  co_await context->router.call(ShardId{0}, export_removal(text_of(call, "path")));
  co_return Json::object();
}

Reply get_addresses(Context* context, Call) {
  const meta::ListAddresses::Reply known = co_await context->router.call(ShardId{0}, meta::ListAddresses());
  Json items = Json::array();
  for (const meta::AddressHolder& one : known.all)
    items.push_back({{"address", one.address}, {"node", one.host}, {"since", one.since}});
  co_return items;
}

}  // namespace

void add_export_operations(Table& table) {
  const Access reads{Role::viewer, Tenants::refused, Audit::never},
      changes{Role::admin, Tenants::refused, Audit::always};
  const Argument place = arg::text("place", "VOLUME or VOLUME/DIRECTORY").named("path").required();
  table.group("export", "what other machines may mount by NFS");
  table.add(
      {.command = "export add",
       .route = {"PUT /exports", "putExport"},
       .summary = "export a volume or a directory, or replace that export",
       .access = changes,
       .arguments =
           {place, arg::texts("--to", "who may mount it: 10.0.0.0/8, 2001:db8::/32 or an address").required(),
            arg::flag("--ro", "they may only read").named("read_only").restricts(),
            arg::texts("--ro-to", "further networks, which may only read").named("read_only_to"),
            arg::text(
                "--client-ports",
                "reserved: --sec sys only from ports below 1024, the default of new clusters; any: for NAT")
                .one_of("reserved|any"),
            arg::number("--anon-uid", "the uid of squashed users").within(0, UINT32_MAX).by_default("65534"),
            arg::number("--anon-gid", "the gid of squashed users").within(0, UINT32_MAX).by_default("65534"),
            arg::text("--squash", "which of their users become the anonymous one")
                .one_of("root|all|none")
                .by_default("root")
                .restricts(),
            arg::text("--sec", "security flavors: sys, krb5, krb5i or krb5p, or several, the best first")
                .by_default("sys")
                .command_only(),
            arg::texts("security", "flavors: sys, krb5, krb5i or krb5p, the best first")
                .described_as("sys|krb5|krb5i|krb5p")
                .request_only()
                .restricts(),
            arg::create_only().restricts()},
       .run = put_export,
       .accepts = ClusterFile::any});
  table.add({.command = "export list",
             .route = {"GET /exports", "listExports", "ExportPage"},
             .summary = "list NFS exports",
             .access = reads,
             .run = list_exports,
             .text = exports_table,
             .accepts = ClusterFile::any});
  table.add({.command = "export remove",
             .route = {"DELETE /exports", "deleteExport"},
             .summary = "remove an export; its clients get errors within seconds",
             .access = changes,
             .arguments = {place},
             .run = delete_export,
             .accepts = ClusterFile::any});
  table.add({.route = {"GET /addresses", "listAddresses", "AddressPage"},
             .summary = "floating addresses, and the nodes that hold them",
             .access = reads,
             .run = get_addresses});
}

}  // namespace claudefs::manage
