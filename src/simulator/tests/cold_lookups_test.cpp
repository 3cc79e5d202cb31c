// Goal: a file that a further reactor has looked up at its shard is never shown older than a change that was
// acknowledged to another client. Method: one mount keeps growing and replacing files. The further reactors
// of another look them up and read them, while they are blocked at random, the main reactor forgets the
// files, and the servers restart.
#include <array>

#include "client/loans.h"
#include "simulator/tests/file_rig.h"

namespace claudefs::simulator {
namespace cold_lookups_test {

using namespace std::chrono_literals;
using runtime::Task;

constexpr unsigned kReactors = 4;
constexpr u32 kFiles = 12;

// The size of a file tells how new it is.
Task<Result<void>> store(client::FileSystem* files, InodeId directory, u32 file, u64 size, bool replaces) {
  const std::string name = std::to_string(file);
  const client::NewNode node{
      .parent = directory, .name = "new", .type = client::FileType::regular, .mode = 0644};
  auto step = replaces ? files->make_node(node) : files->lookup(directory, name);
  const client::Inode inode = co_await std::move(step);
  const client::AttributeChange change{.size = size};
  co_await files->set_attributes(inode.id, change);
  const client::RenameRequest rename{directory, node.name, directory, name};
  if (replaces) co_await files->rename(rename);
  co_return co_await files->sync_all().result();
}

// As a mount's main reactor does. The read makes later lookups ask the shard for the extents.
Task<Result<u64>> read_on_main(client::FileSystem* files, InodeId directory, std::string name) {
  files->lending().settle();
  const client::Inode found = co_await files->lookup(directory, name);
  files->lending().lend_names(directory, name);
  const client::OpenFlags flags{.keep_access_time = true};
  const client::HandleId handle = (co_await files->open(found.id, flags)).handle;
  (void)co_await files->read(handle, 0, 1).result();
  co_await files->release(handle);
  co_return found.size;
}

class ColdLookups : public ::testing::TestWithParam<u64>, public client::LoanUser {
 protected:
  bool allows_loans() const override { return true; }
  bool allows_cold_lookups() const override { return true; }
  bool may_lend_name(InodeId, const std::string&, InodeId) const override { return true; }
  void on_use(const client::LoanUse&) override {}

  ExtraMachine& add_machine(const std::string& name) {
    ExtraMachine& machine = rig.machines.emplace_back();
    machine.start(rig.world, name);
    machine.node->set_reactors(kReactors);
    machine.mount = rig.run(mount_at(machine.node, rig.cluster.mount_settings(meta::kDefaultVolumeName)));
    return machine;
  }
  u32 any_file() { return static_cast<u32>(random.between(0, kFiles - 1)); }
  void judge(u32 file, u64 before, u64 seen) {
    if (seen < before) violations.push_back(fmt::format("file {} has size {} after {}", file, seen, before));
  }

