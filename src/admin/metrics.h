// Metrics for Prometheus: collected on request and served as text over HTTP at /metrics.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "net/tls_server.h"
#include "runtime/env.h"

namespace claudefs::admin {

enum class MetricKind : u8 { gauge, counter, histogram };
struct Histogram;

// The metrics of one scrape. Names begin with claudefs_ and end with the unit (_bytes, _seconds, _total).
class MetricSet {
 public:
  using Labels = std::map<std::string, std::string>;
  void add(MetricKind kind, const std::string& name, const std::string& help, double value,
           Labels labels = {});
  void counter(const std::string& name, const std::string& help, auto value) {
    add(MetricKind::counter, name, help, static_cast<double>(value));
  }
  void gauge(const std::string& name, const std::string& help, auto value) {
    add(MetricKind::gauge, name, help, static_cast<double>(value));
  }
  void histogram(const std::string& name, const std::string& help, const Histogram& latencies,
                 const Labels& labels);
  // Returns the text exposition format, version 0.0.4.
  std::string to_text() const;

 private:
  struct Sample {
    Labels labels;
    double value;
    std::string_view suffix;  // of the name, for the parts of a histogram
  };
  struct Family {
    MetricKind kind;
    std::string help;
    std::vector<Sample> samples;
  };
  std::map<std::string, Family> families_;
};

// Adds the metrics of every process: build version, resident memory, CPU time.
void add_process_metrics(MetricSet& set, const std::string& role, u64 resident_bytes, double cpu_seconds);

// Who may read a page of metrics, and how.
struct MetricsAccess {
  std::shared_ptr<const net::TlsServer> tls;  // nullptr: the page is plain HTTP
  std::string token;                          // what readers must send; empty: nothing
};

// Answers GET /metrics, and GET /healthz with "ok", for which nobody needs a token. Everything else gets 404.
// Changes nothing and shows no secrets.
class MetricsServer {
 public:
  using Refresh = std::function<runtime::Task<void>()>;  // awaited before each `collect`
  static Result<std::unique_ptr<MetricsServer>> start(runtime::Env& env, std::string address,
                                                      std::function<void(MetricSet&)> collect,
                                                      MetricsAccess access = {}, Refresh refresh = {});
  virtual ~MetricsServer() = default;
  virtual void set_access(MetricsAccess access) = 0;
  virtual std::string address() const = 0;
  virtual runtime::Task<void> stop() = 0;
};

}  // namespace claudefs::admin
