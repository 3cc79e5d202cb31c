// Nodes and a client with an object store in memory, for the tests of the cold tier.
#pragma once

#include <gtest/gtest.h>

#include "data/detail/tier/blob_format.h"
#include "data/detail/tier/blob_rewriter.h"
#include "data/detail/tier/flash_rules.h"
#include "data/residence.h"
#include "data/tests/service_rig.h"
#include "meta/commands.h"
#include "meta/pin.h"
#include "meta/tier_policy.h"

namespace claudefs::data::tier_test {

using namespace std::chrono_literals;
using runtime::Task;

class MemoryObjects final : public objects::ObjectStore {
 public:
  explicit MemoryObjects(runtime::Env& env) : env_(env) {}
  Task<Result<void>> put(std::string name, std::vector<Buffer> content) override {
    co_await env_.executor().sleep(puts_take);
    if (away) co_return fail(Errc::unavailable, "the store is away");
    std::string bytes;
    for (const Buffer& piece : content) bytes.append(piece.text());
    if (puts_are_lost) co_return Result<void>();
    CFS_CHECK(!objects.contains(name));
    objects[std::move(name)] = std::move(bytes);
    co_return Result<void>();
  }
  Task<Result<Buffer>> get(std::string name, u64 offset, u64 length) override {
    ++gets;
    co_await env_.executor().sleep(answers_after);
    if (away) co_return fail(Errc::unavailable, "the store is away");
    const auto at = objects.find(name);
    if (at == objects.end()) co_return fail(Errc::not_found, "no such object");
    if (offset >= at->second.size()) co_return fail(Errc::out_of_range, "the object ends before");
    std::string bytes = at->second.substr(offset, length);
    if (wrong_answers != 0 && --wrong_answers < 1000) bytes[bytes.size() / 2] ^= 1;
    co_return Buffer::copy_of(bytes);
  }
  Task<Result<void>> remove(std::string name) override {
    co_await env_.executor().sleep(20ms);
    if (away) co_return fail(Errc::unavailable, "the store is away");
    objects.erase(name);
    co_return Result<void>();
  }

  Result<objects::SignedGet> sign_get(std::string name, u64 offset, u64) override {
    ++signed_gets;
    return objects::SignedGet{std::move(name), {{"offset", std::to_string(offset)}}, {}};
  }

  std::map<std::string, std::string> objects;
  u64 signed_gets = 0;
  bool away = false;
  bool puts_are_lost = false;
  int wrong_answers = 0;
  runtime::Duration answers_after = 20ms;
  runtime::Duration puts_take = 20ms;
  u64 gets = 0;

 private:
  runtime::Env& env_;
};

// What a client does with requests that were signed for it.
class ClientGets final : public objects::SignedGets {
 public:
  explicit ClientGets(MemoryObjects& store) : store_(store) {}
  Task<Result<Buffer>> get(objects::SignedGet request, u64 length, runtime::OnPart on_part) override {
    ++gets;
    if (no_way) co_return fail(Errc::unavailable, "there is no way to the store");
    Buffer bytes = co_await store_.get(request.url, std::stoull(request.header.front().value), length);
    if (spoils) bytes.data()[bytes.size() / 3] ^= std::byte{1};
    for (const u64 parts : {1, 2, 3}) on_part(bytes.slice(0, bytes.size() * parts / 4));
    co_return bytes;
  }
  u64 gets = 0;
  bool no_way = false;
  bool spoils = false;

