// A cluster in one simulated node: real handlers over journals and shard stores in memory, a client that
// calls them, and a router over MiniShards. Nodes can be down, hung or full, and they can lie.
#pragma once

#include <algorithm>
#include <map>
#include <memory>
#include <set>

#include "data/chunk_io.h"
#include "data/detail/holder/handlers.h"
#include "data/tests/mini_shards.h"
#include "meta/shard_service.h"
#include "sim/run.h"

namespace claudefs::data {

class MemoryJournal final : public store::Journal {
 public:
  explicit MemoryJournal(runtime::Env& env) : env_(env) {}
  struct Held {
    std::string bytes;
    bool closed = false;
  };
  runtime::Task<Result<void>> append(SegmentId segment, u32 offset, std::vector<Buffer> data) override {
    co_await env_.executor().sleep(std::chrono::microseconds(200));
    if (full) co_return fail(Errc::no_space, "the journal is full");
    Held& held = segments_held[segment];
    if (held.closed || dropped.contains(segment)) co_return fail(Errc::stale, "the segment is closed here");
    for (const Buffer& piece : data) {
      if (held.bytes.size() < offset + piece.size()) held.bytes.resize(offset + piece.size());
      held.bytes.replace(offset, piece.size(), piece.text());
      offset += static_cast<u32>(piece.size());
    }
    co_return Result<void>();
  }
  runtime::Task<Result<Buffer>> read(SegmentId segment, u32 offset, u32 length) override {
    co_await env_.executor().sleep(std::chrono::microseconds(100));
    const auto it = segments_held.find(segment);
    if (it == segments_held.end() || it->second.bytes.size() < u64{offset} + length)
      co_return fail(Errc::not_found, "not in this journal");
    if (damaged.contains(segment)) co_return fail(Errc::corrupt, "a record does not check");
    co_return Buffer::copy_of(std::string_view(it->second.bytes).substr(offset, length));
  }
  runtime::Task<Result<store::OpenSegment>> close(SegmentId segment) override {
    Held& held = segments_held[segment];
    held.closed = true;
    store::OpenSegment out;
    out.segment = segment;
    out.length = static_cast<u32>(held.bytes.size());
    co_return out;
  }
  runtime::Task<Result<void>> drop(SegmentId segment) override {
    segments_held.erase(segment);
    dropped.insert(segment);
    co_return Result<void>();
  }
  std::vector<store::LogFileInfo> files() const override { return {}; }
  runtime::Task<Result<void>> verify(u32) override { co_return Result<void>(); }
  std::vector<store::OpenSegment> segments() const override {
    std::vector<store::OpenSegment> out;
    for (const auto& [id, held] : segments_held)
      out.push_back({id, static_cast<u32>(held.bytes.size()), true, {}});
    return out;
  }
  u64 live_bytes() const override { return 0; }
  u64 disk_bytes() const override { return 0; }
  runtime::Task<void> stop() override { co_return; }

  std::map<SegmentId, Held> segments_held;
  std::set<SegmentId> dropped;
  std::set<SegmentId> damaged;
  bool full = false;

 private:
  runtime::Env& env_;
};

class MemoryShardStore final : public store::ShardStore {
 public:
  explicit MemoryShardStore(runtime::Env& env) : env_(env) {}
  runtime::Task<Result<void>> write(store::ShardKey key, std::vector<Buffer> data) override {
    co_await env_.executor().sleep(std::chrono::microseconds(200));
    if (full) co_return fail(Errc::no_space, "the disk is full");
    if (write_error) co_return fail(*write_error, "no write here");
    std::string bytes;
    for (const Buffer& piece : data) bytes.append(piece.text());
    const auto [it, fresh] = shards.try_emplace(key, bytes);
    CFS_CHECK(fresh || it->second == bytes);  // two attempts must never share a key
    ++writes;
    co_return Result<void>();
  }
  runtime::Task<Result<Buffer>> read(store::ShardKey key, u32 offset, u32 length) override {
    co_await env_.executor().sleep(std::chrono::microseconds(100));
    ++reads;
    const auto it = shards.find(key);
    if (it == shards.end()) co_return fail(Errc::not_found, "no such shard");
    if (it->second.size() < u64{offset} + length) co_return fail(Errc::out_of_range, "past the end");
    if (fails_reads) co_return fail(Errc::io_error, "the disk says EIO");
    if (damaged.contains(key)) co_return fail(Errc::corrupt, "a block does not check");
    if (const auto hit = damaged_blocks.find(key); hit != damaged_blocks.end())
      for (const u32 block : hit->second)
        if (block * 4096 < offset + length && (block + 1) * 4096 > offset)
          co_return fail(Errc::corrupt, "a block does not check");
    co_return Buffer::copy_of(std::string_view(it->second).substr(offset, length));
  }
  runtime::Task<Result<void>> verify(store::ShardKey key) override {
    const auto it = shards.find(key);
    const u32 length = it == shards.end() ? 0 : static_cast<u32>(it->second.size());
    const Result<Buffer> all = co_await read(key, 0, length).result();
    co_return all ? Result<void>() : fail(all.error());
  }
  runtime::Task<Result<void>> probe(store::ShardKey) override { co_return Result<void>(); }
  Result<void> index_status() const override {
    return env_.now() < checks_index_until ? fail(Errc::overloaded) : Result<void>();
  }
  runtime::Task<Result<void>> remove(store::ShardKey key) override {
    shards.erase(key);
    co_return Result<void>();
  }
  std::vector<store::ShardInfo> list(std::optional<store::ShardKey> after, std::size_t count) const override {
    std::vector<store::ShardInfo> out;
    for (const auto& [key, bytes] : shards)
      if (after < key && out.size() < count) out.push_back({key, static_cast<u32>(bytes.size())});
    return out;
  }
  bool contains(store::ShardKey key) const override { return shards.contains(key); }
  u64 used_bytes() const override {
    u64 bytes = 0;
    for (const auto& [key, content] : shards) bytes += content.size();
    return bytes;
  }
  u64 capacity_bytes() const override { return capacity; }
  runtime::Task<void> stop() override { co_return; }

