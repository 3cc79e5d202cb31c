// Answers all requests of the management gateway: serves the UI, and puts sign-in, roles, cross-site
// protection and the audit log in front of the API's routes. It knows nothing about the cluster. docs/web.md
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "web/oidc.h"
#include "web/route.h"

namespace claudefs::web {

// The log that the gateway shares with other writers.
class SharedAuditLog {
 public:
  virtual ~SharedAuditLog() = default;
  virtual void send(Json record) = 0;  // does not wait
  // The newest records that the query's `since`, `user` and `outcome` select, oldest first. Fails with
  // invalid_argument for a wrong query.
  virtual Reply recent(http::Fields query) = 0;
  virtual bool selects(const http::Fields& query, const Json& record) const = 0;
};

class Site {
 public:
  // Audit records go to `directory`, and then to `shared`. `env`, `users` and `shared` outlive the site.
  static std::unique_ptr<Site> create(runtime::Env& env, Users& users, const std::string& directory,
                                      std::vector<Route> routes, std::unique_ptr<OidcClient> oidc = nullptr,
                                      SharedAuditLog* shared = nullptr);
  virtual ~Site() = default;
  virtual runtime::Task<http::Response> handle(http::Request request) = 0;

  struct ExpiringToken {
    std::string id, user;
    i64 created = 0, expires = 0;
  };
  virtual runtime::Task<Result<std::vector<ExpiringToken>>>
  expiring_tokens() = 0;  // the API tokens with an end
};

}  // namespace claudefs::web
