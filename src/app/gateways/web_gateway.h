// The management gateway: serves the web UI, the REST API and the cluster's metrics. docs/web.md
#pragma once

#include <string>

#include "app/process/metrics_page.h"
#include "cluster/spec.h"
#include "runtime/reactor.h"
#include "web/oidc.h"

namespace claudefs::app {

inline constexpr const char* kInitialPasswordFile = "/initial-password";  // in the state directory

struct WebOptions {
  cluster::ClusterSpec spec;
  std::string listen = "0.0.0.0:7443";
  std::string state = "/var/lib/claudefs-web";
  std::string certificate, key;  // PEM files; empty: a self-signed certificate in `state`
  MetricsOptions metrics{.address = "127.0.0.1:9823"};
  web::OidcOptions oidc;
  std::string oidc_secret_file, oidc_ca_file;
};

// Runs until SIGTERM or SIGINT.
runtime::Task<Result<void>> serve_web(runtime::Reactor& reactor, WebOptions options);
// Gives the user admin the role admin and a random password, which it returns. A gateway may be running.
runtime::Task<Result<std::string>> reset_web_admin(runtime::Env& env, std::string state);

}  // namespace claudefs::app
