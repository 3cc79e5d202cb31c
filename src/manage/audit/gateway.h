// Connects the management gateway's records to the cluster's audit log.
#pragma once

#include <deque>

#include "manage/audit/log.h"
#include "runtime/scope.h"
#include "web/site.h"

namespace claudefs::manage::audit {

// Sends in the background, because users must be able to sign in during an outage.
class GatewayLog final : public web::SharedAuditLog {
 public:
  GatewayLog(runtime::Env& env, cluster::Router& router)
      : env_(env), log_{router, meta::kAdminLog}, scope_(env.executor()) {}
  void send(web::Json record) override;
  web::Reply recent(http::Fields query) override;
  bool selects(const http::Fields& query, const web::Json& record) const override;

 private:
  runtime::Task<void> drain();

  runtime::Env& env_;
  const Log log_;
  std::deque<web::Json> unsent_;
  runtime::Scope scope_;
};

}  // namespace claudefs::manage::audit
