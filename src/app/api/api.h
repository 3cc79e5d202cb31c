// The REST API's routes for a cluster. They translate to the functions that the commands use.
// Keep web/openapi.yaml in step: the cluster test `web_api` compares it with the server.
#pragma once

#include <vector>

#include "admin/clients.h"
#include "app/server/cluster_monitor.h"
#include "web/route.h"

namespace claudefs::app::api {

struct Context {  // outlives the routes
  runtime::Env& env;
  const cluster::ClusterSpec& spec;
  net::Client& rpc;
  cluster::Router& router;
  const ClusterView& view;
  runtime::Scope& jobs;  // work that outlasts its request; it must end once `rpc` is stopped
};

std::vector<web::Route> all_routes(Context* context);

std::vector<web::Route> cluster_routes(Context* context);      // health, load, nodes
std::vector<web::Route> maintenance_routes(Context* context);  // scrub, fsck, upgrade, TLS
std::vector<web::Route> volume_routes(Context* context);       // volumes, trash
std::vector<web::Route> quota_routes(Context* context);        // quotas, space
std::vector<web::Route> client_routes(Context* context);       // sessions, enrolled clients, join tokens
std::vector<web::Route> export_routes(Context* context);       // NFS exports, floating addresses
std::vector<web::Route> s3_routes(Context* context);           // buckets, access keys
std::vector<web::Route> search_routes(Context* context);       // the index
std::vector<web::Route> feed_routes(Context* context);         // changes, consumers
std::vector<web::Route> tier_routes(Context* context);         // the object store
std::vector<web::Route> snapshot_routes(Context* context);     // snapshots, clones
std::vector<web::Route> retention_routes(Context* context);    // periods, legal holds
std::vector<web::Route> site_routes(Context* context);         // pairs, conflicts
std::vector<web::Route> key_routes(Context* context);          // encryption at rest
std::vector<web::Route> tenant_routes(Context* context);       // tenants, QoS

// If a tenant's users may call the route, opens it to them and confines them to their volumes.
void open_to_tenants(Context* context, web::Route& route);
runtime::Task<Result<u32>> find_tenant_id(Context* context, std::string name);

runtime::Task<Result<admin::Cluster>> with_fresh_map(Context* context);

// Runs `work` in a session that is bound to `volume`, or to none if that is empty. A session lasts for one
// request, so that an idle gateway holds no leases.
using SessionWork = std::function<web::Reply(VolumeAdmin, web::Call)>;
web::Reply in_session(Context* context, std::string volume, SessionWork work, web::Call call);
// The same for the volume in the route's path.
web::Reply in_volume(Context* context, SessionWork work, web::Call call);

}  // namespace claudefs::app::api
