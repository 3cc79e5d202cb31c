#include "app/api/api.h"

#include "access/s3/catalog.h"
#include "client/cluster_mount.h"

namespace claudefs::app::api {

std::vector<web::Route> all_routes(Context* context) {
  std::vector<web::Route> all;
  for (const auto routes_of : {cluster_routes, maintenance_routes, volume_routes, quota_routes, client_routes,
                               export_routes, s3_routes, search_routes, feed_routes, tier_routes,
                               snapshot_routes, retention_routes, site_routes, key_routes, tenant_routes})
    for (web::Route& route : routes_of(context)) all.push_back(std::move(route));
  for (web::Route& route : all) open_to_tenants(context, route);
  return all;
}

runtime::Task<Result<admin::Cluster>> with_fresh_map(Context* context) {
  co_await context->router.refresh();
  co_return admin::Cluster{context->env, context->rpc, context->router};
}

web::Reply in_session(Context* context, std::string volume, SessionWork work, web::Call call) {
  client::ClusterMount::Settings settings;
  settings.identity = identity_of(context->spec, NodeId{});
  settings.seeds = addresses_of(context->spec);
  for (const cluster::NodeView& node : context->router.map().nodes) settings.seeds.push_back(node.address);
  settings.connect_within = settings.patience = settings.routing.give_up_after = std::chrono::seconds(10);
  settings.files.client_name = "claudefs web";
  if (volume == access::s3::kCatalogVolume) settings.files.names = client::NameSync::sync;
  settings.files.volume = std::move(volume);
  client::ClusterMount mount(context->env, std::move(settings));
  const Result<void> started = co_await mount.start().result();
  Result<web::Json> result;
  if (started) {
    const VolumeAdmin admin{context->env, mount.router(), mount.files()};
    result = co_await work(admin, std::move(call)).result();
  }
  const Result<void> stopped = co_await mount.stop().result();
  co_await started;
  if (result) co_await stopped;
  co_return result;
}

web::Reply in_volume(Context* context, SessionWork work, web::Call call) {
  std::string volume = call.id;
  return in_session(context, std::move(volume), work, std::move(call));
}

}  // namespace claudefs::app::api
