#include "app/api/api.h"
#include "app/manage/retention_admin.h"
#include "client/retention.h"
#include "client/snapshots.h"

namespace claudefs::app::api {
namespace {

Result<meta::RetentionChange> retention_change_of(const web::Call& call) {
  const PeriodText period{call.text("for").value_or(""), call.text("until").value_or(""),
                          call.text("mode").value_or("")};
  meta::RetentionChange change;
  const bool has_other = call.body.contains("legal_hold") || call.flag("clear");
  if (!has_other || !(period.period + period.until + period.mode).empty()) {
    TRY_ASSIGN(change, parse_period_change(period));
  }
  if (call.body.contains("legal_hold")) change.legal_hold = call.flag("legal_hold");
  change.clear = call.flag("clear");
  change.bypass_governance = call.flag("bypass_governance");
  return change;
}

web::Reply protect_path_or_snapshot(VolumeAdmin admin, std::string path, std::string snapshot,
                                    std::optional<meta::RetentionChange> change) {
  if (path.empty() == snapshot.empty())
    co_return fail(Errc::invalid_argument, "give either path or snapshot");
  if (path.empty())
    co_return co_await protect_snapshot(admin.router, admin.files.volume().name, snapshot, change);
  path = co_await client::normalize_volume_path(path);
  const client::Inode file = co_await admin.files.resolve(path);
  if (change) change->path = "/" + path;
  if (change) co_await client::set_retention(admin.files, file.id, *change);
  co_return protection_json(co_await client::get_retention(admin.files, file.id));
}

web::Reply get_protection(VolumeAdmin admin, web::Call call) {
  return protect_path_or_snapshot(admin, call.query["path"], call.query["snapshot"], std::nullopt);
}

web::Reply post_protection(VolumeAdmin admin, web::Call call) {
  const meta::RetentionChange change = co_await retention_change_of(call);
  co_return co_await protect_path_or_snapshot(admin, call.text("path").value_or(""),
                                              call.text("snapshot").value_or(""), change);
}

web::Reply list_retention(Context* context, web::Call call) {
  co_return web::page_of(call, co_await retention_status_json(context->router));
}

}  // namespace

std::vector<web::Route> retention_routes(Context* context) {
  using web::Field;
  const auto bound = [context](SessionWork work) { return std::bind_front(in_volume, context, work); };
  return {
      {"GET", "/retention", web::Role::viewer, std::bind_front(list_retention, context)},
      {"GET", "/volumes/{}/retention", web::Role::admin, bound(get_protection)},
      {"POST",
       "/volumes/{}/retention",
       web::Role::admin,
       bound(post_protection),
       {{"path"},
        {"snapshot"},
        {"for"},
        {"until"},
        {"mode"},
        {"clear", Field::flag},
        {"legal_hold", Field::flag},
        {"bypass_governance", Field::flag}}},
  };
}

}  // namespace claudefs::app::api
