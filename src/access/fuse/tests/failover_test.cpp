// Goal: across a move to the other site, a descriptor shows what was written through it or fails, and no
// acknowledged write is lost. Method: random programs on two simulated sites, with replication that lags.
#include <cstdlib>
#include <random>

#include "access/fuse/failover.h"
#include "access/fuse/tests/session_fixture.h"

namespace claudefs::access::fuse {
namespace failover_test {

class FailoverRun : public FuseSessionTest, public ::testing::WithParamInterface<u64> {
 protected:
  struct File {
    std::string name;
    std::string acknowledged;
    std::optional<std::string> attempted;  // the content if a write that was not acknowledged took effect
    std::string replicated;
    std::optional<Created> open;
    bool was_written = false;
    u64 blocked = 0;  // a call that the lost site has not answered
  };

  void SetUp() override {
    const char* const from = std::getenv("CFS_FAILOVER_FROM");
    random_.seed(GetParam() + (from != nullptr ? std::stoull(from) : 0));
    client::Options options;
    options.names = chance(2) ? client::NameSync::fast : client::NameSync::sync;
    fs_ = cluster_.mount(node_, options);
    survivor_ = west_.mount(node_, options);
    at_east_ = cluster_.mount(node_);
    at_west_ = west_.mount(node_);
    for (client::FileSystem* each : clients()) ASSERT_TRUE(run(each->start()));
    auto session = FailoverSession::create(node_, std::make_unique<testing::FakeDevice>(wire_), 0, *fs_, {});
    failover_ = session.get();
    session_ = std::move(session);
    scope_.spawn(serve());
    initialise();
    store(*at_west_, "decoy", "so that the sites' inode ids differ");
    for (int number = 0; number < 6; ++number) {
      File& file = files_.emplace_back(File{.name = "f" + std::to_string(number), .acknowledged = word()});
      store(*at_east_, file.name, file.acknowledged);
      replicate(file);
    }
  }
  void TearDown() override {
    cluster_.router.silent = false;
    wire_.unmount();
    EXPECT_TRUE(world_.run_until([&] { return ended_; }, 1min));
    for (client::FileSystem* each : clients()) EXPECT_TRUE(run(each->stop()));
    session_.reset();
  }

  template <class T>
  T run(runtime::Task<T> task) {
    return sim::run(world_, node_, std::move(task)).value();
  }
  std::vector<client::FileSystem*> clients() {
    return {fs_.get(), survivor_.get(), at_east_.get(), at_west_.get()};
  }
  bool chance(u64 one_in) { return random_() % one_in == 0; }
  std::string word() { return std::to_string(10'000'000 + ++words_); }

  InodeId store(client::FileSystem& site, const std::string& file, const std::string& content) {
    const client::OpenFlags flags{.write = true, .truncate = true};
    const Result<client::Inode> found = run(site.lookup(meta::kRootInode, file));
    const client::Opened opened =
        (found ? run(site.open(found->id, flags))
               : run(site.create_file({.parent = meta::kRootInode, .name = file, .mode = 0666}, flags)))
            .value();
    EXPECT_TRUE(run(site.write(opened.handle, 0, Buffer::copy_of(as_bytes(content)))));
    EXPECT_TRUE(run(site.fsync(opened.handle)));
    EXPECT_TRUE(run(site.release(opened.handle)));
    return opened.inode.id;
  }
  std::string content_at(client::FileSystem& site, const std::string& file) {
    const client::HandleId handle =
        run(site.open(run(site.lookup(meta::kRootInode, file)).value().id, {})).value().handle;
    std::string content(Buffer::join(run(site.read(handle, 0, 64_KiB)).value().pieces).text());
    EXPECT_TRUE(run(site.release(handle)));
    return content;
  }
  void replicate(File& file) {
    file.replicated = content_at(*at_east_, file.name);
    client::AttributeChange change;
    change.modified = run(at_east_->lookup(meta::kRootInode, file.name)).value().modified;
    EXPECT_TRUE(run(at_west_->set_attributes(store(*at_west_, file.name, file.replicated), change)));
  }

