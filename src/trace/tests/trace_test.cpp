// Goal: a span's parent is that of its coroutine, however coroutines interleave, and traces stay bounded.
#include <gtest/gtest.h>

#include "runtime/reactor.h"
#include "trace/exporter.h"

namespace claudefs::trace {
namespace {

using runtime::Span;
using runtime::Task;

struct Tracing : ::testing::Test {
  std::shared_ptr<runtime::Trace> begin() {
    return std::make_shared<runtime::Trace>(executor, 1,
                                            [this](auto trace) { done.push_back(std::move(trace)); });
  }
  Task<void> child(std::string name) {
    co_await executor.yield();
    const Span span(name);
    co_await executor.yield();
  }
  Task<void> operation(std::string name, bool traced, runtime::Scope* background) {
    const Span root(name, traced ? begin() : nullptr);
    runtime::Scope scope(executor);
    scope.spawn(child(name));
    co_await child(name);
    co_await scope.join();
    background->spawn(child("after the end"));
  }
  Task<void> interleave() {
    runtime::Scope scope(executor);
    for (int i = 0; i < 6; ++i) {
      scope.spawn(operation(std::to_string(i), i % 2 == 0, &scope));
      EXPECT_FALSE(runtime::is_traced());
    }
    co_await scope.join();
  }

  std::unique_ptr<runtime::Reactor> reactor = runtime::Reactor::create().value();
  runtime::Executor& executor = reactor->env().executor();
  std::vector<runtime::TraceRecord> done;
};

TEST_F(Tracing, ContextTravelsWithTheCoroutine) {
  reactor->run(interleave());
  ASSERT_EQ(done.size(), 3u);
  for (const runtime::TraceRecord& trace : done) {
    ASSERT_EQ(trace.spans.size(), 3u);
    for (const runtime::SpanRecord& span : trace.spans) {
      EXPECT_EQ(span.name, trace.spans[0].name);
      EXPECT_EQ(span.parent, 0u);
    }
  }
}

TEST_F(Tracing, APeerCannotBreakOrFloodTheTree) {
  const runtime::SpanRecord bad{.parent = 9999, .start_ns = INT64_MAX, .duration_ns = INT64_MAX};
  Span("rpc", begin()).adopt({.spans = std::vector(1000, bad)}, NodeId{2});
  ASSERT_EQ(done.at(0).spans.size(), runtime::kMaxSpansPerTrace);
  EXPECT_EQ(done[0].dropped_spans, 1001 - runtime::kMaxSpansPerTrace);
  EXPECT_EQ(done[0].spans.back().parent, 0u);
  EXPECT_LE(done[0].spans.back().duration_ns, done[0].spans[0].duration_ns);
}

TEST_F(Tracing, SamplesItsShareAndCountsWhatDoesNotFit) {
  Exporter exporter(reactor->env(), nullptr, {"http://unused", 10}, "client");
  u64 sampled = 0;
  for (int i = 0; i < 100'000; ++i)
    if (Span("operation", exporter.sample())) ++sampled;
  EXPECT_NEAR(static_cast<double>(sampled), 10'000, 1000);
  EXPECT_EQ(exporter.dropped_spans(), sampled - kMaxQueuedSpans);
}

}  // namespace
}  // namespace claudefs::trace
