// Goal: an answer through a proxy is never older than a change that was acknowledged to another client.
// Method: a mount keeps raising numbers that are stored in several ways. Further reactors of a library and of
// an NFS gateway read them, also while their main reactor is blocked or cut off, and while a server restarts.
#include <array>

#include "access/nfs/gateway.h"
#include "client/proxy.h"
#include "simulator/nfs_client.h"
#include "simulator/tests/file_rig.h"

namespace claudefs::simulator {
namespace proxies_test {

using namespace std::chrono_literals;
using access::nfs::read_xdr;
using runtime::Task;
namespace nfs = access::nfs;
namespace v4 = access::nfs::v4;

// Each has an entry of the root directory, named by its number. Only the library reads the last.
enum Fact : u32 { kContent, kReplacedFile, kFileOwner, kDirectoryOwner, kReplacedDirectory, kXattr, kFacts };
constexpr const char* kXattrName = "user.number";
constexpr unsigned kReactors = 4;

bool is_in_content(Fact fact) { return fact == kContent || fact == kReplacedFile; }
Buffer text_of(u32 number) { return Buffer::copy_of(fmt::format("{:08}", number)); }
u32 number_in(std::string_view text) { return v4::id_of(std::string(text)).value_or(0); }

Task<Result<void>> store(client::FileSystem* files, Fact fact, u32 number, bool is_first) {
  const InodeId root = files->volume().root;
  const bool replaces = !is_first && (fact == kReplacedFile || fact == kReplacedDirectory);
  const std::string name = replaces ? "new" : std::to_string(fact);
  client::NewNode node{.parent = root, .name = name, .mode = 0755};
  if ((is_first || replaces) && fact >= kDirectoryOwner) {
    co_await files->make_directory(node);
  } else if (is_first || replaces) {
    node.type = client::FileType::regular;
    co_await files->make_node(node);
  }
  const InodeId inode = (co_await files->lookup(root, name)).id;
  if (is_in_content(fact)) {
    const client::OpenFlags writing{.write = true};
    const client::HandleId handle = (co_await files->open(inode, writing)).handle;
    co_await files->write(handle, 0, text_of(number));
    co_await files->fsync(handle);
    co_await files->release(handle);
  } else if (fact == kXattr) {
    co_await files->set_xattr(inode, kXattrName, text_of(number), meta::XattrMode::set);
  } else {
    const client::AttributeChange change{.uid = number};
    co_await files->set_attributes(inode, change);
  }
  const client::RenameRequest rename{root, name, root, std::to_string(fact)};
  if (replaces) co_await files->rename(rename);
  co_return Result<void>();
}

Task<Result<u32>> load_by_proxy(std::shared_ptr<client::Proxy> proxy, Fact fact) {
  const client::Reads reads(*proxy);
  const client::Inode found = co_await reads.lookup(reads.root(), std::to_string(fact));
  if (fact == kXattr) {
    co_await reads.get_attributes(found.id);
    co_return number_in((co_await reads.get_xattr(found.id, kXattrName)).text());
  }
  if (!is_in_content(fact)) co_return found.uid;
  const client::Opened opened = co_await reads.open(found.id, client::OpenFlags());
  const Result<client::ReadResult> got = co_await reads.read(found.id, opened.handle, 0, 100).result();
  co_await reads.release(found.id, opened.handle);
  co_return number_in(Buffer::join((co_await got).pieces).text());
}

// Returns the result of the last operation. The others have none.
Task<Result<nfs::XdrReader>> ask_nfs(NfsClient* client, v4::Operations operations) {
  NfsClient::Reply reply = co_await client->ask(std::move(operations), false);
  if (reply.status != v4::Status::ok) co_return fail(Errc::unavailable);
  for (int word = 0; word < 6; ++word) reply.results.number();  // the heads of three results
  co_return std::move(reply.results);
}

Task<Result<u32>> load_by_nfs(NfsClient* client, Buffer root, Fact fact) {
  v4::Bitmap owner;
  v4::add(owner, v4::kOwner);
  v4::Operations all;
  all.then(v4::Op::put_handle, root).then(v4::Op::lookup, std::to_string(fact));
  if (is_in_content(fact))
    all.then(v4::Op::read, v4::Stateid(), u64{0}, u32{100});
  else
    all.then(v4::Op::get_attributes, owner);
  nfs::XdrReader in = co_await ask_nfs(client, std::move(all));
  if (is_in_content(fact))
    in.number();  // whether the file ends
  else
    in = nfs::XdrReader(read_xdr<v4::Values>(in).value().bytes);
  co_return number_in(read_xdr<std::string>(in).value());
}

class Proxies : public ::testing::TestWithParam<u64>, public nfs::Volumes, public runtime::Kerberos {
 protected:
  using Load = std::function<Task<Result<u32>>()>;

