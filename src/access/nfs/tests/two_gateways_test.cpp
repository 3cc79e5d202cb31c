// Goal: locks, share reservations and change information hold across gateways and mounts, and a lost lock
// stays lost. Method: two gateways and a mount on one cluster at level 3.
#include "access/nfs/nlm/program.h"
#include "access/nfs/tests/nfs4_client.h"
#include "access/nfs/v3/types.h"
#include "access/nfs/v4/layout_types.h"
#include "meta/addresses.h"

namespace claudefs::access::nfs {
namespace two_gateways_test {

using namespace std::chrono_literals;
using runtime::Task;
using testing::Operations;
using v4::Op;
using v4::Stateid;
using v4::Status;

constexpr u64 kWholeFile = ~u64{0};

struct SecondGateway final : Volumes {
  explicit SecondGateway(testing::NfsServer& first_) : first(first_) {}
  Task<Result<meta::Exports>> exports() override { return first.exports(); }
  Task<Result<client::FileSystem*>> open(std::string) override { co_return fs.get(); }
  Cluster cluster() override { return {&first.cluster.router, "second"}; }
  testing::NfsServer& first;
  std::unique_ptr<client::FileSystem> fs;
  detail::Context context{first.node, *this, "secret"};
  v4::Nfs4 nfs4{context};
};

class TwoGateways : public testing::Nfs4Client {
 protected:
  template <class T>
  T run(Task<T> task) {
    return sim::run(world, node, std::move(task)).value();
  }
  void SetUp() override {
    level = 3;
    local_address = "10.0.0.100:2049";
    Nfs4Client::SetUp();
    client::Options options;
    options.names = client::NameSync::sync;
    mount = cluster.mount(node, options);
    options.leaves_locks = true;
    second.fs = cluster.mount(node, options);
    ASSERT_TRUE(run(mount->start()) && run(second.fs->start()) && run(second.context.exports.refresh()));
    ASSERT_EQ(close(open_file("a")), Status::ok);
    inode = run(mount->resolve("a"))->id;
    mounted = run(mount->open(inode, {.write = true}))->handle;
  }
  void TearDown() override {
    wait(second.nfs4.stop());
    wait(second.context.open.close_idle(true));
    EXPECT_TRUE(run(second.fs->stop()) && run(mount->stop()));
    Nfs4Client::TearDown();
  }
  void idle(runtime::Duration time) {
    for (; time > 0s; time -= 1s) {
      world.run_for(1s);
      wait(nfs4.look_after());
      wait(context.detached.expire_due());
      wait(context.open.close_idle());
    }
  }
  // Returns what follows the status of `op`.
  template <class... Fields>
  XdrReader on(const Buffer& handle, Op op, const Fields&... fields) {
    XdrReader in = ask(std::move(with_session().then(Op::put_handle, handle).then(op, fields...)));
    skip_sequence(in);
    for (const Op each : {Op::put_handle, op}) v4::next_result(in, each);
    return in;
  }
  Stateid reopen(v4::Nfs4& gateway, const std::string& name, u32 denies = 0, u32 delegation = 0) {
    serving = &gateway;
    session = begin_session(name, {}, true);
    XdrReader in = on(file, Op::open, u32{0}, u32{3}, denies, u64{0}, std::string("program"), u32{0}, u32{1},
                      delegation);
    return read_xdr<Stateid>(in).value_or(Stateid());
  }
  Stateid lock_as(u32 kind, const Stateid& opened, bool reclaim, u64 length = 10) {
    XdrReader in = on(file, Op::lock, kind, reclaim, u64{0}, length, true, u32{0}, opened, u32{0}, u64{0},
                      std::string("p"));
    return read_xdr<Stateid>(in).value_or(Stateid());
  }
  Status reclaim(const Stateid& opened, u64 length = 10) {
    lock_as(2, opened, true, length);
    return status;
  }
  Status try_write(const Stateid& id) {
    on(file, Op::write, id, u64{0}, u32{2}, std::string("x"));
    return status;
  }
  bool mount_can_lock(bool flock = false) {
    const client::Lock all{.owner = 7, .flock = flock, .exclusive = true};
    return run(mount->set_lock(mounted, all)).value() && run(mount->unlock(mounted, all));
  }
  bool mount_can_write() {
    return run(mount->write(mounted, 0, Buffer::copy_of(std::string("m")))) && run(mount->fsync(mounted));
  }
  template <class Args>
  nlm::Status ask_nlm(nlm::LockManager& manager, nlm::Procedure procedure, const Args& args) {
    XdrWriter arguments;
    arguments.put(args);
    XdrReader in = answer(manager, call(static_cast<u32>(procedure), std::move(arguments)));
    (void)read_xdr<Buffer>(in);
    return static_cast<nlm::Status>(in.number());
  }
  v3::Status write3() {
    XdrWriter arguments;
    arguments.put(file);
    for (const u32 word : {0u, 0u, 1u, 2u}) arguments.put(word);
    arguments.put(std::string("3"));
    return static_cast<v3::Status>(answer(nfs3, call(7, std::move(arguments))).number());
  }

