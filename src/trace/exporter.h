// Samples operations, and posts their traces to an OTLP/HTTP collector. Nothing ever waits for the collector:
// what it does not take is dropped and counted.
#pragma once

#include "base/fields.h"
#include "runtime/http.h"
#include "runtime/scope.h"
#include "runtime/trace.h"

namespace claudefs::trace {

inline constexpr std::size_t kMaxQueuedSpans = 4096;

struct ExportOptions {
  std::string endpoint;  // empty: off
  u32 one_in = 1000;
  Result<void> check() const;
  static auto fields(auto& self) { return field_list(self.endpoint, self.one_in); }
};

class Exporter {
 public:
  Exporter(runtime::Env& env, std::unique_ptr<runtime::Http> http, ExportOptions options, std::string client);

  // Returns nullptr for an operation outside the sample. The exporter must outlive the trace.
  std::shared_ptr<runtime::Trace> sample();
  u64 exported_spans() const { return exported_; }
  u64 dropped_spans() const { return dropped_; }

 private:
  void enqueue(runtime::TraceRecord trace);
  runtime::Task<void> run();

  runtime::Env& env_;
  const std::unique_ptr<runtime::Http> http_;
  const ExportOptions options_;
  const std::string client_;
  std::vector<runtime::TraceRecord> queue_;
  u64 until_sample_ = 1, queued_ = 0, exported_ = 0, dropped_ = 0;
  runtime::Scope scope_;
};

}  // namespace claudefs::trace
