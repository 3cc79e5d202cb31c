// Goal: clients of NFS 4.1 get sessions whose requests happen once, and opens and locks that hold. Method:
// compounds as a kernel makes them, over the real client library and metadata.
#include <algorithm>
#include <cstdlib>
#include <fstream>

#include "access/nfs/tests/nfs4_client.h"
#include "base/tests/with_mutant.h"

namespace claudefs::access::nfs {
namespace nfs4_test {

using namespace std::chrono_literals;
using testing::Operations;
using v4::Op;
using v4::Stateid;
using v4::Status;

class Nfs4Test : public testing::Nfs4Client {};

TEST_F(Nfs4Test, writes_what_another_client_reads) {
  const Stateid id = open_file("a");
  ASSERT_EQ(status, Status::ok);
  Operations write = with_session();
  write.then(Op::put_handle, file).then(Op::write, id, u64{0}, u32{2}, std::string("hello"));
  ask(std::move(write));
  EXPECT_EQ(status, Status::ok);
  Operations read = with_session();
  read.then(Op::put_handle, file).then(Op::read, id, u64{1}, u32{100});
  XdrReader in = ask(std::move(read));
  skip_sequence(in);
  skip(in, Op::put_handle);
  skip(in, Op::read);
  EXPECT_EQ(in.number(), 1u);
  EXPECT_EQ(read_xdr<std::string>(in), "ello");
}

TEST_F(Nfs4Test, a_clone_is_durable_though_its_chunks_are_too_new_for_the_index) {
  const Stateid from = open_file("a");
  write(from, std::string(20'000, 'x'));
  commit();
  const Buffer source = file;
  cluster.router.references.clear();
  const Stateid to = open_file("b");
  Operations clone = with_session();
  clone.then(Op::put_handle, source).then(Op::save_handle).then(Op::put_handle, file);
  ask(std::move(clone.then(Op::clone, from, to, u64{0}, u64{0}, u64{0})));
  ASSERT_EQ(status, Status::ok);
  const meta::GetAttributes get{sim::run(world, node, fs->resolve("b")).value()->id};
  EXPECT_EQ(sim::run(world, node, cluster.router.call(ShardId{0}, get)).value()->inode.size, 20'000u);
}

TEST_F(Nfs4Test, every_change_of_content_drops_the_privileges_of_a_program) {
  const Stateid from = open_file("a");
  write(from, "other code");
  const Buffer source = file;
  const Stateid to = open_file("b");
  const InodeId program = sim::run(world, node, fs->resolve("b")).value()->id;
  const auto give = [&](InodeId inode, u16 mode) {
    client::AttributeChange change;
    change.mode = mode;
    ASSERT_TRUE(sim::run(world, node, fs->set_attributes(inode, change)).value());
    ASSERT_TRUE(
        sim::run(world, node,
                 fs->set_xattr(inode, "security.capability", Buffer::zeros(20), meta::XattrMode::set, {}))
            .value());
  };
  give(sim::run(world, node, fs->resolve("a")).value()->id, 0644);
  const auto change_by = [&](Op op) {
    Operations all = with_session();
    all.then(Op::put_handle, source).then(Op::save_handle).then(Op::put_handle, file);
    if (op == Op::write)
      all.then(op, to, u64{0}, u32{0}, std::string("other code"));
    else if (op == Op::clone)
      all.then(op, from, to, u64{0}, u64{0}, u64{0});
    else if (op == Op::copy)
      all.then(op, from, to, u64{0}, u64{0}, u64{0}, true, true, u32{0});
    else
      all.then(op, to, u64{0}, u64{100});
    ask(std::move(all));
  };
  struct Case {
    u32 user;
    u16 before, after;
  };
  for (const Case each : {Case{0, 06777, 06777}, Case{1000, 06777, 0777}, Case{1000, 0777, 0777}}) {
    who.uid = each.user;
    for (const Op op : {Op::write, Op::clone, Op::copy, Op::allocate, Op::deallocate}) {
      SCOPED_TRACE(
          fmt::format("user {}, mode {:o}, operation {}", each.user, each.before, static_cast<u32>(op)));
      give(program, each.before);
      change_by(op);
      ASSERT_EQ(status, Status::ok);
      const client::Inode now = *sim::run(world, node, fs->get_attributes(program)).value();
      EXPECT_EQ(now.mode, each.after);
      EXPECT_EQ(now.flags & meta::kHasCapability, 0u);
    }
  }
}

// RFC 8276: Linux uses extended attributes only where ACCESS allows it.
TEST_F(Nfs4Test, access_says_who_may_use_extended_attributes) {
  open_file("a");
  Operations all = with_session();
  all.then(Op::put_handle, file).then(Op::access, u32{0xffff});
  XdrReader in = ask(std::move(all));
  ASSERT_EQ(status, Status::ok);
  skip_sequence(in);
  skip(in, Op::put_handle);
  skip(in, Op::access);
  EXPECT_EQ(in.number(), 511u) << "supported";
  EXPECT_EQ(in.number() & (64u | 128u | 256u), 64u | 128u | 256u);
}

TEST_F(Nfs4Test, a_request_that_comes_twice_is_done_once) {
  open_file("a");
  Operations all = with_session();
  all.then(Op::put_handle, root()).then(Op::remove, std::string("a"));
  const Call remove = call(1, std::move(all).finish());
  const Buffer first = Buffer::join(sim::run(world, node, nfs4.answer(remove)).value().body);
  const Buffer second = Buffer::join(sim::run(world, node, nfs4.answer(remove)).value().body);
  EXPECT_EQ(first, second);
  XdrReader in(second);
  EXPECT_EQ(in.number(), 0u);
}

TEST_F(Nfs4Test, opens_and_locks_keep_others_out) {
  const Stateid id = open_file("a", 3, 2);  // nobody else may write
  ASSERT_EQ(status, Status::ok);
  EXPECT_EQ(lock(id, 0, 10, "program"), Status::ok);
  open_file("a", 2, 0, "other");
  EXPECT_EQ(status, Status::share_denied);
  const Stateid reading = open_file("a", 1, 0, "other");
  ASSERT_EQ(status, Status::ok);
  EXPECT_EQ(lock(reading, 0, 10, "other"), Status::open_mode) << "who only reads takes no lock for writing";
  session = begin_session("two");
  open_file("a", 2, 0);
  EXPECT_EQ(status, Status::share_denied) << "also of another client";
  world.run_for(15s);
  session = begin_session("three");
  open_file("a", 2, 0);
  EXPECT_EQ(status, Status::share_denied) << "its last call may be on its way";
  world.run_for(6s);
  open_file("a", 2, 0);
  EXPECT_EQ(status, Status::ok) << "a client that is silent for long is in nobody's way";
}

TEST_F(Nfs4Test, an_open_that_is_refused_does_not_empty_the_file) {
  const Stateid alone = open_file("a", 3, 2);
  write(alone, "precious");
  const auto look = [&] { return *sim::run(world, node, fs->lookup(meta::kRootInode, "a")).value(); };
  const auto size_after_open = [&](u32 access) {
    v4::Values no_size;
    v4::add(no_size.which, v4::kSize);
    no_size.bytes = Buffer::copy_of(std::string(sizeof(u64), '\0'));
    Operations all = with_session();
    all.then(Op::put_handle, root());
    all.then(Op::open, u32{0}, access, u32{0}, u64{0}, std::string("other"), u32{1}, u32{0}, no_size, u32{0},
             std::string("a"));
    ask(std::move(all));
    return look().size;
  };
  for (const u32 access : {1u, 2u}) {
    EXPECT_EQ(size_after_open(access), 8u);
    EXPECT_EQ(status, Status::share_denied);
  }
  ASSERT_EQ(close(alone), Status::ok);
  who.uid = 1000;
  for (const u16 mode : std::array<u16, 3>{0400, 0200, 0600}) {
    ASSERT_TRUE(sim::run(world, node, fs->set_attributes(look().id, {.mode = mode, .uid = 1000})).value());
    EXPECT_EQ(size_after_open(3), mode == 0600 ? 0u : 8u);
    EXPECT_EQ(status == Status::ok, mode == 0600);
  }
}

TEST_F(Nfs4Test, a_gateway_that_stood_still_does_not_blame_its_clients) {
  wait(nfs4.look_after());
  open_file("a", 3, 2);
  ASSERT_EQ(status, Status::ok);
  world.run_for(40s);
  session = begin_session("two");
  open_file("a", 2, 0);
  EXPECT_EQ(status, Status::share_denied);
  for (int i = 0; i < 21; ++i) {
    world.run_for(1s);
    wait(nfs4.look_after());
  }
  open_file("a", 2, 0);
  EXPECT_EQ(status, Status::ok);
}

// The gateway was silent for some seconds, and lives. Its clients must not find their files unusable.
TEST_F(Nfs4Test, who_had_locks_when_the_cluster_lost_the_gateway_begins_anew) {
  wait(nfs4.follow_lost_sessions());
  const Stateid opened = open_file("a");
  ASSERT_EQ(lock(opened, 0, 10, "program"), Status::ok);
  const u32 with_lock_sequence = sequence_;
  const v4::SessionId with_lock = session, without = begin_session("two");
  meta::TestLock test;
  test.inode = sim::run(world, node, fs->resolve("a")).value()->id;
  test.lock.exclusive = true;
  const auto found = sim::run(world, node, cluster.router.call(ShardId{0}, test)).value();
  ASSERT_TRUE(found && found->in_the_way.size() == 1);
  const meta::FenceSession end{found->in_the_way[0].session};
  ASSERT_TRUE(sim::run(world, node, cluster.router.call(ShardId{0}, end)).value());
  ASSERT_TRUE(world.run_until([&] { return fs->lease_stats().sessions_lost != 0; }, 10s));
  session = with_lock;
  sequence_ = with_lock_sequence;
  Operations late = with_session();
  late.then(Op::put_handle, file).then(Op::write, opened, u64{0}, u32{2}, std::string("late"));
  ask(std::move(late));
  EXPECT_EQ(status, Status::delay) << "an error would reach the program";
  wait(nfs4.follow_lost_sessions());
  session = without;
  sequence_ = 1;
  ask(with_session());
  EXPECT_EQ(status, Status::ok) << "it had no lock";
  session = with_lock;
  sequence_ = with_lock_sequence + 1;
  ask(with_session());
  EXPECT_EQ(status, Status::bad_session);
  session = begin_session("one", {});
  const Stateid again = open_file("a");
  ASSERT_EQ(status, Status::ok);
  EXPECT_EQ(lock(again, 0, 10, "program"), Status::ok);
  write(again, "goes on");
}

// Both wait for the file to be opened in the cluster, after nothing was in the way of either.
TEST_F(Nfs4Test, of_two_that_open_at_once_and_deny_each_other_one_gets_it) {
  ASSERT_EQ(close(open_file("a")), Status::ok);
  world.run_for(10s);
  wait(context.open.close_idle());
  write_elsewhere("a");  // so that the gateway has to ask before it opens the file
  const v4::SessionId other = begin_session("two");
  std::vector<Operations> opens;
  for (const v4::SessionId& each : {begin_session("three"), other}) {
    Operations all;
    all.then(Op::sequence, each, u32{2}, u32{0}, u32{0}, true).then(Op::put_handle, file);
    all.then(Op::open, u32{0}, u32{3}, u32{3}, u64{0}, std::string("program"), u32{0}, u32{4});
    opens.push_back(std::move(all));
  }
  std::vector<Status> said = ask_at_once(std::move(opens));
  std::ranges::sort(said);
  EXPECT_EQ(said, (std::vector{Status::ok, Status::share_denied}));
}

// As after a restart of the gateway in a machine room. Work that grows with the square would take minutes.
// CFS_CROWD=10000 runs it with so many clients, and shows the memory.
TEST_F(Nfs4Test, a_crowd_of_clients_has_many_files_open) {
  const char* size = std::getenv("CFS_CROWD");
  const int clients = size == nullptr ? 1000 : std::atoi(size);
  constexpr int kFilesEach = 10;
  for (int i = 0; i < clients; ++i) {
    session = begin_session(fmt::format("client {}", i));
    for (int n = 0; n < kFilesEach; ++n) {
      open_file(fmt::format("{} {}", i, n), 3, 2);
      ASSERT_EQ(status, Status::ok);
    }
  }
  EXPECT_EQ(context.open.size(), static_cast<std::size_t>(clients * kFilesEach));
  open_file("0 0", 2, 0, "other");
  EXPECT_EQ(status, Status::share_denied);
  if (size == nullptr) return;
  std::ifstream about("/proc/self/status");
  for (std::string line; std::getline(about, line);)
    if (line.starts_with("VmRSS")) fmt::print("{}\n", line);
}

TEST_F(Nfs4Test, clients_that_only_introduce_themselves_take_bounded_memory) {
  v4::Clients clients(node, context.detached);
  const auto introduce = [&](int i) {
    return clients.introduce(Buffer::copy_of(fmt::format("client {}", i)), {}, who, false).client;
  };
  const v4::ClientPtr known = introduce(0);
  wait(clients.confirm(known));
  const v4::ClientPtr oldest = introduce(1);
  for (int i = 2; i < 20'000; ++i) introduce(i);
  EXPECT_EQ(clients.size(), 1u + 16'384u);
  EXPECT_EQ(clients.find(oldest->id), nullptr);
  EXPECT_EQ(clients.find(known->id), known);
}

TEST_F(Nfs4Test, a_lock_is_that_of_the_cluster) {
  const Stateid id = open_file("a");
  ASSERT_EQ(lock(id, 5, 10, "program"), Status::ok);
  const std::unique_ptr<client::FileSystem> mount = cluster.mount(node);
  ASSERT_TRUE(sim::run(world, node, mount->start()).value());
  const client::Inode inode = sim::run(world, node, mount->resolve("a")).value().value();
  client::OpenFlags flags;
  flags.write = true;
  const client::HandleId handle = sim::run(world, node, mount->open(inode.id, flags)).value()->handle;
  client::Lock wanted;
  wanted.owner = 1;
  wanted.exclusive = true;
  wanted.end = 4;
  EXPECT_TRUE(sim::run(world, node, mount->set_lock(handle, wanted)).value().value());
  wanted.end = 5;
  EXPECT_FALSE(sim::run(world, node, mount->set_lock(handle, wanted)).value().value());
  EXPECT_TRUE(sim::run(world, node, mount->release(handle)).value());
  EXPECT_TRUE(sim::run(world, node, mount->stop()).value());
}

TEST_F(Nfs4Test, a_client_that_has_restarted_loses_what_it_had_open) {
  const Stateid before = open_file("a", 3, 3);
  ASSERT_EQ(status, Status::ok);
  ASSERT_EQ(lock(before, 0, 10, "program"), Status::ok);
  session = begin_session("one", v4::Verifier{std::byte{1}});
  const Stateid now = open_file("a", 3, 3, "other");
  EXPECT_EQ(status, Status::ok);
  EXPECT_EQ(lock(now, 0, 10, "other"), Status::ok);
}

// The cluster gives the lock when nobody would give it back any more.
TEST_F(Nfs4Test, a_lock_that_comes_after_its_file_was_closed_ends_at_once) {
  const Stateid id = open_file("a");
  std::vector<Operations> both{locking(id, 0, 10, "program")};
  both.emplace_back().then(Op::sequence, session, u32{1}, u32{1}, u32{0}, true);
  both.back().then(Op::put_handle, file).then(Op::close, u32{0}, id);
  EXPECT_EQ(ask_at_once(std::move(both)), (std::vector{Status::bad_stateid, Status::ok}));
  EXPECT_EQ(lock(open_file("a"), 0, 10, "other"), Status::ok);
}

TEST_F(Nfs4Test, a_loss_of_what_was_written_changes_the_verifier) {
  const Stateid id = open_file("a");
  const v4::Verifier verifier = write(id, std::string(50'000, 'x'));
  EXPECT_EQ(commit(), verifier);
  EXPECT_EQ(write(id, std::string(50'000, 'y')), verifier);
  cluster.chunks->store_failure = Errc::io_error;
  EXPECT_EQ(close(id), Status::ok);
  world.run_for(10s);
  wait(context.open.close_idle());
  cluster.chunks->store_failure.reset();
  EXPECT_NE(commit(), verifier) << "the client believes that its content is durable";
}

TEST_F(Nfs4Test, goes_down_from_the_top_to_an_export) {
  rules[0].directory = "deep/er";
  client::NewNode directory;
  directory.parent = fs->volume().root;
  directory.name = "deep";
  directory.mode = 0755;
  directory.parent = sim::run(world, node, fs->make_directory(directory)).value()->id;
  directory.name = "er";
  ASSERT_TRUE(sim::run(world, node, fs->make_directory(directory)).value());
  refresh();
  Operations down = with_session();
  down.then(Op::put_root).then(Op::lookup, std::string("default")).then(Op::lookup, std::string("deep"));
  down.then(Op::lookup, std::string("er")).then(Op::get_handle);
  XdrReader in = ask(std::move(down));
  ASSERT_EQ(status, Status::ok);
  skip_sequence(in);
  for (const Op op : {Op::put_root, Op::lookup, Op::lookup, Op::lookup, Op::get_handle}) skip(in, op);
  EXPECT_EQ(read_xdr<Buffer>(in), root());
  peer = "192.0.2.1";
  Operations other = with_session();
  other.then(Op::put_root).then(Op::lookup, std::string("default"));
  ask(std::move(other));
  EXPECT_EQ(status, Status::no_entry);
}

TEST_F(Nfs4Test, an_export_within_another_has_its_own_rules) {
  client::NewNode directory;
  directory.parent = fs->volume().root;
  directory.name = "inner";
  directory.mode = 0755;
  ASSERT_TRUE(sim::run(world, node, fs->make_directory(directory)).value());
  rules[0].read_only = true;
  rules.push_back({"default", "inner", {"10.0.0.0/8"}, false, meta::Squash::none});
  refresh();
  for (const bool inner : {true, false}) {
    Operations make = with_session();
    make.then(Op::put_root).then(Op::lookup, std::string("default"));
    if (inner) make.then(Op::lookup, std::string("inner"));
    make.then(Op::create, u32{2}, std::string("new"), v4::Bitmap(), Buffer());
    ask(std::move(make));
    EXPECT_EQ(status, inner ? Status::ok : Status::read_only);
  }
}

struct Sample {
  Buffer of;
  Operations operation;
};
// An operation of each kind, for a file that is open.
std::vector<Sample> samples(const Buffer& root, const Buffer& file, const Stateid& id) {
  const std::string name = "a", other = "b", text = "text";
  const v4::Bitmap all(3, ~u32{0}), size{1u << v4::kSize};
  const std::string five("\0\0\0\0\0\0\0\5", 8);
  std::vector<Sample> out;
  const auto add = [&out](const Buffer& of, Op op, const auto&... fields) {
    out.push_back({of, std::move(Operations().then(op, fields...))});
  };
  add(file, Op::get_attributes, all);
  add(file, Op::set_attributes, id, size, five);
  add(file, Op::access, u32{63});
  add(file, Op::is_same, size, five);
  add(file, Op::read, id, u64{1}, u32{100});
  add(file, Op::write, id, u64{3}, u32{0}, text);
  add(file, Op::commit, u64{0}, u32{0});
  add(file, Op::lock, u32{2}, false, u64{0}, u64{9}, true, u32{0}, id, u32{0}, u64{0}, name);
  add(file, Op::test_lock, u32{2}, u64{0}, u64{9}, u64{0}, name);
  add(file, Op::seek, id, u64{0}, u32{1});
  add(file, Op::allocate, id, u64{0}, u64{4096});
  add(file, Op::deallocate, id, u64{0}, u64{4096});
  add(file, Op::copy, id, id, u64{0}, u64{2}, u64{2}, true, true, u32{0});
  add(file, Op::set_xattr, u32{0}, name, text);
  add(file, Op::get_xattr, name);
  add(file, Op::list_xattrs, u64{0}, u32{1000});
  add(file, Op::test_stateids, std::vector{id, id});
  add(file, Op::downgrade, id, u32{0}, u32{1}, u32{0});
  add(root, Op::open, u32{0}, u32{3}, u32{0}, u64{0}, name, u32{1}, u32{0}, size, five, u32{0}, other);
  add(root, Op::create, u32{5}, other, name, v4::Bitmap(), std::string());
  add(root, Op::lookup, name);
  add(root, Op::read_directory, u64{0}, v4::Verifier{}, u32{1000}, u32{1000}, all);
  add(root, Op::rename, other, name);
  add(root, Op::link, other);
  add(root, Op::remove, other);
  return out;
}

std::string mutated(std::string bytes, runtime::Random& random) {
  for (u64 left = random.between(1, 3); left != 0 && !bytes.empty(); --left) {
    const std::size_t at = random.between(0, bytes.size() - 1), word = at & ~std::size_t{3};
    const std::string copied = bytes.substr(random.between(0, bytes.size() - 1) & ~std::size_t{3}, 16);
    switch (random.between(0, 4)) {
      case 0:
        bytes[at] = static_cast<char>(random.next());
        break;
      case 1:  // numbers at the edge, and lengths that are lies
        bytes.replace(word, 4, random.between(0, 1) == 0 ? "\xff\xff\xff\xff" : "\x7f\xff\xff\xff");
        break;
      case 2:
        bytes.resize(at);
        break;
      case 3:
        bytes.insert(word, copied);
        break;
      default:
        bytes.erase(word, 4);
    }
  }
  return bytes;
}

// CFS_MUTATIONS=100000 makes so many.
TEST_F(Nfs4Test, requests_with_errors_harm_nobody_else) {
  const char* many = std::getenv("CFS_MUTATIONS");
  const int count = many == nullptr ? 3000 : std::atoi(many);
  const auto put = [this](const std::string& text) {
    const Stateid id = open_file("of another");
    Operations write = with_session();
    ask(std::move(write.then(Op::put_handle, file).then(Op::write, id, u64{0}, u32{2}, text)));
    EXPECT_EQ(status, Status::ok);
    EXPECT_EQ(close(id), Status::ok);
  };
  put("whole");
  const Buffer guarded = file;
  auto random = world.stream("mutations");
  for (int i = 0; i < count; ++i) {
    if (i % 100 == 0)
      session = begin_session("client", v4::Verifier{std::byte(i / 100), std::byte(i / 25600)});
    const Stateid id = open_file("a");
    const std::vector<Sample> all = samples(root(), file, id);
    const Sample& one = all[random.between(0, all.size() - 1)];
    Operations request = with_session();
    request.then(Op::put_handle, one.of).then(Op::save_handle);
    ask(std::move(request.then(one.operation.with(mutated(one.operation.bytes(), random)))));
    EXPECT_NE(results, 0u) << i;
    ASSERT_FALSE(HasFailure()) << "after " << i;
  }
  Operations read = with_session();
  XdrReader in = ask(std::move(read.then(Op::put_handle, guarded).then(Op::read, Stateid(), u64{0}, u32{9})));
  ASSERT_EQ(status, Status::ok);
  skip_sequence(in);
  skip(in, Op::put_handle);
  skip(in, Op::read);
  in.number();
  EXPECT_EQ(read_xdr<std::string>(in), "whole");
}

TEST_F(Nfs4Test, wrong_sequences_are_refused) {
  ask(std::move(Operations().then(Op::put_root)));
  EXPECT_EQ(status, Status::not_in_session);
  ask(std::move(Operations().then(Op::sequence, session, u32{5}, u32{0}, u32{0}, true)));
  EXPECT_EQ(status, Status::sequence_misordered);
  ask(std::move(Operations().then(Op::sequence, v4::SessionId{}, u32{1}, u32{0}, u32{0}, true)));
  EXPECT_EQ(status, Status::bad_session);
  ask(std::move(Operations().then(Op::sequence, session, u32{1}, u32{77}, u32{0}, true)));
  EXPECT_EQ(status, Status::bad_slot);
}

TEST_F(Nfs4Test, a_client_learns_which_security_it_needs) {
  security = {{meta::Security::krb5p, meta::Security::sys}};
  refresh();
  const std::string volume = "default";
  const auto look = [&](Op op) {
    Operations all = with_session();
    all.then(Op::put_root).then(op, volume);
    return ask(std::move(all));
  };
  look(Op::lookup);
  EXPECT_EQ(status, Status::ok);
  security = {{meta::Security::krb5p}};
  refresh();
  look(Op::lookup);
  EXPECT_EQ(status, Status::wrong_security);
  XdrReader in = look(Op::security);
  EXPECT_EQ(status, Status::ok);
  skip_sequence(in);
  skip(in, Op::put_root);
  skip(in, Op::security);
  EXPECT_EQ(in.number(), 1u);
  EXPECT_EQ(in.number(), 6u) << "RPCSEC_GSS";
  EXPECT_EQ(read_xdr<std::string>(in)->size(), 9u);
  EXPECT_EQ(in.number(), 0u);
  EXPECT_EQ(in.number(), 3u) << "privacy";
  Operations again = with_session();
  again.then(Op::put_handle, root()).then(Op::get_attributes, v4::Bitmap());
  ask(std::move(again));
  EXPECT_EQ(status, Status::wrong_security);
  who.by = meta::Security::krb5p;
  look(Op::lookup);
  EXPECT_EQ(status, Status::ok);
}

}  // namespace nfs4_test
}  // namespace claudefs::access::nfs
