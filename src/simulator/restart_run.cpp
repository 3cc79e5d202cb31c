#include "simulator/restart_run.h"

#include <fmt/format.h>

#include <algorithm>

#include "meta/names.h"
#include "sim/run.h"
#include "simulator/extra_mount.h"

namespace claudefs::simulator {
namespace {

using namespace std::chrono_literals;

constexpr runtime::Duration kRestartLimit = 5min;
constexpr runtime::Duration kBetweenRestarts = 2s;
constexpr runtime::Duration kBetweenMounts = 5ms;
constexpr u64 kRecordBytes = 4_KiB;
// Some clients begin with enough for strips, and so for bulk connections.
constexpr u32 kStreamsEvery = 8;
constexpr u64 kStreamBytes = 1_MiB;

// A client's file. Its content depends only on the client and the offset, and does not compress.
struct RestartLog {
  u32 client = 0;
  InodeId inode{};
  u64 synced = 0;  // bytes

  Buffer content(u64 offset, u64 bytes) const {
    std::vector<u64> words(bytes / sizeof(u64));
    for (u64 i = 0; i < words.size(); ++i) {
      u64 word = (u64{client} << 40) + offset / sizeof(u64) + i;
      for (int round = 0; round < 2; ++round) word = (word ^ word >> 29) * 0x9e3779b97f4a7c15u + 1;
      words[i] = word;
    }
    return Buffer::copy_of(std::as_bytes(std::span(words)));
  }
};

class RestartRun {
 public:
  explicit RestartRun(const RestartOptions& options)
      : options_(options),
        cluster_({.seed = options.seed,
                  .servers = options.servers,
                  .clients = options.clients,
                  .shards = options.shards,
                  .kernel_pages = false,
                  .server_bytes = 512_MiB,
                  .server_reactors = options.reactors}),
        logs_(options.clients) {}

  Result<RestartReport> run() {
    for (const auto& server : cluster_.servers()) cluster_.start_server(*server);
    TRY(reach("the servers start", [this] { return cluster_.all_serve() && has_level(cluster_, 3); }));
    for (const auto& client : cluster_.clients()) {
      client->machine->set_reactors(options_.reactors);
      cluster_.start_client(*client, [this](Client& ready) { ready.scope->spawn(attend(&ready)); });
      world_.run_for(kBetweenMounts);
    }
    TRY(reach("all clients have written", [this] {
      return std::ranges::all_of(logs_, [](const RestartLog& log) { return log.synced != 0; });
    }));
    const runtime::Instant began = world_.now();
    const u32 restarts =
        options_.restarts == 0 ? options_.servers : std::min(options_.restarts, options_.servers);
    for (u32 number = 0; number < restarts; ++number) TRY(restart(*cluster_.servers()[number]));
    report_.seconds = std::chrono::duration<double>(world_.now() - began).count();
    is_ending_ = true;
    TRY(reach("all clients have read a neighbour's file", [this] { return ended_ == options_.clients; }));
    report_.renewals_judged = cluster_.renewals().judged();
    return report_;
  }

 private:
  Result<void> reach(const std::string& what, const std::function<bool()>& holds) {
    for (const runtime::Instant end = world_.now() + kRestartLimit;; world_.run_for(250ms)) {
      TRY(outcome_);
      if (const auto& found = cluster_.renewals().violations(); !found.empty())
        return fail(Errc::corrupt, found.front());
      for (const auto& server : cluster_.servers())
        if (server->serves())
          report_.most_connections = std::max<u64>(report_.most_connections, server->node->connections());
      if (holds()) return {};
      if (world_.now() >= end) return fail(Errc::timed_out, fmt::format("waiting until {}", what));
    }
  }

  Result<void> restart(Server& server) {
    const NodeId id = server.node->options().self;
    server.started.reset();  // its parts end one after another, so no oracle may look at them
    if (!sim::run(world_, *server.machine, server.node->stop(), kRestartLimit))
      return fail(Errc::timed_out, fmt::format("server {} does not stop", id));
    cluster_.restart_server(server);
    TRY(reach(fmt::format("server {} is back", id), [&] {
      return server.serves() && server.node->raft().is_whole() &&
             std::ranges::all_of(cluster_.servers(),
                                 [id](const auto& other) { return other->node->membership().is_up(id); });
    }));
    world_.run_for(kBetweenRestarts);
    return {};
  }

  runtime::Task<void> attend(Client* client) {
    Result<void> done = co_await work(client).result();
    if (done && client->files().lease_stats().sessions_lost != 0)
      done = fail(Errc::corrupt, "it has lost its session");
    if (!done && outcome_)
      outcome_ = fail(done.error().code, fmt::format("client {}: {}", client->number + 1, done.error().text));
    ++ended_;
  }

  runtime::Task<Result<void>> work(Client* client) {
    const client::NewNode home{
        .parent = meta::kRootInode, .name = std::to_string(client->number), .mode = 0755};
    const InodeId directory = (co_await client->files().make_directory(home)).id;
    const client::NewNode node{.parent = directory, .name = "log", .mode = 0644};
    const client::Opened opened = co_await client->files().create_file(node, {.write = true});
    RestartLog& own = logs_[client->number] = {client->number, opened.inode.id};
    const RestartLog& other = logs_[(client->number + 1) % logs_.size()];
    runtime::Executor& executor = client->machine->executor();
    for (u64 bytes = client->number % kStreamsEvery == 0 ? kStreamBytes : kRecordBytes; !is_ending_;
         bytes = kRecordBytes) {
      const runtime::Instant began = executor.now();
      co_await client->files().write(opened.handle, own.synced, own.content(own.synced, bytes));
      co_await client->files().fsync(opened.handle);
      own.synced += bytes;
      if (const u64 least = other.synced; least != 0) {
        const meta::Inode seen = co_await client->files().get_attributes(other.inode);
        if (seen.size < least)
          co_return fail(Errc::corrupt,
                         fmt::format("it sees {} bytes after {} were synced", seen.size, least));
      }
      ++report_.rounds;
      report_.longest_round =
          std::max(report_.longest_round, std::chrono::duration<double>(executor.now() - began).count());
      co_await executor.sleep(options_.pause_seconds * client->machine->random().between(0, 2000) * 1ms);
    }
    const u64 size = other.synced;
    const client::Opened theirs = co_await client->files().open(other.inode, {});
    const auto read = co_await client->files().read(theirs.handle, 0, size);
    if (Buffer::join(read.pieces) != other.content(0, size))
      co_return fail(Errc::corrupt, "its neighbour's file has other bytes than were written");
    co_return Result<void>();
  }

  const RestartOptions options_;
  RestartReport report_;
  Result<void> outcome_;
  bool is_ending_ = false;
  u32 ended_ = 0;
  Cluster cluster_;
  sim::World& world_ = cluster_.world();
  std::vector<RestartLog> logs_;
};

}  // namespace

Result<RestartReport> run_rolling_restart(const RestartOptions& options) { return RestartRun(options).run(); }

}  // namespace claudefs::simulator