  ExtraMachine& add_machine(const std::string& name, const client::ClusterMount::Settings& settings) {
    ExtraMachine& machine = rig.machines.emplace_back();
    machine.start(rig.world, name);
    machine.node->set_reactors(kReactors);
    machine.mount = rig.run(mount_at(machine.node, settings));
    return machine;
  }
  Task<void> change_forever() {
    for (u32 number = 2; !stops; ++number) {
      const auto fact = static_cast<Fact>(random.between(0, kFacts - 1));
      const Result<void> stored = co_await store(&writer.mount->files(), fact, number, false);
      EXPECT_TRUE(stored) << stored.error().to_string();
      acknowledged[fact] = number;
      co_await writer.node->executor().sleep(random.between_times(1ms, 2s));
    }
    --running;
  }
  // The oracle. Each fact has its own reader, so that one that waits hides no stale answer about another.
  Task<void> check_forever(runtime::Env* env, std::string reader, Fact fact, Load load) {
    while (!stops) {
      const u32 before = acknowledged[fact];
      const Result<u32> seen = co_await load();
      if (seen) ++answers[reader];
      if (seen && *seen < before)
        violations.push_back(
            fmt::format("{} reads {} after {} for fact {}", reader, *seen, before, u32{fact}));
      co_await env->executor().sleep(random.between_times(1ms, 250ms));
    }
    --running;
  }
  void start_library_reader(Fact fact) {
    runtime::IoReactor& reactor = *runtime::reactors_of(*library.node).at(1 + fact % (kReactors - 1));
    runtime::Env* const env = &reactor.env();
    const Load load = [env, fact, source = host.source()] { return load_by_proxy(source.here(*env), fact); };
    ++running;
    reactor.spawn(check_forever(env, "library", fact, load));
  }
  void start_nfs_reader(Fact fact) {
    ExtraMachine& machine = rig.machines.emplace_back();
    machine.start(rig.world, fmt::format("10.0.0.{}", fact + 1));
    NfsClient* const client = &nfs_clients.emplace_back(*machine.node, "gateway:2049", machine.node->name());
    v4::Operations find;
    find.then(v4::Op::put_root).then(v4::Op::lookup, std::string("default")).then(v4::Op::get_handle);
    nfs::XdrReader found = rig.run(ask_nfs(client, std::move(find))).value();
    const Load load = std::bind_front(load_by_nfs, client, read_xdr<Buffer>(found).value(), fact);
    ++running;
    machine.scope->spawn(check_forever(machine.node, "NFS", fact, load));
  }

  Task<Result<meta::Exports>> exports() override {
    co_return meta::Exports{{{meta::kDefaultVolumeName, "", {"10.0.0.0/8"}, false, meta::Squash::none}}, {}};
  }
  Task<Result<client::FileSystem*>> open(std::string) override { co_return &exporter.mount->files(); }
  Result<void> check() const override { return fail(Errc::not_configured); }
  runtime::KerberosAnswer accept(ByteSpan) const override { return {}; }
  Result<std::optional<runtime::SystemUser>> find_user(const std::string&) const override {
    return std::nullopt;
  }
  Result<std::optional<u32>> find_group(const std::string&) const override { return std::nullopt; }

  FileRig rig{{.seed = GetParam(), .servers = 3, .clients = 0, .shards = 2, .max_reactors = kReactors}};
  sim::RandomStream random{GetParam(), "proxies"};
  ExtraMachine& writer = add_machine("writer", rig.cluster.mount_settings(meta::kDefaultVolumeName));
  ExtraMachine& library = add_machine("library", rig.cluster.mount_settings(meta::kDefaultVolumeName));
  ExtraMachine& exporter = add_machine("gateway", gateway_settings(rig.cluster));
  client::ProxyHost host{*library.node, library.mount->files()};
  std::deque<NfsClient> nfs_clients;
  std::array<u32, kFacts> acknowledged{};
  std::map<std::string, u64> answers;
  std::vector<std::string> violations;
  unsigned running = 1;
  bool stops = false;
};
INSTANTIATE_TEST_SUITE_P(Seeds, Proxies, ::testing::Values(1u, 2u));

TEST_P(Proxies, no_answer_is_older_than_an_acknowledged_change) {
  sim::World& world = rig.world;
  for (u32 fact = 0; fact < kFacts; ++fact) {
    acknowledged[fact] = 1;
    ASSERT_TRUE(sim::run(world, *writer.node, store(&writer.mount->files(), Fact{fact}, 1, true)).value());
  }
  const auto gateway = nfs::Gateway::create(*exporter.node, *this, "secret", *this);
  gateway->serve(exporter.node->network().listen("0.0.0.0:2049").value());
  for (u32 fact = 0; fact < kFacts; ++fact) {
    start_library_reader(Fact{fact});
    if (fact != kXattr) start_nfs_reader(Fact{fact});
  }
  writer.scope->spawn(change_forever());
  world.run_for(30s);
  EXPECT_GT(host.stats().loan_uses, 200u);
  EXPECT_GT(gateway->stats().loan_uses, 200u);

  // Both outlast the leases, so the writer goes on while no recall arrives.
  for (const ExtraMachine* machine : {&library, &exporter}) machine->node->block_reactor(0, 18s);
  world.run_for(35s);
  std::vector<std::string> servers;
  for (const auto& server : rig.cluster.servers()) servers.push_back(server->machine->name());
  world.partition({"library", "gateway"}, servers);
  world.run_for(18s);
  world.heal();
  world.run_for(15s);
  rig.cluster.restart_server(*rig.cluster.servers().at(random.between(0, 2)));
  world.run_for(10s);
  answers.clear();
  world.run_for(15s);
  EXPECT_GT(answers["library"], 100u);
  EXPECT_GT(answers["NFS"], 100u);

  stops = true;
  EXPECT_TRUE(world.run_until([&] { return running == 0; }, 120s));
  EXPECT_EQ(violations, std::vector<std::string>());
  EXPECT_TRUE(sim::run(world, *library.node, host.stop()));
  EXPECT_TRUE(sim::run(world, *exporter.node, gateway->stop()));
}

}  // namespace proxies_test
}  // namespace claudefs::simulator
