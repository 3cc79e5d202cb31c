// A cluster in memory for tests: the real service of one metadata shard behind a Router, and a map of chunks
// by hash.
#pragma once

#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <string>

#include "client/file_system.h"
#include "data/operations.h"
#include "meta/commands.h"
#include "meta/quota.h"
#include "meta/shard_service.h"
#include "raft/host.h"
#include "store/memory_kv.h"

namespace claudefs::client::testing {

using runtime::Task;

// Raft of one node: what is proposed is applied at once.
class AloneHost : public raft::Host {
 public:
  Result<void> add_group(ShardId, std::vector<NodeId>, raft::StateMachine& machine) override {
    machine_ = &machine;
    return {};
  }
  void start() override {}
  void lead() { machine_->on_leadership(true, kTerm); }
  Buffer apply(Buffer command) {
    const LogIndex next{machine_->applied().value + 1};
    return machine_->apply({{next, kTerm, std::move(command)}})[0];
  }
  Task<Result<Buffer>> propose(ShardId, Buffer command) override { co_return apply(std::move(command)); }
  Task<Result<void>> read_barrier(ShardId) override { co_return Result<void>(); }
  bool holds_lease(ShardId) const override { return true; }
  raft::GroupStatus status(ShardId group) const override {
    raft::GroupStatus out;
    out.group = group;
    out.leader = true;
    return out;
  }
  std::vector<ShardId> groups() const override { return {}; }
  u64 log_bytes() const override { return 0; }
  Task<Result<void>> transfer_leadership(ShardId, NodeId) override { co_return fail(Errc::unsupported); }
  Task<void> stop() override { co_return; }

 private:
  static constexpr Term kTerm{1};
  raft::StateMachine* machine_ = nullptr;
};

// The one shard's service, called without a network.
class FakeRouter final : public cluster::Router {
 public:
  explicit FakeRouter(runtime::Env& env) : env_(env) {
    meta::register_namespace(table_);
    table_.add_command(
        meta::ChunkDeltas::kKind, [this](meta::ApplyContext&, const Buffer& body) -> Result<Buffer> {
          for (auto result = wire::decode<meta::ChunkDeltas>(body); const auto& delta : result->deltas)
            references[delta.hash] += delta.references;
          return wire::encode(meta::Nothing{});
        });
    table_.add_command(
        data::PinChunks::kKind, [this](meta::ApplyContext&, const Buffer& body) -> Result<Buffer> {
          data::ChunkPlaces places;
          for (auto result = wire::decode<data::PinChunks>(body); const auto& hash : result->hashes)
            places.places.push_back({references[hash] > 0, {}, 0});
          places.valid_until = meta::Hlc{UINT64_MAX - 1};
          return wire::encode(places);
        });
    service_ = meta::ShardService::create({env_, raft_, *this, methods, kv_, table_}, 1);
    meta::register_namespace(*service_, meta::TrashPolicy{std::chrono::hours(24)});
    CFS_CHECK(service_->add_shard(ShardId{0}, {NodeId{1}}).has_value());
    apply(meta::Format{});
    apply(meta::SetAttributes{meta::kRootInode, u16{0777}});
    service_->start();
    raft_.lead();
    map_.nodes.resize(1);
    map_.nodes[0].id = NodeId{1};
    map_.nodes[0].stats.shard_bytes_max = 1_GiB + 68_MiB;  // with what servers keep for themselves
    map_.nodes[0].stats.shard_bytes = 256_MiB;
  }
  Task<Result<void>> refresh() override { co_return Result<void>(); }
  const cluster::ClusterMap& map() const override { return map_; }
  u16 shard_count() const override { return 1; }
  std::string address_of(NodeId) const override { return "fake:1"; }

