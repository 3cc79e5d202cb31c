// A client of NFS 4 in tests: compounds as a kernel makes them, over the real client library and metadata.
#pragma once

#include "access/nfs/tests/nfs_server.h"
#include "access/nfs/v4/requests.h"

namespace claudefs::access::nfs::testing {

using v4::Op;
using v4::Operations;
using v4::Stateid;
using v4::Status;

class Nfs4Client : public NfsServer {
 protected:
  static constexpr u32 kCallbacks = 0x40000000;  // the program by which the client wants to be called
  void SetUp() override {
    NfsServer::SetUp();
    session = begin_session("one");
  }
  // Returns what comes behind the head; `status` is that of the whole.
  XdrReader ask(Operations operations) {
    XdrReader in = answer(*serving, call(1, std::move(operations).finish()));
    in.get(status);
    (void)read_xdr<std::string>(in);
    results = in.number();
    return in;
  }
  static void skip(XdrReader& in, Op op) {
    EXPECT_EQ(in.number(), static_cast<u32>(op));
    EXPECT_EQ(in.number(), 0u);
  }
  v4::SessionId begin_session(const std::string& name, v4::Verifier incarnation = {}, bool reclaims = false) {
    XdrReader in =
        ask(std::move(Operations().then(Op::exchange_id, incarnation, name, u32{0}, u32{0}, u32{0})));
    EXPECT_EQ(status, Status::ok);
    skip(in, Op::exchange_id);
    u64 client = 0;
    in.get(client);
    const u32 sequence = in.number();
    const v4::ChannelLimits limits{0, 100'000, 100'000, 10'000, 16, 4, {}};
    const u32 flags = connection == nullptr ? 0 : 2;  // it can be called
    Operations create;
    create.then(Op::create_session, client, sequence, flags, limits, limits, kCallbacks, u32{1}, u32{1},
                SystemCredentials{});
    XdrReader made = ask(std::move(create));
    EXPECT_EQ(status, Status::ok);
    skip(made, Op::create_session);
    v4::SessionId out{};
    made.get(out);
    sequence_ = 0;
    if (reclaims) return out;
    const v4::SessionId before = std::exchange(session, out);
    Operations ready = with_session();
    ready.then(Op::reclaim_complete, false);
    ask(std::move(ready));
    EXPECT_EQ(status, Status::ok);
    session = before;
    return out;
  }
  Operations with_session() {
    return std::move(Operations().then(Op::sequence, session, ++sequence_, u32{0}, u32{0}, true));
  }
  static void skip_sequence(XdrReader& in) {
    skip(in, Op::sequence);
    (void)read_xdr<v4::SessionId>(in);
    for (int i = 0; i < 5; ++i) in.number();
  }
  // Opens a file, which is made if it is not there.
  Stateid open_file(const std::string& name, u32 access = 3, u32 denies = 0,
                    const std::string& owner = "program") {
    Operations all = with_session();
    all.then(Op::put_handle, root());
    all.then(Op::open, u32{0}, access, denies, u64{0}, owner, u32{1}, u32{0}, u32{0}, u32{0}, u32{0}, name);
    all.then(Op::get_handle);
    XdrReader in = ask(std::move(all));
    if (status != Status::ok) return {};
    skip_sequence(in);
    skip(in, Op::put_handle);
    skip(in, Op::open);
    Stateid out;
    in.get(out);
    (void)read_xdr<v4::Change>(in);
    in.number();
    (void)read_xdr<v4::Bitmap>(in);
    in.number();
    skip(in, Op::get_handle);
    in.get(file);
    EXPECT_TRUE(in.ok());
    return out;
  }
  Status close(const Stateid& opened) {
    Operations all = with_session();
    all.then(Op::put_handle, file).then(Op::close, u32{0}, opened);
    ask(std::move(all));
    return status;
  }
  // A mount changes the file, and takes the gateway's leases.
  void write_elsewhere(const std::string& name) {
    const std::unique_ptr<client::FileSystem> mount = cluster.mount(node);
    ASSERT_TRUE(sim::run(world, node, mount->start()).value());
    const client::Inode inode = sim::run(world, node, mount->resolve(name)).value().value();
    client::OpenFlags flags;
    flags.write = true;
    const client::HandleId handle = sim::run(world, node, mount->open(inode.id, flags)).value()->handle;
    EXPECT_TRUE(sim::run(world, node, mount->write(handle, 0, Buffer::copy_of(std::string("x")))).value());
    EXPECT_TRUE(sim::run(world, node, mount->release(handle)).value());
    EXPECT_TRUE(sim::run(world, node, mount->stop()).value());
  }
  Operations locking(const Stateid& opened, u64 offset, u64 length, const std::string& owner,
                     bool reclaim = false) {
    Operations all = with_session();
    all.then(Op::put_handle, file);
    all.then(Op::lock, u32{2}, reclaim, offset, length, true, u32{0}, opened, u32{0}, u64{0}, owner);
    return all;
  }
  Status lock(const Stateid& opened, u64 offset, u64 length, const std::string& owner) {
    ask(locking(opened, offset, length, owner));
    return status;
  }
  // Both give the verifier of the server.
  v4::Verifier write(const Stateid& id, const std::string& text) {
    Operations all = with_session();
    XdrReader in = ask(std::move(all.then(Op::put_handle, file).then(Op::write, id, u64{0}, u32{0}, text)));
    skip_sequence(in);
    skip(in, Op::put_handle);
    skip(in, Op::write);
    EXPECT_EQ(in.number(), text.size());
    EXPECT_EQ(in.number(), 0u) << "it is durable already";
    return read_xdr<v4::Verifier>(in).value_or(v4::Verifier());
  }
  v4::Verifier commit() {
    Operations all = with_session();
    XdrReader in = ask(std::move(all.then(Op::put_handle, file).then(Op::commit, u64{0}, u32{0})));
    skip_sequence(in);
    skip(in, Op::put_handle);
    skip(in, Op::commit);
    return read_xdr<v4::Verifier>(in).value_or(v4::Verifier());
  }
  // Sends requests without waiting for one before the next. Returns the status of each.
  std::vector<Status> ask_at_once(std::vector<Operations> requests) {
    std::vector<Status> said(requests.size(), Status::server_fault);
    std::size_t left = requests.size();
    runtime::Scope scope(node.executor());
    for (std::size_t i = 0; i < requests.size(); ++i)
      scope.spawn([](v4::Nfs4* server, Call asked, Status* out, std::size_t* more) -> runtime::Task<void> {
        XdrReader in(Buffer::join((co_await server->answer(std::move(asked))).body));
        in.get(*out);
        --*more;
      }(&nfs4, call(1, std::move(requests[i]).finish()), &said[i], &left));
    EXPECT_TRUE(world.run_until([&] { return left == 0; }, std::chrono::seconds(10)));
    return said;
  }

  Status status = Status::ok;
  v4::Nfs4* serving = &nfs4;
  u32 results = 0;
  v4::SessionId session{};
  Buffer file;

  u32 sequence_ = 0;
};

}  // namespace claudefs::access::nfs::testing
