// Goal: the metrics page works again after a time in which no connection could be accepted, and only those
// who have the token see it.
#include <gtest/gtest.h>

#include "admin/metrics.h"
#include "base/log.h"
#include "runtime/periodic.h"
#include "sim/run.h"

namespace claudefs::admin {
namespace {

using namespace std::chrono_literals;

runtime::Task<Result<std::string>> get(runtime::Env* env, std::string path, std::string fields = "") {
  const std::unique_ptr<runtime::Stream> stream = co_await env->network().connect("server:9000");
  std::vector<Buffer> request;
  request.push_back(Buffer::copy_of("GET " + path + " HTTP/1.1\r\nConnection: close\r\n" + fields + "\r\n"));
  co_await stream->write(std::move(request));
  std::string answer;
  Buffer piece = Buffer::allocate(4096);
  for (;;) {
    const std::size_t got = co_await stream->read(piece.mutable_span());
    if (got == 0) co_return answer;
    answer.append(as_text(piece.span().first(got)));
  }
}

TEST(ProcessMetrics, CountFailuresByBackgroundTask) {
  log::set_sink([](log::Level, std::string_view) {});
  runtime::report_outcome("working", Result<void>());
  runtime::report_outcome("failing", Result<void>(fail(Errc::io_error)));
  MetricSet set;
  add_process_metrics(set, "server", 0, 0);
  EXPECT_TRUE(set.to_text().contains("claudefs_task_failures_total{task=\"working\"} 0\n"));
  EXPECT_TRUE(set.to_text().contains("claudefs_task_failures_total{task=\"failing\"} 1\n"));
}

TEST(MetricSet, WritesTheTextFormat) {
  MetricSet set;
  set.add(MetricKind::gauge, "claudefs_b_bytes", "With \"quotes\".", 1.5);
  set.add(MetricKind::counter, "claudefs_a_total", "Two of them.", 9007199254740991.0,
          {{"shard", "1"}, {"device", "a\\b\"c\nd"}});
  set.add(MetricKind::counter, "claudefs_a_total", "Two of them.", 0, {{"shard", "2"}});
  EXPECT_EQ(set.to_text(),
            "# HELP claudefs_a_total Two of them.\n"
            "# TYPE claudefs_a_total counter\n"
            "claudefs_a_total{device=\"a\\\\b\\\"c\\nd\",shard=\"1\"} 9007199254740991\n"
            "claudefs_a_total{shard=\"2\"} 0\n"
            "# HELP claudefs_b_bytes With \"quotes\".\n"
            "# TYPE claudefs_b_bytes gauge\n"
            "claudefs_b_bytes 1.5\n");
}

TEST(MetricsServer, OutlivesAShortageOfDescriptors) {
  log::set_sink([](log::Level, std::string_view) {});
  sim::World world(1);
  sim::Node& machine = world.add_node("server");
  sim::Node& monitor = world.add_node("monitor");
  auto server = MetricsServer::start(machine, "server:9000", [](MetricSet& set) {
    set.add(MetricKind::gauge, "claudefs_test", "A figure.", 7);
  });
  ASSERT_TRUE(server.has_value()) << server.error().to_string();
  world.faults().accept_error = 1'000'000;
  runtime::Scope scope(monitor.executor());
  std::optional<Result<std::string>> answer;
  const auto ask = [](runtime::Env* env, std::optional<Result<std::string>>* into) -> runtime::Task<void> {
    *into = co_await get(env, "/metrics").result();
  };
  scope.spawn(ask(&monitor, &answer));
  world.run_for(1s);
  EXPECT_FALSE(answer.has_value());
  world.faults().accept_error = 0;
  ASSERT_TRUE(world.run_until([&] { return answer.has_value(); }, 1s));
  ASSERT_TRUE(answer->has_value()) << answer->error().to_string();
  EXPECT_TRUE((*answer)->contains("claudefs_test 7")) << **answer;
  EXPECT_TRUE(sim::run(world, machine, (*server)->stop()));
}

TEST(MetricsServer, ShowsItsFiguresToThoseWhoHaveTheToken) {
  sim::World world(1);
  sim::Node& machine = world.add_node("server");
  sim::Node& monitor = world.add_node("monitor");
  const auto collect = [](MetricSet& set) { set.add(MetricKind::gauge, "claudefs_test", "A figure.", 7); };
  auto server = MetricsServer::start(machine, "server:9000", collect, {nullptr, "secret"}).value();
  const auto status_of = [&](const std::string& path, const std::string& fields) {
    const std::optional<Result<std::string>> answer = sim::run(world, monitor, get(&monitor, path, fields));
    return answer && *answer ? (*answer)->substr(9, 3) : "nothing";
  };
  EXPECT_EQ(status_of("/metrics", ""), "401");
  EXPECT_EQ(status_of("/metrics", "Authorization: Bearer secre\r\n"), "401");
  EXPECT_EQ(status_of("/metrics", "Authorization: Bearer secret1\r\n"), "401");
  EXPECT_EQ(status_of("/metrics", "Authorization: Basic secret\r\n"), "401");
  EXPECT_EQ(status_of("/metrics", "Authorization: Bearer secret\r\n"), "200");
  EXPECT_EQ(status_of("/healthz", ""), "200");
  server->set_access({});
  EXPECT_EQ(status_of("/metrics", ""), "200");
  EXPECT_TRUE(sim::run(world, machine, server->stop()));
}

}  // namespace
}  // namespace claudefs::admin
