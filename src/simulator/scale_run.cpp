#include "simulator/scale_run.h"

#include <algorithm>

#include <fmt/format.h>

#include "meta/names.h"
#include "simulator/extra_mount.h"

namespace claudefs::simulator {
namespace {

using namespace std::chrono_literals;

constexpr runtime::Duration kScaleSettle = 12s;  // groups become quiescent, and segments are sealed
constexpr runtime::Duration kScaleWindow = 4s;
constexpr runtime::Duration kScaleLimit = 5min;

struct ScaleProgress {
  u32 ended = 0;
  Result<void> outcome;
};

runtime::Task<Result<void>> save_scale_files(Client* client, u32 count) {
  client::FileSystem* files = &client->files();
  const client::NewNode home{
      .parent = meta::kRootInode, .name = fmt::format("client{}", client->number), .mode = 0755};
  const InodeId directory = (co_await files->make_directory(home)).id;
  for (u32 i = 0; i < count; ++i) {
    client::OpenFlags flags;
    flags.write = true;
    const client::NewNode node{.parent = directory, .name = std::to_string(i), .mode = 0644};
    const client::Opened opened = co_await files->create_file(node, flags);
    std::vector<u64> words(64_KiB / sizeof(u64));
    for (u64& word : words) word = client->machine->random().next();
    co_await files->write(opened.handle, 0, Buffer::copy_of(std::as_bytes(std::span(words))));
    co_await files->fsync(opened.handle);
    co_await files->release(opened.handle);
  }
  co_return Result<void>();
}

runtime::Task<void> run_scale_client(Client* client, u32 files, ScaleProgress* progress) {
  Result<void> done = co_await save_scale_files(client, files).result();
  if (!done) progress->outcome = std::move(done);
  ++progress->ended;
}

class ScaleRun {
 public:
  explicit ScaleRun(const ScaleOptions& options)
      : options_(options),
        cluster_({.servers = options.servers,
                  .clients = options.clients,
                  .shards = options.shards,
                  .kernel_pages = false,
                  .server_bytes = 512_MiB}) {}

  Result<ScaleReport> run() {
    ScaleReport report;
    for (const auto& server : cluster_.servers()) cluster_.start_server(*server);
    TRY(reach("the servers start", [this] { return cluster_.all_serve() && has_level(cluster_, 3); }));
    report.idle_alone = measure_idle().mean_server;
    for (const auto& client : cluster_.clients()) cluster_.start_client(*client, [](Client&) {});
    TRY(reach("the clients mount", [this] {
      return std::ranges::all_of(cluster_.clients(), [](const auto& client) { return client->ready; });
    }));
    const runtime::Instant began = cluster_.world().now();
    const u64 before = sent_by_all();
    for (const auto& client : cluster_.clients())
      client->scope->spawn(run_scale_client(client.get(), options_.files, &progress_));
    TRY(reach("the files are written", [this] { return progress_.ended == options_.clients; }));
    TRY(progress_.outcome);
    const Idle idle = measure_idle();
    report.idle_with_clients = idle.mean_server;
    report.busiest_idle = idle.busiest_server;
    const double seconds = std::chrono::duration<double>(cluster_.world().now() - began).count();
    report.per_file = (static_cast<double>(sent_by_all() - before) - idle.all * seconds) /
                      (static_cast<double>(options_.clients) * options_.files);
    return report;
  }

 private:
  struct Idle {
    double mean_server = 0, busiest_server = 0, all = 0;  // messages a second
  };
  Result<void> reach(const char* what, const std::function<bool()>& holds) {
    const runtime::Instant end = cluster_.world().now() + kScaleLimit;
    for (; !holds(); cluster_.world().run_for(250ms))
      if (cluster_.world().now() >= end) return fail(Errc::timed_out, fmt::format("waiting until {}", what));
    return {};
  }
  u64 sent_by_all() {
    u64 sum = 0;
    for (const auto& server : cluster_.servers()) sum += server->machine->messages_sent();
    for (const auto& client : cluster_.clients()) sum += client->machine->messages_sent();
    return sum;
  }
  Idle measure_idle() {
    cluster_.world().run_for(kScaleSettle);
    const u64 all = sent_by_all();
    std::vector<u64> before;
    for (const auto& server : cluster_.servers()) before.push_back(server->machine->messages_sent());
    cluster_.world().run_for(kScaleWindow);
    const auto rate = [](u64 messages) {
      return static_cast<double>(messages) / std::chrono::duration<double>(kScaleWindow).count();
    };
    Idle idle{.all = rate(sent_by_all() - all)};
    for (const auto& server : cluster_.servers()) {
      const double sent = rate(server->machine->messages_sent() - before[server->number]);
      idle.mean_server += sent / options_.servers;
      idle.busiest_server = std::max(idle.busiest_server, sent);
    }
    return idle;
  }

  const ScaleOptions options_;
  ScaleProgress progress_;
  Cluster cluster_;
};

}  // namespace

Result<ScaleReport> measure_scale(const ScaleOptions& options) { return ScaleRun(options).run(); }

}  // namespace claudefs::simulator
