// Goal: clients of pNFS use all gateways, never several for what they write to one file, and leave out those
// that they cannot reach. Method: the operations on layouts of one gateway, and another gateway as data
// server.
#include "access/nfs/tests/nfs4_client.h"
#include "access/nfs/v4/layout_types.h"

namespace claudefs::access::nfs {
namespace pnfs_test {

using testing::Operations;
using v4::Op;
using v4::Stateid;
using v4::Status;

constexpr u64 kEnd = ~u64{0};
constexpr u64 kStep = 64 << 20;
const v4::LayoutFor kReading = v4::LayoutFor::reading, kWriting = v4::LayoutFor::writing;

class PnfsTest : public testing::Nfs4Client {
 protected:
  void SetUp() override {
    Nfs4Client::SetUp();
    nfs4.learn({{{1, "10.0.0.1:2049"}, {2, "10.0.0.2:2049"}, {3, "10.0.0.3:2049"}}, true});
  }
  struct Given {
    Stateid id;
    v4::Layout layout;
    v4::DataServer server;
  };
  Given get_layout(const Stateid& id, v4::LayoutFor use, u64 offset, u64 least = 4096) {
    Operations all = with_session();
    all.then(Op::put_handle, file)
        .then(Op::get_layout,
              v4::GetLayout{false, v4::kFlexibleFiles, use, offset, kEnd - offset, least, id, 4096});
    XdrReader in = ask(std::move(all));
    if (status != Status::ok) return {};
    skip_sequence(in);
    skip(in, Op::put_handle);
    skip(in, Op::get_layout);
    Given out;
    EXPECT_TRUE(read_xdr<bool>(in).value()) << "is returned when the file is closed";
    in.get(out.id);
    EXPECT_EQ(in.number(), 1u);
    in.get(out.layout);
    XdrReader body(out.layout.body);
    const auto content = read_xdr<v4::FlexibleFile>(body);
    EXPECT_TRUE(content && body.left() == 0 && content->mirrors.size() == 1);
    if (content) out.server = content->mirrors.at(0).servers.at(0);
    return out;
  }
  u64 server_of(const Stateid& id, v4::LayoutFor use, u64 offset) {
    u64 out = 0;
    std::memcpy(&out, get_layout(id, use, offset).server.device.data(), sizeof(out));
    return out;
  }
  void tell_error(const Stateid& id, const v4::DeviceId& device, Status why) {
    Operations all = with_session();
    const v4::PlaceError error{0, kEnd, id, {{device, why, static_cast<u32>(Op::write)}}};
    ask(std::move(all.then(Op::put_handle, file).then(Op::layout_error, error)));
    EXPECT_EQ(status, Status::ok);
  }
  std::optional<Stateid> return_layout(const Stateid& id, v4::LayoutFor use, u64 offset, u64 length) {
    Operations all = with_session();
    all.then(Op::put_handle, file)
        .then(Op::return_layout, false, v4::kFlexibleFiles, use, u32{1}, offset, length, id, std::string());
    XdrReader in = ask(std::move(all));
    EXPECT_EQ(status, Status::ok);
    skip_sequence(in);
    skip(in, Op::put_handle);
    skip(in, Op::return_layout);
    std::optional<Stateid> left;
    in.get(left);
    return left;
  }
};

TEST_F(PnfsTest, reads_of_one_file_use_all_gateways) {
  const Stateid id = open_file("a");
  std::set<u64> servers;
  for (u64 i = 0; i < 3; ++i) {
    const Given given = get_layout(id, kReading, i * kStep + 5000);
    EXPECT_EQ(given.layout.offset, i * kStep);
    EXPECT_EQ(given.layout.length, kStep);
    servers.insert(server_of(id, kReading, i * kStep));
  }
  EXPECT_EQ(servers, (std::set<u64>{1, 2, 3}));
  EXPECT_EQ(server_of(id, kReading, 3 * kStep), server_of(id, kReading, 0));
}

TEST_F(PnfsTest, a_file_is_written_at_one_gateway_and_others_elsewhere) {
  std::set<u64> servers;
  for (int i = 0; i < 32; ++i) {
    const Stateid id = open_file(fmt::format("file {}", i));
    const Given given = get_layout(id, kWriting, 5000);
    EXPECT_EQ(given.layout.offset, 0u);
    EXPECT_EQ(given.layout.length, kEnd);
    const u64 server = server_of(id, kWriting, 0);
    for (u64 part = 1; part < 4; ++part) EXPECT_EQ(server_of(id, kWriting, part * kStep), server);
    servers.insert(server);
  }
  EXPECT_EQ(servers.size(), 3u);
}

TEST_F(PnfsTest, what_a_data_server_writes_is_seen_here_at_once) {
  const std::unique_ptr<client::FileSystem> mount = cluster.mount(node);
  ASSERT_TRUE(sim::run(world, node, mount->start()).value());
  struct Other final : Volumes {
    client::FileSystem* files = nullptr;
    decltype(rules) all;
    decltype(std::declval<Volumes&>().exports()) exports() override { co_return all; }
    runtime::Task<Result<client::FileSystem*>> open(std::string) override { co_return files; }
  } volumes;
  volumes.files = mount.get();
  volumes.all = rules;
  detail::Context there{node, volumes, "secret"};
  v3::Nfs3 data_server{there};
  ASSERT_TRUE(sim::run(world, node, there.exports.refresh()).value());

  who = {true, 1000, 1000, {}};
  const Given given = get_layout(open_file("a"), kWriting, 0);
  ASSERT_EQ(status, Status::ok);
  EXPECT_EQ(given.server.user, "1000");
  EXPECT_EQ(given.server.group, "1000");
  XdrWriter write;
  write.put(given.server.handles.at(0));
  write.put(u64{100});
  write.put(u32{5});
  write.put(u32{0});
  write.put(std::string("hello"));
  EXPECT_EQ(answer(data_server, call(7, std::move(write))).number(), 0u);
  Operations all = with_session();
  v4::Bitmap size;
  v4::add(size, v4::kSize);
  XdrReader in = ask(std::move(all.then(Op::put_handle, file).then(Op::get_attributes, size)));
  skip_sequence(in);
  skip(in, Op::put_handle);
  skip(in, Op::get_attributes);
  const auto values = read_xdr<v4::Values>(in);
  XdrReader bytes(values->bytes);
  EXPECT_EQ(read_xdr<u64>(bytes), 105u);
  wait(there.open.close_idle(true));
  EXPECT_TRUE(sim::run(world, node, mount->stop()).value());
}

TEST_F(PnfsTest, a_server_that_a_client_cannot_reach_is_left_out_for_it) {
  const Stateid id = open_file("a");
  std::set<v4::DeviceId> lost;
  for (int i = 0; i < 3; ++i) {
    const Given given = get_layout(id, kWriting, 0);
    EXPECT_TRUE(lost.insert(given.server.device).second) << "it was named again";
    tell_error(given.id, given.server.device, Status::no_such_address);
  }
  get_layout(id, kWriting, 0);
  EXPECT_EQ(status, Status::no_layout);
  session = begin_session("another");
  get_layout(open_file("a"), kWriting, 0);
  EXPECT_EQ(status, Status::ok) << "others can reach them";
  world.run_for(std::chrono::seconds(61));
  get_layout(open_file("a"), kWriting, 0);
  EXPECT_EQ(status, Status::ok);
}

TEST_F(PnfsTest, a_client_that_cannot_reach_a_live_server_gets_no_more_layouts) {
  const Stateid id = open_file("a");
  const Given given = get_layout(id, kWriting, 0);
  tell_error(given.id, given.server.device, Status::no_such_address);
  world.run_for(std::chrono::seconds(70));
  wait(nfs4.recall_lost_layouts());
  get_layout(id, kWriting, 0);
  EXPECT_EQ(status, Status::no_layout);
}

TEST_F(PnfsTest, a_dead_server_does_not_end_pnfs) {
  const Stateid id = open_file("a");
  tell_error(get_layout(id, kWriting, 0).id, v4::DataServers::id_of({3, ""}), Status::no_such_address);
  nfs4.learn({{{1, "10.0.0.1:2049"}, {2, "10.0.0.2:2049"}}, true});
  world.run_for(std::chrono::seconds(70));
  wait(nfs4.recall_lost_layouts());
  get_layout(id, kWriting, 0);
  EXPECT_EQ(status, Status::ok);
}

TEST_F(PnfsTest, a_writer_with_a_lock_gets_no_layout) {
  const Stateid id = open_file("a");
  ASSERT_EQ(lock(id, 0, 1, "program"), Status::ok);
  get_layout(id, kWriting, 0);
  EXPECT_EQ(status, Status::no_layout);
}

TEST_F(PnfsTest, a_file_that_data_servers_refuse_is_used_here) {
  const Given given = get_layout(open_file("a"), kWriting, 0);
  tell_error(given.id, given.server.device, Status::stale);
  get_layout(given.id, kWriting, 0);
  EXPECT_EQ(status, Status::no_layout);
  get_layout(open_file("b"), kWriting, 0);
  EXPECT_EQ(status, Status::ok);
}

TEST_F(PnfsTest, who_may_not_write_gets_no_layout_for_it) {
  open_file("a");
  const Stateid reading = open_file("a", 1, 0, "reader");
  get_layout(reading, kWriting, 0);
  EXPECT_EQ(status, Status::open_mode);
  get_layout(reading, kReading, 0);
  EXPECT_EQ(status, Status::ok);
  get_layout({5, {}}, kReading, 0);
  EXPECT_EQ(status, Status::bad_stateid);
  get_layout(reading, kReading, kStep - 4096, 8192);
  EXPECT_EQ(status, Status::no_layout) << "it would not have all that the client needs";
  rules.at(0).read_only = true;
  refresh();
  get_layout(reading, kWriting, 0);
  EXPECT_EQ(status, Status::read_only);
}

TEST_F(PnfsTest, a_gateway_alone_gives_no_layouts) {
  const Stateid id = open_file("a");
  nfs4.learn({{{1, "10.0.0.1:2049"}}, true});
  get_layout(id, kReading, 0);
  EXPECT_EQ(status, Status::no_layout);
}

TEST_F(PnfsTest, layouts_are_returned_in_parts_or_whole) {
  const Stateid id = open_file("a");
  const Given first = get_layout(id, kReading, 0);
  EXPECT_EQ(first.id.sequence, 1u);
  const Given second = get_layout(first.id, kReading, kStep);
  EXPECT_EQ(second.id.sequence, 2u);
  EXPECT_EQ(second.id.other, first.id.other);
  EXPECT_EQ(return_layout(second.id, kReading, 0, kStep)->sequence, 3u);
  EXPECT_EQ(return_layout(second.id, v4::LayoutFor::any, 0, kEnd), std::nullopt);
  get_layout(second.id, kReading, 0);
  EXPECT_EQ(status, Status::bad_stateid);
  EXPECT_EQ(get_layout(id, kReading, 0).id.sequence, 1u);
}

// A client that can be called, and notes how.
class Called final : public ClientCalls {
 public:
  runtime::Task<Result<Buffer>> call(OutgoingCall what, runtime::Duration) override {
    EXPECT_EQ(what.program, 0x40000000u);
    XdrReader in(Buffer::join(what.arguments));
    (void)read_xdr<std::string>(in);
    for (int i = 0; i < 3; ++i) in.number();
    EXPECT_EQ(in.number(), 11u) << "CB_SEQUENCE";
    (void)read_xdr<v4::SessionId>(in);
    sequences.push_back(in.number());
    for (int i = 0; i < 4; ++i) in.number();
    EXPECT_EQ(in.number(), 5u) << "CB_LAYOUTRECALL";
    for (int i = 0; i < 4; ++i) in.number();
    file = read_xdr<Buffer>(in).value();
    (void)read_xdr<u64>(in);
    (void)read_xdr<u64>(in);
    in.get(layout);
    EXPECT_TRUE(in.ok() && in.left() == 0);
    if (is_deaf) co_return fail(Errc::timed_out);
    XdrWriter out;
    out.put(answers);
    co_return std::move(out).finish().front();
  }
  bool has_ended() const override { return ended; }
  std::vector<u32> sequences;
  Buffer file;
  Stateid layout;
  Status answers = Status::ok;
  bool is_deaf = false, ended = false;
};

TEST_F(PnfsTest, layouts_that_name_a_lost_gateway_are_taken_back) {
  const auto client = std::make_shared<Called>();
  connection = client;
  session = begin_session("called");
  const Given given = get_layout(open_file("a"), kWriting, 0);
  wait(nfs4.recall_lost_layouts());
  EXPECT_TRUE(client->sequences.empty()) << "all gateways are there";
  std::vector<meta::Gateway> left = nfs4.server().data_servers.all();
  std::erase_if(left, [&](const auto& one) { return v4::DataServers::id_of(one) == given.server.device; });
  nfs4.learn({left, true});
  client->is_deaf = true;
  wait(nfs4.recall_lost_layouts());
  client->is_deaf = false;
  client->answers = Status::delay;
  wait(nfs4.recall_lost_layouts());
  client->answers = Status::ok;
  wait(nfs4.recall_lost_layouts());
  wait(nfs4.recall_lost_layouts());
  EXPECT_EQ(client->sequences, (std::vector<u32>{1, 1, 2})) << "until the client has obeyed";
  EXPECT_EQ(client->file, file);
  EXPECT_EQ(client->layout.other, given.id.other);
  EXPECT_EQ(client->layout.sequence, given.id.sequence + 1);
  EXPECT_EQ(return_layout(client->layout, v4::LayoutFor::any, 0, kEnd), std::nullopt);
  const Given next = get_layout(open_file("a"), kWriting, 0);
  EXPECT_NE(next.server.device, given.server.device);
}

TEST_F(PnfsTest, a_client_that_can_no_longer_be_called_is_told_so) {
  const auto first = std::make_shared<Called>();
  connection = first;
  session = begin_session("called");
  const auto flags = [&] {
    XdrReader in = ask(with_session());
    skip(in, Op::sequence);
    (void)read_xdr<v4::SessionId>(in);
    for (int i = 0; i < 4; ++i) in.number();
    return in.number();
  };
  EXPECT_EQ(flags(), 0u);
  first->ended = true;
  EXPECT_EQ(flags(), 0x200u);
  connection = std::make_shared<Called>();
  XdrReader bound = ask(std::move(Operations().then(Op::bind_connection, session, u32{3}, false)));
  skip(bound, Op::bind_connection);
  (void)read_xdr<v4::SessionId>(bound);
  EXPECT_EQ(bound.number(), 3u);
  EXPECT_EQ(flags(), 0u);
}

TEST_F(PnfsTest, a_device_tells_its_address) {
  const Given given = get_layout(open_file("a"), kReading, 0);
  const auto ask_device = [&](const v4::DeviceId& device, u32 most) {
    Operations all = with_session();
    return ask(std::move(all.then(Op::get_device, device, v4::kFlexibleFiles, most, v4::Bitmap())));
  };
  XdrReader in = ask_device(given.server.device, 4096);
  ASSERT_EQ(status, Status::ok);
  skip_sequence(in);
  skip(in, Op::get_device);
  EXPECT_EQ(in.number(), v4::kFlexibleFiles);
  XdrReader body(read_xdr<Buffer>(in).value());
  const auto device = read_xdr<v4::Device>(body);
  ASSERT_TRUE(device);
  EXPECT_EQ(device->addresses.at(0).network, "tcp");
  EXPECT_TRUE(device->addresses.at(0).address.starts_with("10.0.0.")) << device->addresses.at(0).address;
  EXPECT_TRUE(device->addresses.at(0).address.ends_with(".8.1"));
  EXPECT_EQ(device->versions.at(0).version, 3u);
  ask_device(given.server.device, 10);
  EXPECT_EQ(status, Status::too_small);
  ask_device({}, 4096);
  EXPECT_EQ(status, Status::no_entry);
}

TEST(DataServers, stay_known_until_a_new_leader_knows_all) {
  v4::DataServers servers;
  servers.learn({{{1, "10.0.0.1:2049"}, {2, "10.0.0.2:2049"}}, true});
  servers.learn({{{3, "10.0.0.1:2049"}}, false});
  ASSERT_EQ(servers.all().size(), 2u);
  EXPECT_EQ(servers.all().at(0).id, 3u);
  servers.learn({{{3, "10.0.0.1:2049"}}, true});
  EXPECT_EQ(servers.all().size(), 1u);
}

TEST(DataServers, have_addresses_in_numbers) {
  EXPECT_EQ(v4::network_address_of("[2001:db8::1]:2050")->address, "2001:db8::1.8.2");
  EXPECT_EQ(v4::network_address_of("[2001:db8::1]:2050")->network, "tcp6");
  for (const char* wrong : {"gateway:2049", "10.0.0.1", "10.0.0.1:0", "10.0.0.1:x", ""})
    EXPECT_FALSE(v4::network_address_of(wrong)) << wrong;
}

}  // namespace pnfs_test
}  // namespace claudefs::access::nfs
