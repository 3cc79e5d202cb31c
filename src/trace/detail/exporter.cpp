#include "trace/exporter.h"

#include "base/log.h"
#include "trace/format.h"

namespace claudefs::trace {

Result<void> ExportOptions::check() const {
  if (!endpoint.empty() && !endpoint.starts_with("http://") && !endpoint.starts_with("https://"))
    return fail(Errc::invalid_argument, "the OTLP endpoint is a URL, such as http://collector:4318");
  if (one_in == 0)
    return fail(Errc::invalid_argument, "trace-sample is N for one operation in N, so at least 1");
  return {};
}

Exporter::Exporter(runtime::Env& env, std::unique_ptr<runtime::Http> http, ExportOptions options,
                   std::string client)
    : env_(env),
      http_(std::move(http)),
      options_(std::move(options)),
      client_(std::move(client)),
      scope_(env.executor()) {
  scope_.spawn(run());
}

std::shared_ptr<runtime::Trace> Exporter::sample() {
  if (--until_sample_ != 0) return nullptr;
  // A fixed interval would always hit the same step of a program's loop.
  until_sample_ = env_.random().between(1, 2 * u64{options_.one_in} - 1);
  return std::make_shared<runtime::Trace>(env_.executor(), env_.random().next(),
                                          std::bind_front(&Exporter::enqueue, this));
}

void Exporter::enqueue(runtime::TraceRecord trace) {
  const bool fits = queued_ + trace.spans.size() <= kMaxQueuedSpans;
  dropped_ += trace.dropped_spans;
  (fits ? queued_ : dropped_) += trace.spans.size();
  if (fits) queue_.push_back(std::move(trace));
}

runtime::Task<void> Exporter::run() {
  std::string url = options_.endpoint;
  if (!url.ends_with("/v1/traces")) url += url.ends_with('/') ? "v1/traces" : "/v1/traces";
  for (bool worked = true;;) {
    co_await env_.executor().sleep(std::chrono::seconds(1));
    if (queue_.empty()) continue;
    const std::vector<runtime::TraceRecord> batch = std::exchange(queue_, {});
    const u64 spans = std::exchange(queued_, 0);
    runtime::HttpRequest request{"POST", url, {{"content-type", "application/json"}}};
    co_await env_.offload().run(
        [&] { request.body.push_back(Buffer::copy_of(as_bytes(format_otlp(batch, client_)))); });
    const Result<runtime::HttpReply> reply = co_await http_->send(std::move(request));
    const bool works = reply && reply->status / 100 == 2;
    (works ? exported_ : dropped_) += spans;
    if (std::exchange(worked, works) && !works)
      log::warn("trace", "the collector takes no spans",
                {log::kv("error", reply ? "status " + std::to_string(reply->status) : reply.error().text)});
  }
}

}  // namespace claudefs::trace