 private:
  MemoryObjects& store_;
};

// A base class, because the services ask for the store while they start.
struct StoreOfRig {
  std::shared_ptr<MemoryObjects> store_;
};

struct Rig : StoreOfRig, ServiceRig {
  explicit Rig(TierPace pace = {})
      : ServiceRig(3, 1, kScrubEvery, kReduceAfter, [this] { return store_; }, pace) {
    store_ = std::make_shared<MemoryObjects>(env);
    shards.more = &all_commands();
  }
  void make_room_short() {
    router.tells_room = true;
    for (auto& [id, node] : nodes) node->shards.capacity = node->shards.used_bytes();
  }
  std::size_t segments_away() {
    std::size_t count = 0;
    for (u16 i = 0; i < shards.count(); ++i)
      for (const auto& [key, value] : shards.shard(ShardId{i}).rows)
        if (key.starts_with(kSegmentPrefix) &&
            wire::decode<SegmentRecord>(as_bytes(value))->state == SegmentState::away)
          ++count;
    return count;
  }
  // All of it is stored, and some leaves flash.
  StoredChunks store_cold(const std::vector<Buffer>& plain) {
    StoredChunks stored = store(plain);
    world.run_for(90s);
    make_room_short();
    world.run_for(30s);
    return stored;
  }
  // What is stored from now on belongs to a volume that wants this of the object store.
  void write_into_volume(meta::TierPolicy policy) {
    volume = meta::kDefaultVolume;
    for (u16 i = 0; i < shards.count(); ++i)
      CFS_CHECK(
          shards.call(ShardId{i}, meta::TellTierPolicy{volume, policy}, hlc_of(env.wall_now())).has_value());
    const SessionId session{7 | meta::session_bits_of(volume)};
    io = ChunkIo::create({env, client, router, session, key_of(volume)}, {});
  }
  template <class Op>
  typename Op::Reply call(ShardId shard, Op op) {
    Result<Buffer> reply = shards.call(shard, Op::kKind, wire::encode(op), hlc_of(env.wall_now()));
    CFS_CHECK(reply.has_value());
    return *wire::decode<typename Op::Reply>(*reply);
  }
  // A file with this content.
  InodeId write_file(const std::string& name, const std::vector<Buffer>& plain, StoredChunks& stored) {
    stored = *wait(io->store(plain));
    call(meta::kRootInode.shard(), meta::Format());
    meta::Create create;
    create.parent = meta::kRootInode;
    create.name = name;
    meta::CommitWrite write;
    write.inode = call(create.parent.shard(), create).inode.id;
    u64 offset = 0;
    for (std::size_t i = 0; i < plain.size(); ++i) {
      write.extents.push_back({offset, plain[i].size(), stored.chunks[i].ref});
      offset += plain[i].size();
    }
    call(write.inode.shard(), write);
    return write.inode;
  }
  void pin(InodeId file) {
    meta::SetXattr op;
    op.inode = file;
    op.name = meta::kPinXattr;
    op.value = Buffer::copy_of(meta::kPinValue);
    call(file.shard(), op);
  }
  Residence residence_of(const StoredChunks& stored) {
    std::map<codec::ChunkHash, u64> chunks;
    for (const StoredChunk& chunk : stored.chunks) chunks[chunk.ref.hash] = chunk.ref.chunk_length;
    return *wait(find_residence(env, router, std::move(chunks)));
  }
  u64 bytes_away(const StoredChunks& stored) { return residence_of(stored).only_stored; }
  void want(const StoredChunks& stored) {
    EXPECT_TRUE(wait(warm_content(&env, &router, residence_of(stored))).value());
  }
  // Every second chunk, so that compaction moves the others.
  void drop_half(const std::vector<Buffer>& plain, const StoredChunks& stored, std::vector<Buffer>& left,
                 StoredChunks& left_stored) {
    left_stored.valid_until = stored.valid_until;
    for (std::size_t i = 0; i < plain.size(); ++i)
      if (i % 2 == 0) {
        refer({{stored.chunks[i]}, {}}, -1);
      } else {
        left.push_back(plain[i]);
        left_stored.chunks.push_back(stored.chunks[i]);
      }
  }
  std::set<std::string> names() const {
    std::set<std::string> out;
    for (const auto& [name, content] : store_->objects) out.insert(name);
    return out;
  }
  void read_anew(const std::vector<Buffer>& plain, const StoredChunks& stored) {
    io = chunk_io();
    expect_reads(plain, stored);
  }
};

}  // namespace claudefs::data::tier_test
