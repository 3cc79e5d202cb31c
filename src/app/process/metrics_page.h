// The page of the metrics of a server or a mount: where it is, and who may read it.
// docs/monitoring.md#metrics
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "admin/metrics.h"
#include "base/fields.h"
#include "cluster/spec.h"
#include "net/certificates.h"

namespace claudefs::app {

struct MetricsOptions {
  std::string address;  // HOST:PORT; "": the default; "off": no page
  bool tls = false;
  std::string certificate, key;  // PEM files; empty: the page issues a certificate to itself
  std::string token_file;        // readers must send what it holds; empty: anybody may read
  // A mount's next process gets them: fields are only ever appended.
  static auto fields(auto& self) {
    return field_list(self.address, self.tls, self.certificate, self.key, self.token_file);
  }
  bool is_guarded() const { return tls || !token_file.empty(); }
};

// MetricsPage::Parts::issue of a mount or gateway.
Result<net::Credentials> issue_for_page(const cluster::ClusterSpec& spec, const MetricsOptions& options);

class MetricsPage {
 public:
  struct Parts {
    runtime::Env& env;  // outlives the page
    std::function<void(admin::MetricSet&)> collect;
    std::string default_address;
    std::function<Result<net::Credentials>()> issue;
    bool takes_other_port = false;  // of 127.0.0.1, when the address is taken
    admin::MetricsServer::Refresh refresh = {};
  };
  explicit MetricsPage(Parts parts) : parts_(std::move(parts)) {}

  // Opens the page, moves it, or changes who may read it. Reads the files anew. After an error everything is
  // as it was. Errors name the option, file or address.
  runtime::Task<Result<void>> apply(MetricsOptions options);
  std::string address() const { return server_ ? server_->address() : "off"; }
  const std::string& certificate() const { return certificate_; }  // the operator's, as PEM text, or ""
  runtime::Task<void> stop();

 private:
  const Parts parts_;
  std::unique_ptr<admin::MetricsServer> server_;
  std::string certificate_;
  std::string asked_;  // the address that `server_` was opened with
};

}  // namespace claudefs::app