  Task<Result<Buffer>> call_raw(ShardId shard, u16 kind, cluster::RequestId id, Buffer body) override {
    cluster::ShardReply reply = co_await call_for_leases(shard, kind, id, std::move(body));
    if (reply.code != Errc::ok) co_return fail(reply.code, std::move(reply.text));
    co_return std::move(reply.body);
  }
  Task<Result<cluster::ShardReply>> call_for_leases(ShardId shard, u16 kind, cluster::RequestId id,
                                                    Buffer body) override {
    CFS_CHECK(shard == ShardId{0});
    ++calls[kind];
    co_await env_.executor().sleep(delay);
    while (silent) co_await env_.executor().sleep(runtime::Duration(10'000'000));
    if (failures > 0) {
      --failures;
      co_return fail(Errc::timed_out, "the fake cluster is away");
    }
    if (auto at = fail_kind.find(kind); at != fail_kind.end() && at->second.count > 0) {
      --at->second.count;
      co_return fail(at->second.code, "as the test asked");
    }
    if (kind == meta::HoldOpen::kKind) held = wire::decode<meta::HoldOpen>(body)->inodes;
    const cluster::ShardRequest request{shard, kind, id, std::move(body)};
    cluster::ShardReply reply = co_await service_->execute(request);
    while (reply.code == Errc::unavailable) reply = co_await service_->execute(request);
    if (lost_answers > 0 && table_.find_command(kind) != nullptr) {
      --lost_answers;
      co_return fail(Errc::timed_out, "done, and the answer is lost");
    }
    co_return reply;
  }

  struct Refusal {
    Errc code = Errc::io_error;
    int count = 1;
  };
  bool silent = false;               // while this is set, no request is answered
  int failures = 0;                  // so many requests fail, as after the router's last retry
  int lost_answers = 0;              // so many changes are done but not answered
  std::map<u16, Refusal> fail_kind;  // by the kind of the operation
  runtime::Duration delay{100'000};
  std::map<u16, int> calls;
  std::vector<InodeId> held;                   // the last list that HoldOpen sent
  std::map<codec::ChunkHash, i64> references;  // to chunks, as the metadata counts them
  net::MethodTable methods;                    // what the node answers beside requests to shards

 private:
  template <class Op>
  void apply(const Op& op) {
    const u64 milliseconds = static_cast<u64>(env_.wall_now().ns / 1'000'000);
    raft_.apply(
        wire::encode(meta::CommandEntry{Op::kKind, meta::Hlc{milliseconds << 16}, {}, wire::encode(op)}));
  }

  runtime::Env& env_;
  store::MemoryKv kv_;
  meta::OperationTable table_;
  AloneHost raft_;
  cluster::ClusterMap map_;
  std::unique_ptr<meta::ShardService> service_;
};

// The connection between a client and the node. Each side calls the other's handlers directly.
class FakeConnection final : public net::Client,
                             public net::Channel,
                             public std::enable_shared_from_this<FakeConnection> {
 public:
  explicit FakeConnection(const net::MethodTable& node) : node_(node) {}
  Task<Result<net::Reply>> call(std::string, u16 method, Buffer body, Buffer, runtime::Duration) override {
    net::Request request{method, std::move(body)};
    request.channel = weak_from_this();
    request.from = std::make_shared<const net::Subject>(net::Subject{net::Subject::Kind::admin, {}, 0, {}});
    return node_.find(method)->handler(std::move(request));
  }
  Task<Result<net::Reply>> call(u16 method, Buffer body, Buffer, runtime::Duration) override {
    return pushes.find(method)->handler(net::Request{method, std::move(body)});
  }
  Task<void> stop() override { co_return; }

  net::MethodTable pushes;

 private:
  const net::MethodTable& node_;
};

class FakeChunks final : public data::ChunkIo {
 public:
  explicit FakeChunks(runtime::Env& env) : env_(env) {}
  Task<Result<data::PinnedChunks>> pin(std::vector<codec::ChunkHash>) override {
    co_return fail(Errc::unsupported);
  }
  Task<Result<data::StoredChunks>> store(std::vector<Buffer> plain,
                                         data::Source = data::Source::other) override {
    const int number = ++stores;
    if (storing_++ == 0) ++stores_after_pause;
    if (delay.count() != 0) {
      const runtime::Duration pause = stores_queue_up ? delay * storing_ : delay;
      co_await env_.executor().sleep(pause);
    }
    --storing_;
    if (store_failure) co_return fail(*store_failure, "the fake store refuses");
    data::StoredChunks out;
    if (late_store) out.valid_until = meta::Hlc{number == *late_store ? 1 : UINT64_MAX};
    for (const Buffer& chunk : plain) {
      EXPECT_GE(chunk.size(), 4_KiB);
      EXPECT_LE(chunk.size(), 1_MiB);
      data::StoredChunk stored;
      stored.ref.hash = codec::hash_chunk(codec::DomainKey{}, chunk.span());
      stored.ref.chunk_length = static_cast<u32>(chunk.size());
      stored.new_stored_bytes = chunks.contains(stored.ref.hash) ? 0 : stored.ref.chunk_length;
      chunks[stored.ref.hash] = Buffer::copy_of(chunk.span());
      out.chunks.push_back(stored);
      ++stats_.chunks_stored;
    }
    co_return out;
  }
  Task<Result<Buffer>> read(meta::ChunkRef ref) override {
    if (delay.count() != 0) co_await env_.executor().sleep(delay);
    ++stats_.chunks_read;
    const auto& stored = chunks.contains(ref.hash) ? chunks : chunks_of->chunks;
    auto at = stored.find(ref.hash);
    if (at == stored.end()) co_return fail(Errc::not_found, "no such chunk");
    co_return at->second;
  }
  Task<Result<Buffer>> read_part(meta::ChunkRef ref, u32 offset, u32 length) override {
    const Buffer chunk = co_await read(ref);
    co_return chunk.slice(offset, length);
  }
  void expect(std::vector<meta::ChunkRef> next) override {
    expected.insert(expected.end(), next.begin(), next.end());
  }
  void keep(const codec::ChunkHash& hash, ByteSpan plain) override { kept[hash] = Buffer::copy_of(plain); }
  u64 cache_bytes() const override { return cache_size; }
  void set_codec(codec::ChunkCodecOptions how) override { options = how; }
  const data::ChunkIoStats& stats() const override { return stats_; }

