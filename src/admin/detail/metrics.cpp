#include "admin/metrics.h"

#include <utility>

#include <fmt/format.h>

#include "admin/histogram.h"
#include "runtime/kernel_tls.h"
#include "runtime/periodic.h"
#include "runtime/zero_copy.h"

namespace claudefs::admin {
namespace {
std::string escaped(std::string_view label) {
  std::string out;
  for (const char each : label) {
    if (each == '\\' || each == '"' || each == '\n') out += '\\';
    out += each == '\n' ? 'n' : each;
  }
  return out;
}
}  // namespace

void MetricSet::add(MetricKind kind, const std::string& name, const std::string& help, double value,
                    Labels labels) {
  Family& family = families_.try_emplace(name, Family{kind, help, {}}).first->second;
  family.samples.push_back({std::move(labels), value});
}

void MetricSet::histogram(const std::string& name, const std::string& help, const Histogram& latencies,
                          const Labels& labels) {
  Family& family = families_.try_emplace(name, Family{MetricKind::histogram, help, {}}).first->second;
  double count = 0;
  for (std::size_t i = 0; i < Histogram::kBuckets; ++i) {
    count += static_cast<double>(latencies.buckets[i]);
    Labels bucket = labels;
    bucket["le"] =
        i < kLatencyBounds.size() ? fmt::format("{}", static_cast<double>(kLatencyBounds[i]) / 1e6) : "+Inf";
    family.samples.push_back({std::move(bucket), count, "_bucket"});
  }
  family.samples.push_back({labels, static_cast<double>(latencies.sum_ns) / 1e9, "_sum"});
  family.samples.push_back({labels, count, "_count"});
}

std::string MetricSet::to_text() const {
  constexpr std::string_view kKindNames[] = {"gauge", "counter", "histogram"};
  std::string out;
  for (const auto& [name, family] : families_) {
    fmt::format_to(std::back_inserter(out), "# HELP {0} {1}\n# TYPE {0} {2}\n", name, family.help,
                   kKindNames[std::to_underlying(family.kind)]);
    for (const Sample& sample : family.samples) {
      out += name;
      out += sample.suffix;
      char before = '{';
      for (const auto& [key, value] : sample.labels) {
        fmt::format_to(std::back_inserter(out), "{}{}=\"{}\"", std::exchange(before, ','), key,
                       escaped(value));
      }
      fmt::format_to(std::back_inserter(out), "{} {:.16g}\n", sample.labels.empty() ? "" : "}", sample.value);
    }
  }
  return out;
}

void add_process_metrics(MetricSet& set, const std::string& role, u64 resident_bytes, double cpu_seconds) {
  set.add(MetricKind::gauge, "claudefs_build_info", "Version and role of this process; always 1.", 1,
          {{"version", CLAUDEFS_VERSION}, {"role", role}});
  set.add(MetricKind::gauge, "process_resident_memory_bytes", "Resident memory.",
          static_cast<double>(resident_bytes));
  set.add(MetricKind::counter, "process_cpu_seconds_total", "User and system CPU time spent.", cpu_seconds);
  const runtime::KernelTlsStatus tls = runtime::kernel_tls_status();
  set.add(MetricKind::counter, "claudefs_kernel_tls_connections_total", "Connections handed to kernel TLS.",
          static_cast<double>(tls.connections));
  set.add(MetricKind::counter, "claudefs_kernel_tls_fallbacks_total", "Connections that kernel TLS refused.",
          static_cast<double>(tls.fallbacks));
  const runtime::ZeroCopyStats zero_copy = runtime::zero_copy_stats();
  set.add(MetricKind::counter, "claudefs_zero_copy_bytes_total", "Bytes passed to TCP without a copy.",
          static_cast<double>(zero_copy.bytes));
  set.add(MetricKind::counter, "claudefs_zero_copy_fallbacks_total",
          "Connections that stopped using zero-copy send.", static_cast<double>(zero_copy.fallbacks));
  for (const auto& [task, failures] : runtime::task_failures())
    set.add(MetricKind::counter, "claudefs_task_failures_total", "Failed steps of background tasks.",
            static_cast<double>(failures), {{"task", task}});
}

}  // namespace claudefs::admin
