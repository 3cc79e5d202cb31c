// A session on a device in memory, over the real file-system library and metadata.
#pragma once

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include "access/fuse/detail/request.h"
#include "access/fuse/session.h"
#include "access/fuse/tests/fake_device.h"
#include "client/tests/fake_cluster.h"
#include "meta/lease_operations.h"
#include "sim/run.h"

namespace claudefs::access::fuse {

using namespace std::chrono_literals;
using testing::Answer;
using testing::bytes_of;
using testing::name;

class FuseSessionTest : public ::testing::Test {
 protected:
  void SetUp() override {
    fs_ = cluster_.mount(node_);
    ASSERT_TRUE(sim::run(world_, node_, fs_->start()).value());
    SessionOptions options = options_;
    options.entry_valid = options.attributes_valid = valid_without_lease_;
    options.groups_of = [this](u32) {
      ++groups_asked_;
      return groups_;
    };
    options.is_being_killed = [this](u32 thread) { return killed_ == thread; };
    options.page_cache = [this] { return page_cache_; };
    options.passthrough = passthrough_;
    options.kernel_checks_permissions = kernel_checks_permissions_;
    session_ = FuseSession::create(node_, std::make_unique<testing::FakeDevice>(wire_), *fs_, options);
    scope_.spawn(serve());
    initialise();
  }
  void TearDown() override {
    wire_.unmount();
    EXPECT_TRUE(world_.run_until([&] { return ended_; }, 1min));
    EXPECT_TRUE(sim::run(world_, node_, fs_->stop()).has_value());
    if (other_) EXPECT_TRUE(sim::run(world_, node_, other_->stop()).has_value());
  }
  runtime::Task<void> serve() {
    outcome_ = co_await session_->run();
    ended_ = true;
  }

  u64 post(u32 opcode, u64 node, std::string body) {
    fuse_in_header header{};
    header.opcode = opcode;
    header.unique = next_unique_ += 2;
    header.nodeid = node;
    header.uid = uid_;
    header.gid = 100;
    header.pid = thread_;
    header.len = static_cast<u32>(sizeof(header) + body.size());
    wire_.post(bytes_of(header) + body);
    return header.unique;
  }
  bool answered(u64 unique, runtime::Duration limit = 1min) {
    return world_.run_until([&] { return wire_.answers.contains(unique); }, limit);
  }
  Answer ask(u32 opcode, u64 node, std::string body) {
    const u64 unique = post(opcode, node, std::move(body));
    EXPECT_TRUE(answered(unique)) << "opcode " << opcode;
    return wire_.answers[unique];
  }
  void initialise(u32 minor = 45) {
    fuse_init_in in{};
    in.major = 7;
    in.minor = minor;
    in.max_readahead = 131072;
    in.flags = ~u32{0};
    in.flags2 = offered_flags2_;
    const Answer answer = ask(FUSE_INIT, 0, bytes_of(in));
    ASSERT_EQ(answer.error, 0);
    init_ = answer.as<fuse_init_out>();
  }
  struct Created {
    u64 node;
    u64 handle;
  };
  Created create(const std::string& file, u32 flags = O_RDWR) {
    fuse_create_in in{};
    in.flags = flags | O_CREAT;
    in.mode = S_IFREG | 0640;
    const Answer answer = ask(FUSE_CREATE, FUSE_ROOT_ID, bytes_of(in) + name(file));
    EXPECT_EQ(answer.error, 0);
    return {answer.as<fuse_entry_out>().nodeid, answer.as<fuse_open_out>(sizeof(fuse_entry_out)).fh};
  }
  Answer write(Created file, u64 offset, const std::string& data) {
    fuse_write_in in{};
    in.fh = file.handle;
    in.offset = offset;
    in.size = static_cast<u32>(data.size());
    return ask(FUSE_WRITE, file.node, bytes_of(in) + data);
  }
  // With a lease on the directory, the answer also says for how long there is no such name.
  bool is_absent(u64 parent, const std::string& file) {
    const Answer answer = ask(FUSE_LOOKUP, parent, name(file));
    return answer.error == -ENOENT || (answer.error == 0 && answer.as<fuse_entry_out>().nodeid == 0);
  }
  // The notices that make the kernel drop a name. Those of leases only make it ask again.
  std::vector<Answer> dropped_names() const {
    std::vector<Answer> out;
    for (const Answer& notice : wire_.notices)
      if (notice.error == int{FUSE_NOTIFY_INVAL_ENTRY} && notice.as<fuse_notify_inval_entry_out>().flags == 0)
        out.push_back(notice);
    return out;
  }
  Answer read(Created file, u64 offset, u32 size) {
    fuse_read_in in{};
    in.fh = file.handle;
    in.offset = offset;
    in.size = size;
    return ask(FUSE_READ, file.node, bytes_of(in));
  }

  template <class T>
  T run(runtime::Task<Result<T>> task) {
    return sim::run(world_, node_, std::move(task)).value().value();
  }
  // A leader expects no answer to a recall before it waits for one.
  runtime::Task<Result<net::Reply>> after_yield(runtime::Task<Result<net::Reply>> answer) {
    co_await node_.executor().yield();
    co_return co_await std::move(answer).result();
  }
  client::FileSystem& other_mount() {
    if (other_) return *other_;
    other_ = cluster_.mount(node_);
    cluster_.connections.back()->pushes.intercept(
        meta::Recall::kMethod, [this](const net::MethodTable::Handler& next, net::Request request) {
          return after_yield(next(std::move(request)));
        });
    run(other_->start());
    return *other_;
  }
  void write_remotely(u64 node, u64 offset, const std::string& data) {
    const client::HandleId handle = run(other_mount().open(InodeId{node}, {.write = true})).handle;
    run(other_->write(handle, offset, Buffer::copy_of(data)));
    run(other_->release(handle));
  }

  sim::World world_{11};
  sim::Node& node_ = world_.add_node("client");
  client::testing::FakeCluster cluster_{node_};
  std::unique_ptr<client::FileSystem> fs_, other_;
  testing::Wire wire_{node_.executor()};
  std::unique_ptr<FuseSession> session_;
  runtime::Scope scope_{node_.executor()};
  fuse_init_out init_{};
  u64 next_unique_ = 0;
  u32 thread_ = 4711;  // that sends the requests
  u32 uid_ = 1000;
  u32 offered_flags2_ = ~u32{0};
  bool kernel_checks_permissions_ = false;
  std::vector<u32> groups_;
  int groups_asked_ = 0;
  u32 killed_ = 0;  // a thread that is being killed
  SessionOptions options_;
  runtime::Duration valid_without_lease_ = 1s;
  PageCache page_cache_ = PageCache::readers;
  PassthroughOptions passthrough_;
  Result<void> outcome_;
  bool ended_ = false;
};

}  // namespace claudefs::access::fuse
