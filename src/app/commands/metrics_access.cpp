// The options of `server` and `mount` that say who may read their metrics. docs/monitoring.md#metrics
#include "app/cli.h"
#include "app/process/metrics_page.h"

namespace claudefs::app {

void add_metrics_access(CLI::App* command, MetricsOptions& options) {
  command
      ->add_flag("--metrics-tls", options.tls,
                 "serve that page over HTTPS, with a certificate of the cluster or --metrics-certificate")
      ->envname("CLAUDEFS_METRICS_TLS");
  add_option(command, "metrics-certificate", options.certificate,
             "PEM file with the page's own certificate, and the rest of its chain");
  add_option(command, "metrics-key", options.key, "PEM file with the key of that certificate");
  add_option(command, "metrics-token-file", options.token_file,
             "show the page only to those who send the token in this file");
}

}  // namespace claudefs::app
