#include "simulator/import_run.h"

#include <algorithm>
#include <numeric>

#include <fmt/format.h>

#include "meta/names.h"
#include "simulator/extra_mount.h"

namespace claudefs::simulator {
namespace imports {

using namespace std::chrono_literals;
using runtime::Task;

constexpr u32 kSubpackages = 6, kModules = 13;  // module 0 is __init__
constexpr u32 kInodesOfPackage = 1 + kSubpackages * 2 * (1 + kModules);
constexpr u32 kImportedSubpackages = 2, kImportedModules = 9;
constexpr runtime::Duration kThinkTime = 200us;
constexpr runtime::Duration kAccessTimesSent = 6s;
constexpr runtime::Duration kLimit = 10min;

static std::string module_name(u32 number) { return number == 0 ? "__init__" : fmt::format("m{}", number); }

// One module in each subpackage is too large to be stored inline.
static std::string content_of(InodeId directory, const std::string& name) {
  std::string out;
  while (out.size() < (name == "m5.pyc" ? 12'000u : 300u))
    out += fmt::format("{} {} {}\n", directory, name, out.size());
  return out;
}

static Task<Result<InodeId>> make_directory(client::FileSystem* files, InodeId parent, std::string name) {
  const client::NewNode node{.parent = parent, .name = std::move(name), .mode = 0755};
  co_return (co_await files->make_directory(node)).id;
}

static Task<Result<void>> write_modules(client::FileSystem* files, InodeId directory, std::string suffix) {
  client::OpenFlags flags;
  flags.write = true;
  for (u32 number = 0; number < kModules; ++number) {
    const client::NewNode node{.parent = directory, .name = module_name(number) + suffix, .mode = 0644};
    const client::Opened opened = co_await files->create_file(node, flags);
    co_await files->write(opened.handle, 0, Buffer::adopt(content_of(directory, node.name)));
    co_await files->release(opened.handle);
  }
  co_return Result<void>();
}

static Task<Result<void>> unpack(client::FileSystem* files, u32 packages) {
  const InodeId site = co_await make_directory(files, meta::kRootInode, "site-packages");
  for (u32 p = 0; p < packages; ++p) {
    const InodeId package = co_await make_directory(files, site, fmt::format("p{}", p));
    for (u32 s = 0; s < kSubpackages; ++s) {
      const InodeId sub = co_await make_directory(files, package, fmt::format("s{}", s));
      co_await write_modules(files, sub, ".py");
      const InodeId compiled = co_await make_directory(files, sub, "__pycache__");
      co_await write_modules(files, compiled, ".pyc");
    }
  }
  co_return co_await files->stop().result();
}

class CountingRouter final : public cluster::Router {
 public:
  CountingRouter(std::unique_ptr<cluster::Router> real, std::vector<u64>& requests)
      : real_(std::move(real)), requests_(requests) {}
  Task<Result<void>> refresh() override { return real_->refresh(); }
  const cluster::ClusterMap& map() const override { return real_->map(); }
  u16 shard_count() const override { return real_->shard_count(); }
  std::string address_of(NodeId node) const override { return real_->address_of(node); }
  Task<Result<Buffer>> call_raw(ShardId shard, u16 kind, cluster::RequestId id, Buffer body) override {
    ++requests_.at(shard.value);
    return real_->call_raw(shard, kind, id, std::move(body));
  }
  Task<Result<cluster::ShardReply>> call_for_leases(ShardId shard, u16 kind, cluster::RequestId id,
                                                    Buffer body) override {
    ++requests_.at(shard.value);
    return real_->call_for_leases(shard, kind, id, std::move(body));
  }

 private:
  std::unique_ptr<cluster::Router> real_;
  std::vector<u64>& requests_;
};

// A mount on its own machine, and the calls that CPython makes on it.
class Importer {
 public:
  Importer(sim::Node& machine, const client::ClusterMount::Settings& settings, ImportReport& report)
      : machine_(machine),
        report_(report),
        rpc_(net::Client::create(machine, settings.identity, &pushes_)),
        router_(cluster::Router::create(machine, *rpc_, settings.seeds), report.requests),
        scope_(machine.executor()) {
    client::ChunkIoFactory chunks = [this](SessionId session, codec::DomainKey key) {
      return std::shared_ptr(data::ChunkIo::create({machine_, *rpc_, router_, session, key}, {}));
    };
    files_ = client::FileSystem::create({machine, router_, chunks, rpc_.get(), &pushes_}, settings.files);
  }
  Importer(const Importer&) = delete;
  Importer& operator=(const Importer&) = delete;
  ~Importer() { machine_.crash(); }

  client::FileSystem* files() { return files_.get(); }
  void begin(Task<Result<void>> work) {
    outcome.reset();
    scope_.spawn(run(std::move(work)));
  }
  std::optional<Result<void>> outcome;

  Task<Result<void>> mount(u64 inodes) {
    co_await router_.refresh();
    co_await files_->start();
    const client::FileSystemUsage usage = co_await files_->usage(meta::kRootInode);
    if (usage.inodes_used != inodes)
      co_return fail(Errc::corrupt, fmt::format("statfs counts {} inodes of {}", usage.inodes_used, inodes));
    co_return Result<void>();
  }

  Task<Result<void>> import_all(u32 packages) {
    const InodeId site = co_await find(meta::kRootInode, "site-packages");
    co_await list(site, packages);
    for (u32 p = 0; p < packages; ++p) {
      const InodeId package = co_await find(site, fmt::format("p{}", p));
      co_await miss_extensions(package);
      co_await list(package, kSubpackages);
      for (u32 s = 0; s < kImportedSubpackages; ++s)
        co_await import_modules(co_await find(package, fmt::format("s{}", s)));
    }
    co_return Result<void>();
  }

 private:
  Task<void> run(Task<Result<void>> work) { outcome = co_await std::move(work).result(); }
  Task<void> think() {
    ++report_.calls;
    co_await machine_.executor().sleep(kThinkTime);
  }
  Task<Result<InodeId>> find(InodeId directory, std::string name) {
    co_await think();
    co_return (co_await files_->lookup(directory, std::move(name))).id;
  }
  Task<Result<void>> miss_extensions(InodeId directory) {
    for (const char* name : {"__init__.cpython-311.so", "__init__.abi3.so", "__init__.so"}) {
      const Result<InodeId> found = co_await find(directory, name).result();
      if (found) co_return fail(Errc::corrupt, fmt::format("{} exists", name));
      if (found.error().code != Errc::not_found) co_return fail(found.error());
    }
    co_return Result<void>();
  }
  Task<Result<void>> list(InodeId directory, std::size_t expected) {
    co_await think();
    const client::HandleId handle = co_await files_->open_directory(directory);
    std::size_t entries = 0;
    for (u64 after = 0;;) {
      const client::DirectoryPage page = co_await files_->read_directory(handle, after, true);
      if (page.entries.empty()) break;
      entries += page.entries.size();
      after = page.entries.back().cookie;
    }
    files_->release_directory(handle);
    if (entries != expected) co_return fail(Errc::corrupt, "a listing has other entries than were made");
    co_return Result<void>();
  }
  Task<Result<void>> read(InodeId directory, std::string name) {
    const InodeId file = co_await find(directory, name);
    co_await think();
    const client::Opened opened = co_await files_->open(file, client::OpenFlags());
    const client::ReadResult got = co_await files_->read(opened.handle, 0, 128_KiB);
    co_await files_->release(opened.handle);
    if (Buffer::join(got.pieces).text() != content_of(directory, name))
      co_return fail(Errc::corrupt, fmt::format("{} has other bytes than were written", name));
    co_return Result<void>();
  }
  Task<Result<void>> import_modules(InodeId directory) {
    co_await miss_extensions(directory);
    const InodeId compiled = co_await find(directory, "__pycache__");
    for (u32 i = 0; i < kImportedModules; ++i) {
      const std::string name = module_name(i * 5 % kModules);
      if (i == 1) co_await list(directory, kModules + 1);
      co_await find(directory, name + ".py");
      co_await read(compiled, name + ".pyc");
    }
    co_return Result<void>();
  }

  sim::Node& machine_;
  ImportReport& report_;
  net::MethodTable pushes_;
  std::unique_ptr<net::Client> rpc_;
  CountingRouter router_;
  std::unique_ptr<client::FileSystem> files_;
  runtime::Scope scope_;
};

using Importers = std::vector<std::unique_ptr<Importer>>;

static Result<void> reach(sim::World& world, const char* what, const std::function<bool()>& holds) {
  for (const runtime::Instant end = world.now() + kLimit; !holds(); world.run_for(50ms))
    if (world.now() >= end) return fail(Errc::timed_out, fmt::format("waiting until {}", what));
  return {};
}

static Result<void> run_all(sim::World& world, const char* what, const Importers& importers,
                            const std::function<Task<Result<void>>(Importer&)>& work) {
  for (const auto& each : importers) each->begin(work(*each));
  TRY(reach(world, what, [&] {
    return std::ranges::all_of(importers, [](const auto& each) { return each->outcome.has_value(); });
  }));
  for (const auto& each : importers) TRY(*each->outcome);
  return {};
}

}  // namespace imports

u64 ImportReport::all() const { return std::accumulate(requests.begin(), requests.end(), u64{0}); }
u64 ImportReport::busiest() const { return std::ranges::max(requests); }
std::size_t ImportReport::shards_used() const {
  return requests.size() - static_cast<std::size_t>(std::ranges::count(requests, u64{0}));
}

Result<ImportReport> measure_imports(const ImportOptions& options) {
  using imports::Importer;
  Cluster cluster({.servers = options.servers, .clients = 0, .shards = options.shards});
  sim::World& world = cluster.world();
  for (const auto& server : cluster.servers()) cluster.start_server(*server);
  TRY(imports::reach(world, "the servers start",
                     [&] { return cluster.all_serve() && has_level(cluster, 3); }));
  const auto settings = cluster.mount_settings(meta::kDefaultVolumeName, client::NameSync::fast);
  ImportReport unpacking{.requests = std::vector<u64>(options.shards)}, report = unpacking;

  imports::Importers writer, readers;
  writer.push_back(std::make_unique<Importer>(world.add_node("writer"), settings, unpacking));
  TRY(imports::run_all(world, "the writer mounts", writer, [](Importer& each) { return each.mount(1); }));
  TRY(imports::run_all(world, "the tree is unpacked", writer,
                       [&](Importer& each) { return imports::unpack(each.files(), options.packages); }));

  for (u32 i = 0; i < options.clients; ++i)
    readers.push_back(
        std::make_unique<Importer>(world.add_node(fmt::format("reader{}", i)), settings, report));
  const u64 inodes = 2 + u64{options.packages} * imports::kInodesOfPackage;
  TRY(imports::run_all(world, "the clients mount", readers,
                       [&](Importer& each) { return each.mount(inodes); }));
  report.shard_0_at_start = report.requests.front();
  report.shards_at_start = report.all();
  TRY(imports::run_all(world, "the packages are imported", readers,
                       [&](Importer& each) { return each.import_all(options.packages); }));
  world.run_for(imports::kAccessTimesSent);
  return report;
}

}  // namespace claudefs::simulator
