// Goal: a node with several data disks starts without one that is lost, broken or not mounted, never formats
// an empty directory in its place unasked, and takes new disks and replacements. A node that has one disk
// keeps the superblock that it always had. Method: each case once, on real files; crashes at any point of
// formatting in the simulator.
#include "sim/run.h"
#include "store/devices.h"
#include "store/tests/support.h"

namespace claudefs::store {
namespace data_disks_test {

Owner owner(u16 node = 7) {
  Owner out;
  out.cluster[3] = std::byte{1};
  out.node = NodeId{node};
  return out;
}

std::string text_of(const std::string& path) {
  std::ifstream in(path, std::ios::binary);
  return {std::istreambuf_iterator<char>(in), {}};
}

// With and without a fast device, which is the home then.
class DataDisksTest : public ::testing::TestWithParam<bool> {
 protected:
  std::string path(const char* name) const { return directory / name; }
  DeviceDirectories given(std::initializer_list<const char*> names) const {
    DeviceDirectories out{path(*names.begin()), GetParam() ? path("fast") : ""};
    for (const char* const* name = names.begin() + 1; name != names.end(); ++name)
      out.more.emplace_back(path(*name));
    return out;
  }
  Result<Devices> open(std::initializer_list<const char*> names) {
    return claudefs::store::run(*reactor, open_devices(reactor->env(), given(names), owner()));
  }
  Result<void> pair(std::initializer_list<const char*> names) {
    return claudefs::store::run(*reactor, pair_devices(reactor->env(), given(names), owner()));
  }
  // Opens the disks as a node does, which then keeps something on each.
  Devices use(std::initializer_list<const char*> names) {
    const Result<Devices> opened = open(names);
    EXPECT_TRUE(opened.has_value()) << opened.error().to_string();
    if (!opened) return {};
    for (const DataDisk& disk : opened->disks)
      if (disk.superblock) std::filesystem::create_directories(disk.where.path + "/shards");
    for (const char* log : {"/journal", "/meta", "/raft"})
      std::filesystem::create_directories(given(names).home().path + log);
    return *opened;
  }
  // The disks that are used, as one letter each: "ab-" if the third one is left out.
  static std::string used(const Result<Devices>& opened) {
    if (!opened) return opened.error().to_string();
    std::string out;
    for (const DataDisk& disk : opened->disks) out += disk.superblock ? disk.where.path.back() : '-';
    return out;
  }
  TemporaryDirectory directory;
  std::unique_ptr<runtime::Reactor> reactor = make_reactor();
};
INSTANTIATE_TEST_SUITE_P(Homes, DataDisksTest, ::testing::Bool());

TEST_P(DataDisksTest, AreFormattedTogetherAndFoundAgain) {
  const Devices made = use({"a", "b", "c"});
  const Result<Devices> again = open({"a", "b", "c"});
  ASSERT_EQ(used(again), "abc");
  for (int i = 0; i < 3; ++i) EXPECT_EQ(again->disks[i].superblock, made.disks[i].superblock);
  EXPECT_EQ(again->fast, made.fast);
}

TEST_P(DataDisksTest, ADiskThatIsNotMountedIsLeftAloneUntilItIsReplaced) {
  const Devices made = use({"a", "b", "c"});
  std::filesystem::rename(path("c"), path("away"));
  for (int i = 0; i < 2; ++i) {
    const Result<Devices> without = open({"a", "b", "c"});
    ASSERT_EQ(used(without), "ab-");
    EXPECT_TRUE(without->disks[2].fault.contains("--pair-devices")) << without->disks[2].fault;
    EXPECT_FALSE(std::filesystem::exists(path("c") + "/superblock"));
  }
  std::filesystem::remove_all(path("c"));
  std::filesystem::rename(path("away"), path("c"));
  EXPECT_EQ(open({"a", "b", "c"})->disks[2].superblock, made.disks[2].superblock) << "it is mounted again";

  std::filesystem::remove_all(path("c"));
  const Result<void> paired = pair({"a", "b", "c"});
  ASSERT_TRUE(paired.has_value()) << paired.error().to_string();
  const Result<Devices> replaced = open({"a", "b", "c"});
  ASSERT_EQ(used(replaced), "abc");
  EXPECT_NE(replaced->disks[2].superblock->device, made.disks[2].superblock->device);
}

TEST_P(DataDisksTest, ABrokenDiskDoesNotStopTheNode) {
  use({"a", "b", "c"});
  flip_bit(path("b") + "/superblock", 30, 1);
  const Result<Devices> opened = open({"a", "b", "c"});
  ASSERT_EQ(used(opened), "a-c");
  EXPECT_TRUE(opened->disks[1].fault.contains("superblock")) << opened->disks[1].fault;
  DeviceDirectories directories = given({"a", "b", "c"});
  directories.unusable[path("c")] = "there is no such device";
  const auto without = claudefs::store::run(*reactor, open_devices(reactor->env(), directories, owner()));
  ASSERT_EQ(used(without), "a--");
  EXPECT_EQ(without->disks[2].fault, "there is no such device");
}

TEST_P(DataDisksTest, DamageOnAllOfThemIsNotTakenForAbsence) {
  use({"a", "b"});
  for (const char* disk : {"a", "b"}) flip_bit(path(disk) + "/superblock", 30, 1);
  EXPECT_EQ(open({"a", "b"}).error().code, Errc::corrupt);
}

TEST_P(DataDisksTest, AMistakeBeforeTheFirstRunIsRefused) {
  std::filesystem::create_directories(path("b"));
  std::ofstream(path("b") + "/thesis.tex") << "do not format me";
  const Result<Devices> refused = open({"a", "b"});
  ASSERT_FALSE(refused.has_value());
  EXPECT_TRUE(refused.error().text.contains("thesis.tex")) << refused.error().to_string();
}

TEST_P(DataDisksTest, OnesAreAddedAndTakenOffWithoutAsking) {
  const Devices one = use({"a"});
  const std::string home = given({"a"}).home().path + "/superblock";
  const std::string before = text_of(home);
  ASSERT_EQ(used(use({"a", "b"})), "ab");
  EXPECT_NE(text_of(home), before) << "a release that knows one disk must refuse the node";
  ASSERT_EQ(used(open({"a"})), "a");
  EXPECT_EQ(text_of(home), before) << "any release may have the node again";
  EXPECT_EQ(used(open({"a", "b"})), "ab") << "what it has is still right";
  EXPECT_EQ(open({"a", "b"})->disks[0].superblock->device, one.disks[0].superblock->device);
}

TEST_P(DataDisksTest, TheSameOneTwiceIsRefused) {
  use({"a", "b"});
  std::filesystem::copy(path("b"), path("c"), std::filesystem::copy_options::recursive);
  EXPECT_EQ(open({"a", "b", "c"}).error().code, Errc::invalid_argument);
}

TEST_P(DataDisksTest, ALostHomeIsReplacedAndRefusedWhenItComesBack) {
  use({"a", "b", "c"});
  const std::string home = given({"a"}).home().path;
  std::filesystem::rename(home, path("away"));
  EXPECT_EQ(open({"a", "b", "c"}).error().code, Errc::not_found);
  EXPECT_FALSE(std::filesystem::exists(home + "/superblock"));
  const Result<void> paired = pair({"a", "b", "c"});
  ASSERT_TRUE(paired.has_value()) << paired.error().to_string();
  ASSERT_EQ(used(open({"a", "b", "c"})), "abc");
  std::filesystem::remove_all(home);
  std::filesystem::rename(path("away"), home);
  EXPECT_EQ(open({"a", "b", "c"}).error().code, Errc::wrong_node);
}

TEST(DataDisks, ADiskThatIsGivenBeforeTheHomeIsRefused) {
  TemporaryDirectory directory;
  const std::unique_ptr<runtime::Reactor> reactor = make_reactor();
  const auto open = [&](const std::string& first, const std::string& second) {
    DeviceDirectories given{directory / first, ""};
    given.more.emplace_back(directory / second);
    return claudefs::store::run(*reactor, open_devices(reactor->env(), given, owner()));
  };
  ASSERT_TRUE(open("a", "b").has_value());
  for (const char* other : {"b", "new"}) {
    const Result<Devices> refused = open(other, "a");
    ASSERT_FALSE(refused.has_value());
    EXPECT_EQ(refused.error().code, Errc::not_configured);
    EXPECT_TRUE(refused.error().text.contains("first --data")) << refused.error().to_string();
  }
}

TEST(DataDisks, LogsMoveToAFastDevice) {
  TemporaryDirectory directory;
  const std::unique_ptr<runtime::Reactor> reactor = make_reactor();
  DeviceDirectories given{directory / "a", ""};
  given.more.emplace_back(directory / "b");
  const auto open = [&] {
    return claudefs::store::run(*reactor, open_devices(reactor->env(), given, owner()));
  };
  ASSERT_TRUE(open().has_value());
  for (const char* name : {"/a/shards", "/b/shards", "/fast/journal", "/fast/meta", "/fast/raft"})
    std::filesystem::create_directories(directory / name);
  given.fast = directory / "fast";
  EXPECT_EQ(open().error().code, Errc::not_configured);
  const auto paired = claudefs::store::run(*reactor, pair_devices(reactor->env(), given, owner()));
  ASSERT_TRUE(paired.has_value()) << paired.error().to_string();
  const Result<Devices> opened = open();
  ASSERT_TRUE(opened.has_value()) << opened.error().to_string();
  for (const DataDisk& disk : opened->disks) {
    ASSERT_TRUE(disk.superblock.has_value()) << disk.fault;
    EXPECT_EQ(disk.superblock->partner, opened->fast->device);
  }
}

runtime::Task<void> open_once(runtime::Env& env) {
  DeviceDirectories directories{"a", ""};
  directories.more.assign({DevicePath("b"), DevicePath("c")});
  (void)co_await open_devices(env, directories, owner()).result();
}

TEST(DataDisks, FormattingSurvivesCrashesAtAnyPoint) {
  for (u64 seed = 1; seed <= 100; ++seed) {
    sim::World world(seed);
    sim::Node& node = world.add_node("n");
    auto draw = world.stream("crashes");
    for (int round = 0; round < 4; ++round) {
      {
        runtime::Scope scope(node.executor());
        scope.spawn(open_once(node));
        world.run_for(std::chrono::microseconds(draw.between(1, 12'000)));
        node.crash();
      }
      node.restart();
    }
    DeviceDirectories directories{"a", ""};
    directories.more.assign({DevicePath("b"), DevicePath("c")});
    const auto opened = sim::run(world, node, open_devices(node, directories, owner()));
    ASSERT_TRUE(opened->has_value()) << seed << " " << opened->error().to_string();
    for (const DataDisk& disk : (*opened)->disks) EXPECT_TRUE(disk.superblock.has_value()) << disk.fault;
  }
}

// Leaves what a process leaves that dies between the rename of a superblock and the flush of its directory.
runtime::Task<Result<void>> format_without_last_flush(runtime::Env& env) {
  co_await open_devices(env, {"a", ""}, owner());
  co_await env.disk().rename("a/superblock", "a/superblock.tmp");
  co_await env.disk().sync_directory("a");
  co_return co_await env.disk().rename("a/superblock.tmp", "a/superblock").result();
}

TEST(DataDisks, ASuperblockThatWasOpenedSurvivesAPowerCut) {
  for (u64 seed = 1; seed <= 20; ++seed) {
    sim::World world(seed);
    sim::Node& node = world.add_node("n");
    ASSERT_TRUE(sim::run(world, node, format_without_last_flush(node))->has_value());
    const auto open = [&] { return sim::run(world, node, open_devices(node, {"a", ""}, owner()))->value(); };
    const Devices before = open();
    node.crash();
    node.restart();
    EXPECT_EQ(open().disks[0].superblock, before.disks[0].superblock) << seed;
  }
}

}  // namespace data_disks_test
}  // namespace claudefs::store