  std::map<store::ShardKey, std::string> shards;
  std::set<store::ShardKey> damaged;
  std::map<store::ShardKey, std::set<u32>> damaged_blocks;
  u64 capacity = 1u << 30;
  runtime::Instant checks_index_until{};
  bool fails_reads = false;
  std::optional<Errc> write_error;
  bool full = false;
  u64 reads = 0, writes = 0;

 private:
  runtime::Env& env_;
};

struct FakeNode {
  explicit FakeNode(runtime::Env& env) : journal(env), shards(env), throttle(env) {}
  u64 incarnation = 1;
  std::string disk_fault;
  bool down = false;    // refuses connections
  bool hung = false;    // never answers
  bool hidden = false;  // down, and the map says so
  MemoryJournal journal;
  MemoryShardStore shards;
  DiskHealth disk;
  Throttle throttle;
  net::MethodTable methods;
};

class FakeClient final : public net::Client {
 public:
  // `self` is the calling server; 0: a client.
  FakeClient(runtime::Env& env, std::map<NodeId, std::unique_ptr<FakeNode>>& nodes, NodeId self = NodeId{})
      : env_(env), nodes_(nodes), self_(self) {}
  runtime::Task<Result<net::Reply>> call(std::string address, u16 method, Buffer body, Buffer payload,
                                         runtime::Duration timeout) override {
    using namespace std::chrono_literals;
    FakeNode& node = *nodes_.at(NodeId{static_cast<u16>(std::stoi(address.substr(1)))});
    ++calls;
    const runtime::Instant began = env_.now();
    co_await env_.executor().sleep(100us);
    if (node.hung) {
      co_await env_.executor().sleep(timeout);
      co_return fail(Errc::timed_out, "no answer from " + address);
    }
    if (node.down) co_return fail(Errc::unavailable, "connection refused by " + address);
    net::Request request;
    request.method = method;
    request.peer = self_;
    request.from = std::make_shared<const net::Subject>(net::Subject{net::Subject::Kind::node, self_, 0, {}});
    request.body = std::move(body);
    const u64 sent = payload.size();
    request.payload = std::move(payload);
    const auto* known = node.methods.find(method);
    if (known == nullptr) co_return fail(Errc::unsupported, "this node does not know the method");
    Result<net::Reply> reply = co_await known->handler(std::move(request)).result();
    if (reply) received += reply->payload.size();
    if (reply && time_for_byte != 0ns) {
      line_free_ =
          std::max(line_free_, env_.now()) + time_for_byte * static_cast<i64>(sent + reply->payload.size());
      longest_queue = std::max(longest_queue, line_free_ - began);
      const bool late = line_free_ > began + timeout;
      co_await env_.executor().sleep_until(late ? began + timeout : line_free_);
      if (late) co_return fail(Errc::timed_out, "no answer from " + address);
    }
    co_await env_.executor().sleep(100us);
    co_return reply;
  }
  runtime::Task<void> stop() override { co_return; }
  u64 calls = 0;
  u64 received = 0;                    // bytes of payloads
  runtime::Duration time_for_byte{0};  // on the one line that all payloads share
  runtime::Duration longest_queue{0};  // on that line