  codec::ChunkCodecOptions options;
  std::vector<meta::ChunkRef> expected;
  u64 cache_size = Options().cache_bytes;  // only told: nothing is cached

  runtime::Duration delay{0};
  bool stores_queue_up = false;  // stores that begin together end one after the other
  std::optional<Errc> store_failure;
  int stores = 0;
  int stores_after_pause = 0;     // they began while no other was under way
  std::optional<int> late_store;  // the pins of the store with this number have ended when it returns
  std::map<codec::ChunkHash, Buffer> chunks, kept;
  const FakeChunks* chunks_of = this;  // another client's may be read, too

 private:
  runtime::Env& env_;
  data::ChunkIoStats stats_;
  int storing_ = 0;
};

// Any number of clients of this cluster; call start() of each first.
struct FakeCluster {
  explicit FakeCluster(runtime::Env& env) : router(env), chunks(std::make_shared<FakeChunks>(env)) {}
  std::unique_ptr<FileSystem> mount(runtime::Env& env, Options options = {}) {
    auto shared = chunks;
    ChunkIoFactory factory = [shared](SessionId, codec::DomainKey) { return shared; };
    FakeConnection& to = *connections.emplace_back(std::make_shared<FakeConnection>(router.methods));
    return FileSystem::create({env, router, factory, &to, &to.pushes}, options);
  }
  std::vector<std::shared_ptr<FakeConnection>> connections;
  FakeRouter router;
  std::shared_ptr<FakeChunks> chunks;
};

}  // namespace claudefs::client::testing
