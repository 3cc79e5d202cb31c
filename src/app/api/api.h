// The REST API's routes for a cluster. They translate to the functions that the commands use.
// Keep web/openapi.yaml in step: the cluster test `web_api` compares it with the server.
#pragma once

#include <vector>

#include "app/cluster_monitor.h"
#include "web/route.h"

namespace claudefs::app::api {

struct Context {  // outlives the routes
  runtime::Env& env;
  const cluster::ClusterSpec& spec;
  net::Client& rpc;
  cluster::Router& router;
  const ClusterView& view;
};

std::vector<web::Route> cluster_routes(Context* context);  // health, load, nodes, object store
std::vector<web::Route> volume_routes(Context* context);   // volumes, quotas, trash

}  // namespace claudefs::app::api
