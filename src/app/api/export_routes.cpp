#include <fmt/format.h>
#include <fmt/ranges.h>

#include "access/nfs/exports.h"
#include "app/api/api.h"
#include "app/manage/export_admin.h"
#include "meta/addresses.h"

namespace claudefs::app::api {
using web::Call;
using web::Field;
using web::Json;
using web::Reply;
namespace {

Reply get_exports(Context* context, Call call) {
  const meta::Exports exports = co_await context->router.call(ShardId{0}, meta::ListExports());
  Json items = Json::array();
  for (std::size_t i = 0; i < exports.all.size(); ++i)
    items.emplace_back(export_json(exports, i))["path"] = access::nfs::path_of(exports.all[i]);
  co_return web::page_of(call, std::move(items));
}

Result<meta::SetExport> export_operation_of(const Call& call) {
  ExportRequest request{
      .place = *call.text("path"), .networks = call.texts("to"), .read_only = call.flag("read_only")};
  request.squash = call.text("squash").value_or(request.squash);
  if (const auto names = call.texts("security"); !names.empty())
    request.security = fmt::format("{}", fmt::join(names, ","));
  request.client_ports = call.text("client_ports").value_or("");
  meta::ExportOptions& options = request.options;
  options.read_only_networks = call.texts("read_only_to");
  TRY_ASSIGN(const u64 uid, call.number_in("anon_uid", 0, UINT32_MAX, options.anonymous_uid));
  TRY_ASSIGN(const u64 gid, call.number_in("anon_gid", 0, UINT32_MAX, options.anonymous_gid));
  options.anonymous_uid = static_cast<u32>(uid);
  options.anonymous_gid = static_cast<u32>(gid);
  return parse_export(request);
}

Reply check_and_store_export(VolumeAdmin admin, Call call) {
  const meta::SetExport set = co_await export_operation_of(call);
  if (!set.to.directory.empty()) co_await check_export_directory(admin.files, set.to.directory);
  co_await store_export(admin.router, set);
  co_return Json::object();
}

Reply put_export(Context* context, Call call) {
  const meta::SetExport set = co_await export_operation_of(call);
  if (set.to.volume.empty())
    co_return fail(Errc::invalid_argument, "'path' must be /VOLUME or /VOLUME/DIRECTORY");
  co_return co_await in_session(context, set.to.volume, check_and_store_export, std::move(call));
}

Reply delete_export(Context* context, Call call) {
  co_await context->router.call(ShardId{0}, export_removal(call.query["path"]));
  co_return Json::object();
}

Reply get_addresses(Context* context, Call call) {
  const meta::ListAddresses::Reply known = co_await context->router.call(ShardId{0}, meta::ListAddresses());
  Json items = Json::array();
  for (const meta::AddressHolder& one : known.all)
    items.push_back({{"address", one.address}, {"node", one.host}, {"since", one.since}});
  co_return web::page_of(call, std::move(items));
}

}  // namespace

std::vector<web::Route> export_routes(Context* context) {
  using std::bind_front;
  using web::Role;
  const std::vector<Field> fields = {{"path", Field::text, true},
                                     {"to", Field::texts, true},
                                     {"read_only_to", Field::texts},
                                     {"read_only", Field::flag},
                                     {"security", Field::texts},
                                     {"squash"},
                                     {"client_ports"},
                                     {"anon_uid", Field::number},
                                     {"anon_gid", Field::number}};
  return {
      {"GET", "/exports", Role::viewer, bind_front(get_exports, context)},
      {"PUT", "/exports", Role::admin, bind_front(put_export, context), fields},
      {"DELETE", "/exports", Role::admin, bind_front(delete_export, context)},
      {"GET", "/addresses", Role::viewer, bind_front(get_addresses, context)},
  };
}

}  // namespace claudefs::app::api