  Created open(const File& file) {
    const u64 node = ask(FUSE_LOOKUP, FUSE_ROOT_ID, name(file.name)).as<fuse_entry_out>().nodeid;
    const Answer opened = ask(FUSE_OPEN, node, bytes_of(fuse_open_in{.flags = O_RDWR}));
    EXPECT_EQ(opened.error, 0) << file.name;
    return {node, opened.as<fuse_open_out>().fh};
  }
  u64 post_fsync(Created file) {
    return post(FUSE_FSYNC, file.node, bytes_of(fuse_fsync_in{.fh = file.handle}));
  }
  void close(Created file) { ask(FUSE_RELEASE, file.node, bytes_of(fuse_release_in{.fh = file.handle})); }
  bool succeeds(u64 unique) { return answered(unique) && wire_.answers[unique].error == 0; }

  // An overwrite keeps the size, so only the mtime tells the versions apart.
  void write_word(File& file) {
    const std::string data = word();
    const u64 offset = chance(2) ? 0 : file.acknowledged.size();
    file.attempted = std::string(file.acknowledged).replace(offset, data.size(), data);
    file.was_written = true;
    const fuse_write_in in{.fh = file.open->handle, .offset = offset, .size = static_cast<u32>(data.size())};
    const u64 unique = post(FUSE_WRITE, file.open->node, bytes_of(in) + data);
    if (!completes(file, unique)) return;
    file.acknowledged = *std::exchange(file.attempted, std::nullopt);
  }
  bool completes(File& file, u64 unique) {
    if (!answered(unique, cluster_.router.silent ? 100ms : 1min)) {
      file.blocked = unique;
      return false;
    }
    EXPECT_EQ(wire_.answers[unique].error, 0);
    return true;
  }
  void work(File& file) {
    if (!file.open) {
      file.open = open(file);
    } else if (chance(3)) {
      write_word(file);
    } else if (chance(3)) {
      completes(file, post_fsync(*file.open));
    } else if (chance(2)) {
      replicate(file);
    } else if (chance(2)) {
      world_.run_for(random_() % 4000 * 1ms);
    } else if (chance(2)) {
      close(*std::exchange(file.open, std::nullopt));
    }
  }

  void check_descriptor(const File& file) {
    const bool arrived = file.replicated == file.acknowledged;
    if (file.blocked != 0) {
      ASSERT_TRUE(answered(file.blocked));
      if (wire_.answers[file.blocked].error == 0) EXPECT_TRUE(arrived && !file.attempted);
    }
    const Answer got = read(*file.open, 0, 64_KiB);
    if (got.error == 0) {
      EXPECT_EQ(got.body, file.acknowledged);
      EXPECT_FALSE(file.attempted) << "the sites may differ by a write";
    } else {
      EXPECT_TRUE(got.error == -ESTALE || got.error == -EIO) << got.error;
      EXPECT_TRUE(file.was_written) << "an unchanged file must continue";
    }
    if (succeeds(post_fsync(*file.open))) EXPECT_TRUE(arrived) << "fsync hides a write that did not arrive";
  }

  client::testing::FakeCluster west_{node_};
  std::unique_ptr<client::FileSystem> survivor_, at_east_, at_west_;
  FailoverSession* failover_ = nullptr;
  std::vector<File> files_;
  std::mt19937_64 random_;
  u64 words_ = 0;
};

TEST_P(FailoverRun, a_descriptor_shows_its_own_writes_or_fails) {
  for (u64 steps = random_() % 80; steps != 0; --steps) work(files_[random_() % files_.size()]);
  cluster_.router.silent = true;
  for (File& file : files_) {
    if (file.open && chance(4)) write_word(file);
    if (file.open && file.blocked == 0 && chance(4)) completes(file, post_fsync(*file.open));
  }
  world_.run_for(random_() % 5000 * 1ms);
  failover_->move_to(*survivor_);
  if (chance(2)) world_.run_for(1s);
  for (const File& file : files_) {
    SCOPED_TRACE(file.name);
    if (file.open) check_descriptor(file);
    const Created again = open(file);
    EXPECT_EQ(read(again, 0, 64_KiB).body, file.replicated);
    close(again);
  }
  cluster_.router.silent = false;
  world_.run_for(10s);
  for (const File& file : files_) {
    const std::string content = content_at(*at_east_, file.name);
    EXPECT_TRUE(content == file.acknowledged || content == file.attempted) << file.name << ": " << content;
    EXPECT_EQ(content_at(*at_west_, file.name), file.replicated)
        << "a failed call took effect at the survivor";
  }
}
INSTANTIATE_TEST_SUITE_P(Seeds, FailoverRun, ::testing::Range<u64>(0, 30));

}  // namespace failover_test
}  // namespace claudefs::access::fuse
