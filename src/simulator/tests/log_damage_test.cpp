// Goal: the only node of a cluster never serves with acknowledged files missing, unless its administrator has
// accepted that. Method: a simulated node gets files and crashes, and one of its logs is damaged.
#include "node/log_damage.h"

#include <algorithm>

#include <gtest/gtest.h>

#include "base/crc32c.h"
#include "base/log.h"
#include "sim/run.h"
#include "simulator/stage.h"

namespace claudefs::simulator {
namespace log_damage_test {

using namespace std::chrono_literals;

struct OnlyNode : ::testing::Test {
  void SetUp() override {
    log::set_sink([](log::Level, std::string_view) {});
    stage.start_servers();
    Client& writer = *stage.cluster.clients()[0];
    ASSERT_TRUE(stage.start(writer));
    Script script;
    for (const char* path : {"a", "b", "c", "d"}) {
      script.push_back({Step::What::create, path});
      script.push_back({Step::What::write, path, {}, 0, 40_KiB});
      script.push_back({Step::What::sync, path});
      script.push_back({Step::What::close, path});
    }
    ASSERT_TRUE(
        stage.perform(writer, stage.workload.perform_script(&writer, script), 1min, "files are written"));
    stage.workload.crash(writer);
    options = server.node->options();
    stage.cluster.crash_server(server);
  }
  void TearDown() override {
    for (const std::string& violation : stage.report.violations) ADD_FAILURE() << violation;
  }
  Result<void> start() {
    stage.cluster.restart_server(server);
    server.wanted = false;  // or the simulated operator would replace the disk
    stage.reach("the start ends", 1min, [&] { return server.started.has_value(); });
    return server.started.value_or(fail(Errc::timed_out));
  }
  std::map<std::string, u32> checksums() {
    std::map<std::string, u32> out;
    for (const std::string& name : machine.file_names()) out[name] = crc32c(*machine.file_content(name));
    return out;
  }
  void flip_record(const std::string& path, std::size_t percent) {
    const Buffer content = machine.file_content(path).value();
    const std::string_view text = content.text();
    ASSERT_TRUE(machine.flip_bit(path, text.rfind("CFSR", text.rfind("CFSR") * percent / 100) + 4, 0));
  }
  void expect_refusal(const std::string& words) {
    const auto before = checksums();
    const Result<void> started = start();
    ASSERT_FALSE(started.has_value()) << "it serves";
    EXPECT_TRUE(started.error().text.contains(words)) << started.error().text;
    EXPECT_TRUE(checksums() == before) << "a refused start has changed files";
  }
  Result<std::string> accept() {
    return sim::run(stage.cluster.world(), machine, node::accept_data_loss(machine, options)).value();
  }
  void expect_service_with_alert() {
    for (int starts = 0; starts < 2; ++starts) {
      const Result<void> started = start();
      ASSERT_TRUE(started.has_value()) << started.error().text;
      stage.cluster.world().run_for(15s);
      EXPECT_EQ(server.node->service().led().size(), options.spec.shards);
      EXPECT_EQ(std::ranges::count(server.node->service().alerts(), "data_loss", &cluster::Alert::kind), 1);
    }
  }

  Stage stage{1, 3, {}};
  Server& server = *stage.cluster.servers()[0];
  sim::Node& machine = *server.machine;
  node::Options options;
};

TEST_F(OnlyNode, has_all_files_after_a_crash_and_no_loss_to_accept) {
  machine.restart();
  EXPECT_EQ(accept().error().code, Errc::not_configured);
  ASSERT_TRUE(start().has_value());
  Client& auditor = stage.cluster.add_client();
  ASSERT_TRUE(stage.start(auditor));
  stage.perform(auditor, stage.workload.audit(&auditor), 10min, "the audit ends");
}

TEST_F(OnlyNode, refuses_a_damaged_raft_log) {
  flip_record("data/raft/00000001.log", 80);
  ASSERT_NO_FATAL_FAILURE(expect_refusal("--accept-data-loss"));
  const Result<std::string> report = accept();
  ASSERT_TRUE(report.has_value()) << report.error().text;
  expect_service_with_alert();
  EXPECT_TRUE(machine.file_content(*report + "/00000001.log").has_value());
  EXPECT_TRUE(std::ranges::any_of(server.node->service().alerts(), [](const cluster::Alert& alert) {
    return alert.text.contains("Changes after 20");
  }));
}

TEST_F(OnlyNode, refuses_a_missing_raft_log) {
  stage.cluster.wipe_log(server);
  ASSERT_NO_FATAL_FAILURE(expect_refusal("the Raft log"));
  ASSERT_TRUE(accept().has_value());
  expect_service_with_alert();
}

TEST_F(OnlyNode, refuses_a_raft_log_without_its_newest_file) {
  ASSERT_TRUE(start().has_value());
  stage.cluster.world().run_for(3s);
  stage.cluster.crash_server(server);
  machine.restart();
  sim::World& world = stage.cluster.world();
  ASSERT_TRUE(sim::run(world, machine, machine.disk().remove("data/raft/00000002.log"))->has_value());
  ASSERT_TRUE(sim::run(world, machine, machine.disk().sync_directory("data/raft"))->has_value());
  expect_refusal("its log ends at");
}

TEST_F(OnlyNode, refuses_a_damaged_journal) {
  flip_record("data/journal/00000001.log", 50);
  ASSERT_NO_FATAL_FAILURE(expect_refusal("the journal"));
  ASSERT_TRUE(accept().has_value());
  expect_service_with_alert();
  EXPECT_EQ(std::ranges::count(server.node->service().alerts(), "journal_data_lost", &cluster::Alert::kind),
            1);
}

TEST_F(OnlyNode, begins_no_cluster_over_its_file_data) {
  stage.cluster.wipe_log(server);
  machine.wipe_disk("data/meta");
  for (int starts = 0; starts < 2; ++starts) {
    const Result<void> started = start();
    ASSERT_FALSE(started.has_value());
    EXPECT_TRUE(started.error().text.contains("has file data")) << started.error().text;
  }
}

}  // namespace log_damage_test
}  // namespace claudefs::simulator
