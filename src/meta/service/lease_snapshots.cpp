// Makes a volume's clients write through while a snapshot is taken: docs/architecture/snapshots.md.
#include "meta/history/commands.h"
#include "meta/service/lease_keeper.h"
#include "meta/session_volume.h"

namespace claudefs::meta {
using namespace std::chrono_literals;
namespace {

bool may_write_to(SessionId session, VolumeId volume) {
  return volume_of(session) == volume || volume_of(session) == VolumeId{};
}

}  // namespace

// Shared by the shards that this node leads, so that a client gets one request from each node.
struct LeaseKeeper::FlushRound {
  enum class Client : u8 { unasked, asked, flushed, resumed };
  FlushRound(SnapshotRef of, runtime::Executor& executor) : ref(of), changed(executor) {}
  SnapshotRef ref;
  std::map<SessionId, Client> clients;
  runtime::Condition changed;
};

std::shared_ptr<LeaseKeeper::FlushRound> LeaseKeeper::flush_round(SnapshotRef ref) {
  std::shared_ptr<FlushRound>& round = flush_rounds_[ref.volume];
  if (round == nullptr || round->ref != ref) round = std::make_shared<FlushRound>(ref, env_.executor());
  return round;
}

runtime::Task<void> LeaseKeeper::ask_to_flush(std::shared_ptr<FlushRound> round, SessionId session) {
  using Client = FlushRound::Client;
  const auto heard = heard_.find(session);
  const std::shared_ptr<net::Channel> channel =
      heard == heard_.end() ? nullptr : heard->second.channel.lock();
  if (channel == nullptr) co_return;
  round->clients[session] = Client::asked;
  const Buffer body = wire::encode(WriteThrough{round->ref, false});
  const Result<net::Reply> reply = co_await channel->call(WriteThrough::kMethod, body, Buffer(), 5s);
  round->clients[session] = reply ? Client::flushed : Client::unasked;
  if (reply) round->changed.notify_all();
}

runtime::Task<Result<Buffer>> LeaseKeeper::flush_clients(cluster::ShardRequest request) {
  using Client = FlushRound::Client;
  const SnapshotRef ref = (co_await wire::decode<FlushClients>(request.body)).ref;
  co_await raft_.read_barrier(request.shard);
  const LedPtr led = this->led(request.shard);
  if (led == nullptr) co_return fail(Errc::not_leader, "the shard has another leader");
  SnapshotWindow& window = led->snapshots[ref.volume];
  if (window.id < ref.id) {
    window = {.id = ref.id, .until = env_.now() + kWriteThroughTimeout};
    for (const SessionId session : led->attached)
      if (may_write_to(session, ref.volume)) window.unflushed.insert(session);
  }
  for (const runtime::Instant deadline = env_.now() + 1s;;) {
    if (led->over) co_return fail(Errc::not_leader, "the shard has another leader");
    if (window.id != ref.id || env_.now() >= window.until) co_return fail(Errc::stale, "it was interrupted");
    const std::shared_ptr<FlushRound> round = flush_round(ref);
    std::erase_if(window.unflushed, [&](SessionId session) {
      if (!led->attached.contains(session)) return true;
      const Client client = round->clients[session];
      if (client == Client::unasked) scope_.spawn(ask_to_flush(round, session));
      return client == Client::flushed;
    });
    if (window.unflushed.empty()) co_return wire::encode(FlushClients::Reply());
    if (env_.now() >= deadline) break;
    co_await round->changed.wait_until(env_.now() + 50ms);
  }
  const SessionId late = *window.unflushed.begin();
  const std::string name = heard_.contains(late) ? heard_.at(late).about.name : "";
  co_return wire::encode(FlushClients::Reply(fmt::format("'{}' (session {})", name, late)));
}

runtime::Task<Result<Buffer>> LeaseKeeper::resume_clients(cluster::ShardRequest request) {
  const ResumeClients op = co_await wire::decode<ResumeClients>(request.body);
  co_await raft_.read_barrier(request.shard);
  const LedPtr led = this->led(request.shard);
  if (led == nullptr) co_return fail(Errc::not_leader, "the shard has another leader");
  SnapshotWindow& window = led->snapshots[op.ref.volume];
  if (window.id > op.ref.id) co_return fail(Errc::stale, "it was interrupted");
  const bool broken = window.broken || window.id != op.ref.id || !window.unflushed.empty() || op.abort;
  window = {.id = op.ref.id, .broken = broken};
  const std::shared_ptr<FlushRound> round = flush_round(op.ref);
  constexpr auto kResumed = FlushRound::Client::resumed;
  for (const SessionId session : led->attached)
    if (may_write_to(session, op.ref.volume) && std::exchange(round->clients[session], kResumed) != kResumed)
      scope_.spawn(push(session, WriteThrough::kMethod, wire::encode(WriteThrough{op.ref, true})));
  if (broken) co_return fail(Errc::stale, fmt::format("shard {} changed its leader", request.shard));
  co_return wire::encode(Nothing());
}

// A client that comes during a snapshot has not been asked to flush, so it must not begin to buffer.
AttachReply LeaseKeeper::snapshots_under_way(const LedShard& led, SessionId session) const {
  AttachReply reply;
  for (const auto& [volume, window] : led.snapshots)
    if (env_.now() < window.until && may_write_to(session, volume))
      reply.write_through.push_back({volume, window.id});
  return reply;
}

}  // namespace claudefs::meta
