#include "simulator/key_changes.h"

#include <fmt/format.h>

#include "data/census.h"
#include "data/data_keys.h"
#include "runtime/running_reactor.h"

namespace claudefs::simulator {

using namespace std::chrono_literals;
using runtime::Task;

namespace {

using KeyAction = node::ChangeNodeKeys::Action;

struct KeyOperator {
  KeyOperator(Cluster& cluster, Server& server)
      : env(*server.machine),
        rpc(net::Client::create(env, cluster.mount_settings("").identity)),
        router(cluster::Router::create(env, *rpc, cluster.mount_settings("").seeds)) {}
  runtime::Env& env;
  std::unique_ptr<net::Client> rpc;
  std::unique_ptr<cluster::Router> router;
};

Task<void> change_node_key(Server* server, KeyAction action) {
  const node::ChangeNodeKeys request{.action = action};
  (void)co_await server->node->keys().change(request).result();
}

Task<void> change_keys_later(Cluster* cluster, Server* server, runtime::Duration after, u64 draw) {
  co_await server->machine->executor().sleep(after);
  if (server->node->level() < 3) co_return;
  co_await change_node_key(server, draw % 3 == 0 ? KeyAction::rewrap : KeyAction::rotate);
  co_await change_node_key(server, KeyAction::encrypt);
  const KeyOperator user(*cluster, *server);
  (void)co_await data::rotate_data_key(user.env, *user.router).result();
  if (draw % 2 == 0) (void)co_await data::start_reencryption(user.env, *user.router).result();
}

Task<void> reencrypt_all(Cluster* cluster, Server* server,
                         std::shared_ptr<Result<data::DataKeyStatus>> status) {
  const KeyOperator user(*cluster, *server);
  for (;; co_await user.env.executor().sleep(10s)) {
    *status = co_await data::data_key_status(user.env, *user.router).result();
    if (!*status || (*status)->reencrypting) continue;
    if ((*status)->oldest == (*status)->epoch) co_return;
    (void)co_await data::start_reencryption(user.env, *user.router).result();
  }
}

// This reads records as docs/formats/log.md describes them, including those left in reused files. Marks and
// records without entries are too short to matter.
bool has_plaintext_record(std::string_view file) {
  for (std::size_t at = file.find("CFSR"); at < file.size() && file.size() - at > 38;
       at = file.find("CFSR", at + 1)) {
    u32 length = 0, fields = 0;
    std::memcpy(&length, &file[at + 8], 4);
    std::memcpy(&fields, &file[at + 34], 4);
    if (length > 64 && file.substr(at + 32, 2) == "\1\1" && fields + 6 == length) return true;
  }
  return false;
}

std::vector<data::SegmentRecord> led_segments(Cluster& cluster) {
  const runtime::detail::RunningAs outside({});  // an oracle looks into all reactors
  std::vector<data::SegmentRecord> segments;
  for (const auto& server : cluster.servers())
    for (ShardId shard{}; shard.value < cluster.options().shards; ++shard.value)
      if (server->leads(shard))
        std::ranges::move(data::take_index_census(cluster.machine(*server, shard)->reader()).segments,
                          std::back_inserter(segments));
  return segments;
}

// The first strip of a segment begins with a chunk.
Task<void> find_old_chunks(Cluster* cluster, Server* server, codec::KeyEpoch epoch, Complain complain) {
  const std::vector<data::SegmentRecord> segments = led_segments(*cluster);
  for (const data::SegmentRecord& segment : segments) {
    if (segment.state != data::SegmentState::sealed || segment.live_bytes <= 0 || segment.dead_bytes() != 0 ||
        segment.nodes.front() != server->node->options().self)
      continue;
    const Result<Buffer> head = co_await server->node->shards().read(segment.key_of(0), 0, 64).result();
    if (head && head->size() == 64 && codec::is_encrypted(*head) && codec::key_epoch_of(*head) < epoch)
      complain(fmt::format("after re-encryption to epoch {}, segment {} has a chunk of epoch {}", epoch,
                           segment.id, codec::key_epoch_of(*head)));
  }
}

// Its chunks cannot be re-encrypted, so the status must go on saying that.
bool names_lost_object(Cluster& cluster, std::string_view problem) {
  const SimulatedStore* const store = cluster.store();
  return store != nullptr &&
         std::ranges::any_of(store->lost(), [&](const std::string& name) { return problem.contains(name); });
}

}  // namespace

void change_keys(Cluster& cluster, u32 round, u32 count, runtime::Duration time) {
  sim::RandomStream random(cluster.options().seed, "key changes", round);
  for (u32 i = 0; i < count; ++i) {
    Server& server = *cluster.servers()[random.between(0, cluster.servers().size() - 1)];
    const runtime::Duration after = random.between_times(0s, time);
    if (server.serves())
      server.scope->spawn(change_keys_later(&cluster, &server, after, random.between(0, 5)));
  }
}

void check_keys(Cluster& cluster, const Complain& complain) {
  for (const auto& server : cluster.servers())
    if (!server->serves() || server->node->level() < 3) return;
  for (const auto& server : cluster.servers())
    server->scope->spawn(change_node_key(server.get(), KeyAction::encrypt));
  const auto data = std::make_shared<Result<data::DataKeyStatus>>(fail(Errc::unavailable, "no answer"));
  Server& first = *cluster.servers().front();
  first.scope->spawn(reencrypt_all(&cluster, &first, data));
  const auto unfinished = [&]() -> std::string {
    for (const auto& server : cluster.servers())
      if (const node::NodeKeyStatus keys = server->node->keys().status(); keys.version == 0 || keys.rewriting)
        return fmt::format("server {} has not rewritten its files {}", keys.node, keys.problem);
    if (!*data) return data->error().text;
    if ((*data)->oldest == (*data)->epoch) return "";
    return fmt::format("{} segments with {} bytes are left {}", (*data)->segments_left, (*data)->bytes_left,
                       (*data)->problem);
  };
  for (const runtime::Instant end = cluster.world().now() + 30min; !unfinished().empty();
       cluster.world().run_for(1s))
    if (cluster.world().now() > end) {
      if (names_lost_object(cluster, unfinished())) break;
      return complain("the change of keys does not end: " + unfinished());
    }
  for (const auto& server : cluster.servers()) {
    server->scope->spawn(find_old_chunks(&cluster, server.get(), (*data)->epoch, complain));
    for (const std::string& name : server->machine->file_names())
      if (name.starts_with(server->node->options().directories.raft()) &&
          has_plaintext_record(server->machine->file_content(name)->text()))
        complain(
            fmt::format("server {} is encrypted, but {} has a plaintext record", server->number + 1, name));
  }
  cluster.world().run_for(5s);
}

}  // namespace claudefs::simulator