  Task<void> change_forever() {
    client::FileSystem& files = writer.mount->files();
    for (u64 size = 2; !stops; ++size) {
      const u32 file = any_file();
      const Result<void> stored = co_await store(&files, directory, file, size, random.chance(10'000));
      EXPECT_TRUE(stored) << stored.error().to_string();
      acknowledged[file] = size;
      inodes[file] = (co_await files.lookup(directory, std::to_string(file))).value().id;
      co_await writer.node->executor().sleep(random.between_times(100us, 40ms));
    }
    --running;
  }
  // A FORGET for each file, so that the next lookups are cold.
  Task<void> read_and_forget_forever() {
    client::FileSystem& files = reader.mount->files();
    while (!stops) {
      const u32 file = any_file();
      const u64 before = acknowledged[file];
      if (const Result<u64> seen = co_await read_on_main(&files, directory, std::to_string(file)))
        judge(file, before, *seen);
      files.forget(inodes[file]);
      co_await reader.node->executor().sleep(random.between_times(1ms, 20ms));
    }
    --running;
  }
  Task<void> look_up_forever(runtime::Env* env) {
    client::Borrower borrower(*env, table);
    while (!stops) {
      const u32 file = any_file();
      std::optional<client::Borrower::Found> found = borrower.lookup({}, directory, std::to_string(file));
      if (!found) {
        found = co_await borrower.cold_lookup({}, 0, directory, std::to_string(file));
        if (found) ++cold_answers;
      }
      if (found) judge(file, acknowledged[file], found->inode.size);  // it is leased, so current now
      co_await env->executor().sleep(random.between_times(100us, 30ms));
    }
    --running;
  }
  Task<void> look_up_once(runtime::Env* env, u32 file) {
    client::Borrower borrower(*env, table);
    if (const auto found = co_await borrower.cold_lookup({}, 0, directory, std::to_string(file))) {
      ++cold_answers;
      judge(file, acknowledged[file], found->inode.size);
    }
  }
  void change(u32 file, bool replaces) {
    const u64 size = acknowledged[file] + 1;
    ASSERT_TRUE(
        sim::run(rig.world, *writer.node, store(&writer.mount->files(), directory, file, size, replaces))
            .value());
    acknowledged[file] = size;
  }
  // File 0 is looked up on a reactor that gets the answer only after `meanwhile`.
  void delay_an_answer(const std::function<void()>& meanwhile) {
    for (u32 file = 0; file < kFiles; ++file) change(file, true);
    client::FileSystem& files = reader.mount->files();
    runtime::IoReactor& reactor = *runtime::reactors_of(*reader.node).at(1);
    for (int round = 0; round < 3; ++round) {
      for (u32 file = 0; file < kFiles; ++file) {
        ASSERT_TRUE(sim::run(rig.world, *reader.node, read_on_main(&files, directory, std::to_string(file))));
        files.forget(
            sim::run(rig.world, *reader.node, files.lookup(directory, std::to_string(file)))->value().id);
      }
      rig.world.run_for(100ms);
    }
    reactor.spawn(look_up_once(&reactor.env(), 1));
    rig.world.run_for(100ms);
    ASSERT_EQ(cold_answers, 1u);

    reactor.spawn(look_up_once(&reactor.env(), 0));
    rig.world.run_for(50us);
    reader.node->block_reactor(1, 900ms);
    rig.world.run_for(20ms);
    meanwhile();
    rig.world.run_for(2s);
    EXPECT_EQ(violations, std::vector<std::string>());
    files.lending().end();
  }
  // A blocked reactor gets its answer after the recall of its lease.
  Task<void> block_forever() {
    while (!stops) {
      const auto reactor = static_cast<unsigned>(random.between(0, kReactors - 1));
      reader.node->block_reactor(reactor, random.between_times(1ms, reactor == 0 ? 10ms : 100ms));
      co_await writer.node->executor().sleep(random.between_times(1ms, 60ms));
    }
    --running;
  }

  FileRig rig{{.seed = GetParam(), .servers = 3, .clients = 0, .shards = 2, .max_reactors = kReactors}};
  sim::RandomStream random{GetParam(), "cold lookups"};
  ExtraMachine& writer = add_machine("writer");
  ExtraMachine& reader = add_machine("reader");
  std::shared_ptr<client::LoanTable> table = reader.mount->files().lending().begin(*this);
  InodeId directory = writer.mount->files().volume().root;
  std::array<InodeId, kFiles> inodes{};
  std::array<u64, kFiles> acknowledged{};
  std::vector<std::string> violations;
  u64 cold_answers = 0;
  unsigned running = 3;
  bool stops = false;
};
INSTANTIATE_TEST_SUITE_P(Seeds, ColdLookups, ::testing::Range<u64>(1, 5));

TEST_P(ColdLookups, no_answer_is_older_than_an_acknowledged_change) {
  sim::World& world = rig.world;
  for (u32 file = 0; file < kFiles; ++file) change(file, true);
  writer.scope->spawn(change_forever());
  reader.scope->spawn(read_and_forget_forever());
  for (unsigned index = 1; index < kReactors; ++index) {
    runtime::IoReactor& reactor = *runtime::reactors_of(*reader.node).at(index);
    ++running;
    reactor.spawn(look_up_forever(&reactor.env()));
  }
  writer.scope->spawn(block_forever());
  world.run_for(40s);
  EXPECT_GT(cold_answers, 100u);

  for (int round = 0; round < 12; ++round) {
    Server& server = *rig.cluster.servers().at(round % 3);
    const bool hands_over = round >= 3;  // then the next leader serves within milliseconds
    server.started.reset();              // its parts end one after another, so no oracle may look at them
    if (hands_over) ASSERT_TRUE(sim::run(world, *server.machine, server.node->stop()));
    rig.cluster.restart_server(server);
    world.run_for(8s);
  }
  reader.node->block_reactor(0, 18s);  // longer than the session lasts
  world.run_for(25s);
  cold_answers = 0;
  world.run_for(10s);
  EXPECT_GT(cold_answers, 10u);

  stops = true;
  EXPECT_TRUE(world.run_until([&] { return running == 0; }, 120s));
  EXPECT_EQ(violations, std::vector<std::string>());
  reader.mount->files().lending().end();
}

TEST_P(ColdLookups, an_answer_ends_with_the_lease_on_its_directory) {
  delay_an_answer([this] { change(0, true); });
}

TEST_P(ColdLookups, an_answer_ends_with_its_leader) {
  delay_an_answer([this] {
    Server& leader = **std::ranges::find_if(
        rig.cluster.servers(), [&](const auto& server) { return server->leads(directory.shard()); });
    leader.started.reset();
    ASSERT_TRUE(sim::run(rig.world, *leader.machine, leader.node->stop()));
    change(0, false);
  });
}

}  // namespace cold_lookups_test
}  // namespace claudefs::simulator
