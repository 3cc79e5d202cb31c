// Goal: any body of any operation gives at worst an error, and a failed operation leaves the namespace
// readable. Method: the input is a list of (kind, length, body). The operations run on one shard in memory
// that starts with a small tree.
#include <cstdint>

#include "meta/commands.h"
#include "meta/detail/dry_run.h"
#include "meta/hlc.h"
#include "meta/operations.h"
#include "meta/ops/spanning_steps.h"
#include "meta/shard_service.h"
#include "store/memory_kv.h"

namespace {

using namespace claudefs;
using namespace claudefs::meta;

const OperationTable& operations() {
  static const OperationTable table = [] {
    OperationTable out;
    register_namespace(out);
    return out;
  }();
  return table;
}

class Target {
 public:
  Target() = default;
  explicit Target(store::MemoryKv kv) : kv_(std::move(kv)) {}
  static const store::MemoryKv& small_tree() {
    static const store::MemoryKv kv = [] {
      Target made;
      made.run(Format::kKind, wire::encode(Format()));
      made.run(Create::kKind, wire::encode(Create{kRootInode, "f"}));
      made.run(MakeDirectory::kKind, wire::encode(MakeDirectory{kRootInode, "d"}));
      return made.kv_;
    }();
    return kv;
  }
  void run(u16 kind, Buffer body) {
    if (kind == SpanningStep::kKind) return try_out(body);
    // A leader does this first. It also decodes each step of a batch.
    if (const auto request = operations().decode(kind, body); request && *request != nullptr)
      (void)(*request)->claims(machine_->reader());
    if (operations().find_query(kind) != nullptr) {
      (void)machine_->query(kind, body);
      return;
    }
    const CommandEntry entry{kind, Hlc{++index_ << 16}, {}, std::move(body)};
    machine_->apply({{LogIndex{index_}, Term{1}, wire::encode(entry)}});
  }
  void check() {
    const Result<Buffer> root =
        machine_->query(ReadDirectory::kKind, wire::encode(ReadDirectory{kRootInode}));
    CFS_CHECK(root.has_value() || root.error().code == Errc::busy);
  }

 private:
  // A leader runs a client's parts before the other shards have checked them.
  void try_out(const Buffer& body) {
    const Result<SpanningStep> step = wire::decode<SpanningStep>(body);
    if (!step || !inodes_of(*step)) return;
    DryRun dry(machine_->reader(), {});
    std::vector<NewPayer> payers;
    if (const auto share = share_of(dry, {SpanningStep::kKind, body}, payers))
      (void)run_parts(dry, share->parts);
  }

  store::MemoryKv kv_;
  std::unique_ptr<ShardMachine> machine_ = std::move(*ShardMachine::open(kv_, operations(), ShardId{0}, 1));
  u64 index_ = machine_->applied().value;
};

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  Target target(Target::small_tree());
  wire::Reader in(ByteSpan(reinterpret_cast<const std::byte*>(data), size));
  while (in.left() != 0) {
    const u16 kind = static_cast<u16>(in.varint() % kFirstDataKind);
    const std::size_t length = std::min<std::size_t>(in.byte(), in.left());
    // Adds a valid envelope, because the fuzzer would have to guess the length.
    wire::Writer body;
    body.byte(1);
    body.byte(1);
    body.fixed32(static_cast<u32>(length));
    body.raw(in.raw(length));
    target.run(kind, std::move(body).finish());
  }
  target.check();
  return 0;
}