 private:
  runtime::Env& env_;
  std::map<NodeId, std::unique_ptr<FakeNode>>& nodes_;
  const NodeId self_;
  runtime::Instant line_free_{};
};

class FakeRouter final : public cluster::Router {
 public:
  FakeRouter(runtime::Env& env, std::map<NodeId, std::unique_ptr<FakeNode>>& nodes, MiniShards& shards)
      : env_(env), nodes_(nodes), shards_(shards) {}
  runtime::Task<Result<void>> refresh() override {
    if (env_.now() < gives_no_map_until) co_return fail(Errc::unavailable, "no node gave the cluster map");
    rebuild();
    co_return Result<void>();
  }
  void rebuild() {
    map_.nodes.clear();
    map_.min_client_level = min_client_level;
    map_.formats.assign(nodes_.size(), {level, level, level});
    for (const auto& [id, node] : nodes_) {
      cluster::NodeStats stats;
      stats.incarnation = node->incarnation;
      stats.disk_fault = node->disk_fault;
      if (tells_room) {
        stats.shard_bytes = node->shards.used_bytes();
        stats.shard_bytes_max = node->shards.capacity;
      }
      map_.nodes.push_back(
          {id, address_of(id), node->hidden ? cluster::NodeState::down : cluster::NodeState::up, stats});
    }
  }
  std::map<u16, meta::ShardService::Procedure> procedures;  // procedures of the shards' leader
  u32 level = 1;                                            // as the map tells it
  u32 min_client_level = 1;
  runtime::Instant gives_no_map_until{};
  bool tells_room = false;  // how full the nodes are
  const cluster::ClusterMap& map() const override { return map_; }
  u16 shard_count() const override { return shards_.count(); }
  std::string address_of(NodeId node) const override { return fmt::format("n{}", node); }
  runtime::Task<Result<Buffer>> call_raw(ShardId shard, u16 kind, cluster::RequestId id,
                                         Buffer body) override {
    co_await env_.executor().sleep(std::chrono::microseconds(300));
    if (const auto it = procedures.find(kind); it != procedures.end())
      co_return co_await it->second(shard, id, body).result();
    co_return shards_.call(shard, kind, body, hlc_of(env_.wall_now()));
  }

 private:
  runtime::Env& env_;
  std::map<NodeId, std::unique_ptr<FakeNode>>& nodes_;
  MiniShards& shards_;
  cluster::ClusterMap map_;
};

struct FakeCluster {
  sim::World world;
  sim::Node& env;
  MiniShards shards;
  std::map<NodeId, std::unique_ptr<FakeNode>> nodes;
  FakeClient client;
  FakeRouter router;
  Nodes calls;
  std::vector<std::unique_ptr<Handlers>> handlers;

  explicit FakeCluster(u16 count, u64 seed = 1, bool with_handlers = true)
      : world(seed),
        env(world.add_node("host")),
        shards(4),
        client(env, nodes),
        router(env, nodes, shards),
        calls(env, client, router) {
    world.run_for(std::chrono::hours(1));  // so that stamps are far from zero
    for (u16 i = 1; i <= count; ++i) {
      auto& node = nodes[NodeId{i}] = std::make_unique<FakeNode>(env);
      if (!with_handlers) continue;
      handlers.push_back(
          std::make_unique<Handlers>(Handlers::Parts{env, calls, node->methods, node->journal, node->shards,
                                                     node->disk, node->disk, node->throttle, NodeId{i}}));
    }
    router.rebuild();
  }
  // The volume whose content is stored from now on, with a key of its own. 0: the volumes that share a key.
  VolumeId volume{};
  static codec::DomainKey key_of(VolumeId domain) {
    codec::DomainKey key;
    key.bytes[0] = std::byte{42};
    key.bytes[1] = static_cast<std::byte>(domain.value);
    return key;
  }
  std::unique_ptr<ChunkIo> chunk_io(u64 cache_bytes = 0) {
    const codec::DomainKey key = key_of(volume);
    return ChunkIo::create({env, client, router, SessionId{7}, key}, {cache_bytes});
  }
  template <class T>
  Result<T> wait(runtime::Task<Result<T>> task, runtime::Duration limit = std::chrono::minutes(5)) {
    auto out = sim::run(world, env, std::move(task), limit);
    if (!out) return fail(Errc::timed_out, "never ended");
    return std::move(*out);
  }
  // Counts references to the chunks, as CommitWrite does.
  void refer(const StoredChunks& stored, i64 references = 1) {
    for (const StoredChunk& chunk : stored.chunks) {
      meta::ChunkDeltas op;
      op.deltas.push_back({chunk.ref.hash, references, chunk.ref.hint, chunk.ref.chunk_length});
      op.volume = volume;
      CFS_CHECK(shards.call(meta::shard_of_chunk(chunk.ref.hash, shards.count()), op, hlc_of(env.wall_now()))
                    .has_value());
    }
  }
  FakeNode& node(u16 id) { return *nodes.at(NodeId{id}); }
};

}  // namespace claudefs::data