  SecondGateway second{*this};
  std::unique_ptr<client::FileSystem> mount;
  InodeId inode{};
  client::HandleId mounted{};
};

TEST_F(TwoGateways, a_lock_that_another_has_held_meanwhile_stays_lost) {
  ASSERT_EQ(lock(open_file("a"), 0, 10, "p"), Status::ok);
  idle(18s);
  EXPECT_FALSE(mount_can_lock());
  idle(3s);
  EXPECT_TRUE(mount_can_lock());
  EXPECT_EQ(reclaim(reopen(nfs4, "one")), Status::reclaim_bad);
  EXPECT_EQ(reclaim(reopen(second.nfs4, "one")), Status::reclaim_bad);
}

TEST_F(TwoGateways, an_expired_lock_that_nobody_needed_returns_to_its_owner_only) {
  ASSERT_EQ(lock(open_file("a"), 0, 10, "p"), Status::ok);
  idle(4min);
  EXPECT_EQ(reclaim(reopen(nfs4, "two")), Status::reclaim_bad);
  const Stateid opened = reopen(nfs4, "one");
  EXPECT_EQ(reclaim(opened, 11), Status::reclaim_bad);
  EXPECT_EQ(reclaim(opened), Status::ok);
  EXPECT_EQ(reclaim(opened), Status::ok);
  EXPECT_FALSE(mount_can_lock());
  EXPECT_EQ(close(opened), Status::ok);
  EXPECT_TRUE(mount_can_lock());
}

TEST_F(TwoGateways, locks_and_reservations_follow_an_address_without_a_gap) {
  ASSERT_EQ(lock(open_file("a", 3, 2), 0, 10, "p"), Status::ok);
  wait(nfs4.dismiss({"10.0.0.100"}));
  idle(30s);
  EXPECT_FALSE(mount_can_lock() || mount_can_write());
  EXPECT_EQ(reclaim(reopen(second.nfs4, "one", 2)), Status::ok);
  idle(70s);
  EXPECT_FALSE(mount_can_lock() || mount_can_write());
}

TEST_F(TwoGateways, what_nobody_reclaims_after_a_move_is_lost) {
  ASSERT_EQ(lock(open_file("a", 3, 2), 0, 10, "p"), Status::ok);
  wait(nfs4.dismiss({"10.0.0.100"}));
  idle(91s);
  EXPECT_TRUE(mount_can_lock() && mount_can_write());
  reopen(second.nfs4, "one", 2);
  EXPECT_EQ(status, Status::reclaim_bad);
}

TEST_F(TwoGateways, a_lock_from_a_gateway_of_an_older_release_is_reclaimed) {
  client::Options options;
  options.leaves_locks = true;
  const auto older = cluster.mount(node, options);
  ASSERT_TRUE(run(older->start()));
  ASSERT_TRUE(*run(older->set_lock(run(older->open(inode, {}))->handle, {.owner = 1, .exclusive = true})));
  older->leave_locks();
  ASSERT_TRUE(run(older->stop()));
  EXPECT_EQ(reclaim(reopen(nfs4, "two")), Status::ok);
}

TEST_F(TwoGateways, a_read_lock_under_a_delegation_survives_only_if_the_file_is_unchanged) {
  idle(100s);
  const Stateid opened = reopen(second.nfs4, "one", 0, 1);
  lock_as(1, opened, true);
  EXPECT_EQ(status, Status::ok);
  ASSERT_TRUE(mount_can_write());
  lock_as(1, reopen(second.nfs4, "two", 0, 1), true);
  EXPECT_EQ(status, Status::reclaim_bad);
}

TEST_F(TwoGateways, a_lock_survives_the_upgrade_of_its_open) {
  lock_as(1, open_file("a", 1), false);
  open_file("a", 3);
  idle(10s);
  EXPECT_FALSE(mount_can_lock());
}

TEST_F(TwoGateways, flock_on_a_mount_conflicts_with_a_lock_on_the_whole_file) {
  const Stateid opened = open_file("a");
  ASSERT_EQ(lock(opened, 0, 10, "p"), Status::ok);
  EXPECT_TRUE(mount_can_lock(true));
  ASSERT_EQ(lock(opened, 0, kWholeFile, "p"), Status::ok);
  EXPECT_FALSE(mount_can_lock(true));
  close(opened);
  ASSERT_TRUE(*run(mount->set_lock(mounted, {.owner = 8, .flock = true})));
  EXPECT_EQ(lock(open_file("a"), 0, kWholeFile, "p"), Status::denied);
  EXPECT_TRUE(mount_can_lock()) << "between mounts, flock and fcntl stay independent";
}

TEST_F(TwoGateways, a_deny_mode_holds_everywhere) {
  const Stateid earlier = open_file("a");
  const std::pair first(session, sequence_);
  serving = &second.nfs4;
  session = begin_session("two");
  const Stateid holder = open_file("a", 3, 3);
  EXPECT_EQ(try_write(holder), Status::ok);
  EXPECT_EQ(try_write({}), Status::locked);
  const std::pair holding(session, sequence_);
  serving = &nfs4;
  std::tie(session, sequence_) = first;
  EXPECT_EQ(try_write(earlier), Status::locked);
  close(earlier);
  for (const u32 denies : {0u, 3u}) {
    open_file("a", 1, denies);
    EXPECT_EQ(status, Status::share_denied);
  }
  EXPECT_EQ(write3(), v3::Status::access);
  EXPECT_FALSE(run(mount->write(mounted, 0, Buffer::copy_of(std::string("m")))));
  EXPECT_FALSE(run(mount->open(inode, {})));
  EXPECT_FALSE(run(mount->set_attributes(inode, {.size = 0})));
  EXPECT_FALSE(run(mount->allocate(mounted, {.length = 100})));
  serving = &second.nfs4;
  std::tie(session, sequence_) = holding;
  close(holder);
  EXPECT_EQ(write3(), v3::Status::ok);
  EXPECT_TRUE(mount_can_write());
}

TEST_F(TwoGateways, nlm_locks_and_shares_follow_the_same_rules) {
  nlm::LockManager here(context, nfs4.opens()), there(second.context, second.nfs4.opens());
  const Buffer owner = Buffer::copy_of(std::string("owner"));
  nlm::LockArgs args{{}, false, true, {"guest", file, owner, 1, {0, 10}}, true, 3};
  EXPECT_EQ(ask_nlm(here, nlm::Procedure::lock, args), nlm::Status::denied);
  args.reclaim = false;
  EXPECT_EQ(ask_nlm(here, nlm::Procedure::lock, args), nlm::Status::granted);
  here.locks().dismiss({peer});
  idle(2s);
  EXPECT_FALSE(mount_can_lock());
  args.reclaim = true;
  EXPECT_EQ(ask_nlm(there, nlm::Procedure::lock, args), nlm::Status::granted);
  const nlm::Share share{{}, "guest", file, owner, v4::kWrite, v4::kBoth, false};
  EXPECT_EQ(ask_nlm(here, nlm::Procedure::share, share), nlm::Status::granted);
  EXPECT_EQ(write3(), v3::Status::ok);
  EXPECT_EQ(ask_nlm(there, nlm::Procedure::share, share), nlm::Status::denied);
  ask_nlm(here, nlm::Procedure::unshare, share);
  EXPECT_TRUE(mount_can_write());
  wait(here.locks().stop());
  wait(there.locks().stop());
}

TEST_F(TwoGateways, a_waiting_client_is_notified) {
  struct Callbacks final : ClientCalls {
    Task<Result<Buffer>> call(OutgoingCall, runtime::Duration) override {
      ++count;
      co_return Buffer::copy_of(std::string(4, '\0'));
    }
    bool has_ended() const override { return false; }
    int count = 0;
  };
  const auto callbacks = std::make_shared<Callbacks>();
  connection = callbacks;
  session = begin_session("two");
  ASSERT_TRUE(*run(mount->set_lock(mounted, {.owner = 8})));
  lock_as(4, open_file("a"), false);
  idle(17s);
  EXPECT_EQ(callbacks->count, 0);
  ASSERT_TRUE(run(mount->unlock(mounted, {.owner = 8})));
  idle(1s);
  EXPECT_EQ(callbacks->count, 1);
}

TEST_F(TwoGateways, a_stateid_is_freed_after_its_last_range) {
  Stateid locked = lock_as(2, open_file("a"), false);
  locked.sequence = 0;
  for (const u64 offset : {0u, 5u}) {
    on(file, Op::unlock, u32{2}, u32{0}, locked, offset, u64{5});
    on(file, Op::free_stateid, locked);
    EXPECT_EQ(status, offset == 0 ? Status::locks_held : Status::ok);
  }
}

TEST_F(TwoGateways, a_directory_change_is_atomic_only_if_it_was_alone) {
  idle(1s);
  XdrReader in = on(root(), Op::create, u32{2}, std::string("d"), v4::Values());
  const v4::Change alone = read_xdr<v4::Change>(in).value();
  EXPECT_TRUE(alone.atomic);
  EXPECT_NE(alone.before, alone.after);
  for (const bool by_mount : {true, false}) {
    detail::DirectoryChange change(context.directory_changes, *fs, meta::kRootInode);
    wait(change.begin());
    EXPECT_TRUE(run(change.finish()).before);
    if (by_mount)
      ASSERT_TRUE(run(mount->remove_directory(meta::kRootInode, "d", {})));
    else
      open_file("b");
    EXPECT_FALSE(run(change.finish()).before);
  }
}

TEST_F(TwoGateways, each_address_is_a_server_of_its_own) {
  const auto exchange = [&] {
    XdrReader in = ask(std::move(
        Operations().then(Op::exchange_id, v4::Verifier(), std::string("one"), u32{0}, u32{0}, u32{0})));
    skip(in, Op::exchange_id);
    const u64 client = read_xdr<u64>(in).value();
    for (int i = 0; i < 5; ++i) in.number();
    return std::pair(client, read_xdr<std::string>(in).value());
  };
  const auto floating = exchange();
  EXPECT_EQ(exchange(), floating);
  local_address = "10.0.0.3:2049";
  EXPECT_NE(exchange().first, floating.first);
  EXPECT_NE(exchange().second, floating.second);
}

TEST_F(TwoGateways, layouts_name_the_mounted_gateway_by_its_floating_address) {
  for (u64 request = 1; request <= 8; ++request, idle(1s))
    ASSERT_TRUE(run(cluster.router.call(
        ShardId{0}, meta::AskForAddresses{1, request, "second", {{"10.0.0.100", true, 0}}, {}})));
  ASSERT_TRUE(run(second.context.addresses.look({})));
  serving = &second.nfs4;
  session = begin_session("two");
  serving->learn({{{1, "10.0.0.1:2049"}, {2, "10.0.0.2:2049"}}, true});
  serving->set_data_address("10.0.0.2:2049");
  const auto address_of = [&](u64 id) {
    XdrReader in = on(file, Op::get_device, v4::DataServers::id_of({id, ""}), v4::kFlexibleFiles, u32{4096},
                      v4::Bitmap());
    in.number();
    XdrReader body(read_xdr<Buffer>(in).value());
    return read_xdr<v4::Device>(body).value().addresses.at(0).address;
  };
  EXPECT_EQ(address_of(1), "10.0.0.1.8.1");
  EXPECT_EQ(address_of(2), "10.0.0.100.8.1");
}

TEST_F(TwoGateways, export_options_apply_to_each_request) {
  export_options = {{meta::ClientPorts::reserved, 1, 2, {"0.0.0.0/0"}}};
  refresh();
  EXPECT_EQ(write3(), v3::Status::access);
  EXPECT_EQ(try_write({}), Status::access);
  reserved_port = true;
  EXPECT_EQ(try_write({}), Status::ok);
  peer = "192.0.2.1";
  EXPECT_EQ(try_write({}), Status::read_only);
}

TEST_F(TwoGateways, a_new_export_is_found_at_once_and_a_link_needs_both_sides_writable) {
  on(root(), Op::create, u32{2}, std::string("d"), v4::Values());
  rules.push_back({"other", "d", {"10.0.0.0/8"}, true, meta::Squash::none});
  on(v4::Top::handle_of(""), Op::lookup, std::string("other"));
  ASSERT_EQ(status, Status::ok);
  const Share& read_only = *context.exports.all().at(1);
  Operations link = with_session();
  link.then(Op::put_handle, context.handle_of(read_only, *run(fs->get_attributes(inode))));
  ask(std::move(link.then(Op::save_handle).then(Op::put_handle, root()).then(Op::link, std::string("b"))));
  EXPECT_EQ(status, Status::read_only);
  XdrWriter link3;
  link3.put(file);
  link3.put(context.handle_of(read_only, read_only.root));
  link3.put(std::string("b"));
  EXPECT_EQ(static_cast<v3::Status>(answer(nfs3, call(15, std::move(link3))).number()),
            v3::Status::read_only);
}

}  // namespace two_gateways_test
}  // namespace claudefs::access::nfs
