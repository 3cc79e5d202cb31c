// A simulated NVMe namespace with a volatile cache. Commands take effect in any order. A power cut keeps any
// subset of the cached blocks, and leaves a zone's write pointer anywhere among its cached appends.
#pragma once

#include <map>
#include <set>

#include "runtime/block_device.h"
#include "runtime/direct_file.h"
#include "sim/node.h"

namespace claudefs::store {

struct SimNamespace {
  static constexpr u64 kBlock = 4096, kMaxOpenZones = 2;
  struct Change {
    enum Kind : u8 { write, append, finish, reset } kind;
    u64 offset;
    Buffer block;
    u64 number = 0;
  };
  struct Content {
    std::map<u64, Buffer> blocks;
    std::map<u64, u64> written;  // by the zone's start
  };

  sim::RandomStream random;
  u64 bytes = 0;
  u64 zone_bytes = 0, zone_capacity = 0;
  runtime::BlockDevice::Limits limits;
  u64 atomic_writes_left = ~u64{0};  // then the kernel refuses them
  std::set<u64> unreadable;
  bool fails_appends = false;
  Content visible, durable;
  std::vector<Change> cached;
  u64 changes = 0;
  runtime::DeviceStatus counters;

  u64 zone_of(u64 offset) const { return zone_bytes == 0 ? 0 : offset / zone_bytes * zone_bytes; }
  void apply(const Change& change, Content& to) const {
    const u64 zone = zone_of(change.offset);
    if (!change.block.empty()) to.blocks[change.offset] = change.block;
    if (change.kind == Change::append) to.written[zone] += kBlock;
    if (change.kind == Change::finish) to.written[zone] = zone_capacity;
    if (change.kind != Change::reset) return;
    to.written[zone] = 0;
    to.blocks.erase(to.blocks.lower_bound(zone), to.blocks.lower_bound(zone + zone_bytes));
  }
  void cache(Change change) {
    change.number = ++changes;
    apply(change, visible);
    cached.push_back(std::move(change));
  }
  void cache(Change::Kind kind, u64 offset, const Buffer& data) {
    CFS_CHECK(offset % kBlock == 0 && data.size() % kBlock == 0 && offset + data.size() <= bytes);
    for (u64 at = 0; at < data.size(); at += kBlock)
      cache({kind, offset + at, Buffer::copy_of(data.slice(at, kBlock))});
  }
  void persist(u64 up_to, u64 offset, u64 length) {
    std::erase_if(cached, [&](const Change& change) {
      if (change.number > up_to || change.offset - offset >= length) return false;
      apply(change, durable);
      return true;
    });
  }
  void lose_power() {
    const u32 loss = random.coin() ? 50'000 : 500'000;
    std::set<u64> cut;
    for (Change& change : std::exchange(cached, {})) {
      if (change.kind != Change::write && random.chance(loss / 4)) cut.insert(zone_of(change.offset));
      if (random.chance(loss)) change.block = {};
      if (!cut.contains(zone_of(change.offset))) apply(change, durable);
    }
    visible = durable;
  }
};

class SimNvmeFile final : public runtime::File, public runtime::DirectFile, public runtime::BlockDevice {
  template <class T = void>
  using Call = runtime::Task<Result<T>>;
  using Change = SimNamespace::Change;

 public:
  SimNvmeFile(runtime::Executor& executor, SimNamespace& device) : executor_(executor), device_(device) {}

  Call<std::size_t> read_at(u64 offset, MutableByteSpan into) override {
    co_await delay(device_.random.chance(100'000) ? 100 : 1);
    std::memset(into.data(), 0, into.size());
    for (u64 at = 0; at < into.size(); at += SimNamespace::kBlock) {
      if (device_.unreadable.contains(offset + at)) co_return fail(Errc::io_error, "a bad block");
      const auto block = device_.visible.blocks.find(offset + at);
      if (block != device_.visible.blocks.end()) copy_bytes(block->second, &into[at]);
    }
    co_return into.size();
  }
  Call<> write_at(u64 offset, std::vector<Buffer> pieces) override {
    return write(offset, std::move(pieces), {});
  }
  Call<> write(u64 offset, std::vector<Buffer> pieces, WriteOptions options) override {
    CFS_CHECK(!is_zoned());
    co_await delay();
    const Buffer data = Buffer::join(pieces);
    device_.cache(Change::write, offset, data);
    device_.counters.written_bytes[std::to_underlying(options.lifetime)] += data.size();
    co_await delay();
    if (options.durable) device_.persist(device_.changes, offset, data.size());
    co_return Result<void>();
  }
  Call<> write_atomically(u64 offset, Buffer bytes) override {
    co_await delay();
    if (device_.atomic_writes_left-- == 0) device_.limits.max_atomic_bytes = 0;
    if (bytes.size() > limits().max_atomic_bytes) co_return fail(Errc::unsupported, "not atomic");
    device_.cache(Change::write, offset, bytes);
    device_.persist(device_.changes, offset, bytes.size());
    co_return Result<void>();
  }
  Call<> flush() override {
    const u64 up_to = device_.changes;
    ++device_.counters.flushes;
    co_await delay();
    device_.persist(up_to, 0, device_.bytes);
    co_return Result<void>();
  }
  Call<> discard(u64 offset, u64 length) override {
    co_await delay(20);
    device_.cache(Change::write, offset, Buffer::zeros(length));
    device_.counters.feature_bytes[runtime::kDiscard] += length;
    co_return Result<void>();
  }
  Call<std::vector<runtime::Zone>> zones() override {
    std::vector<runtime::Zone> out;
    for (u64 start = 0; start < device_.bytes; start += device_.zone_bytes)
      out.push_back({start, device_.zone_capacity, device_.visible.written[start]});
    co_return out;
  }
  Call<u64> append(u64 zone_start, std::vector<Buffer> pieces, runtime::Lifetime lifetime) override {
    co_await delay();
    const Buffer data = Buffer::join(pieces);
    const u64 written = device_.visible.written[zone_start];
    CFS_CHECK(data.size() <= limits().max_append_bytes && written + data.size() <= device_.zone_capacity);
    device_.cache(Change::append, zone_start + written, data);
    device_.counters.written_bytes[std::to_underlying(lifetime)] += data.size();
    u64 open = 0;
    for (const auto& [start, bytes] : device_.visible.written) open += bytes % device_.zone_capacity != 0;
    CFS_CHECK(open <= SimNamespace::kMaxOpenZones);
    co_await delay();
    if (device_.fails_appends) co_return fail(Errc::io_error, "a timeout");
    co_return zone_start + written;
  }
  Call<> manage_zone(u64 zone_start, runtime::ZoneAction action) override {
    co_await delay();
    device_.counters.zone_resets += action == runtime::ZoneAction::reset;
    device_.cache({action == runtime::ZoneAction::reset ? Change::reset : Change::finish, zone_start});
    co_return Result<void>();
  }
  Limits limits() const override { return device_.limits; }
  Call<> flush_and_drop_cache() override { return flush(); }
  Call<> allocate(u64) override { co_return fail(Errc::unsupported, "a device"); }
  Call<> truncate(u64 size) override { return allocate(size); }
  Call<u64> size() override { co_return device_.bytes; }
  Call<> go_direct() override { co_return Result<void>(); }

 private:
  runtime::Task<void> delay(u64 max_ms = 1) {
    co_await executor_.sleep(std::chrono::microseconds(device_.random.between(10, 1000 * max_ms)));
  }
  runtime::Executor& executor_;
  SimNamespace& device_;
};

// The node's Env, in which every file is the namespace.
class SimNvmeEnv final : public runtime::Env, private runtime::Disk {
  template <class T = void>
  using Call = runtime::Task<Result<T>>;

 public:
  SimNvmeEnv(sim::Node& node, SimNamespace& device) : node_(node), device_(device) {}
  runtime::Executor& executor() override { return node_.executor(); }
  runtime::Random& random() override { return node_.random(); }
  runtime::Offload& offload() override { return node_.offload(); }
  runtime::Network& network() override { return node_.network(); }
  runtime::Disk& disk() override { return *this; }

 private:
  Call<std::unique_ptr<runtime::File>> open(std::string, runtime::OpenMode) override {
    co_return std::make_unique<SimNvmeFile>(executor(), device_);
  }
  Call<> remove(std::string path) override { return node_.disk().remove(path); }
  Call<> rename(std::string from, std::string to) override { return node_.disk().rename(from, to); }
  Call<> make_directory(std::string path) override { return node_.disk().make_directory(path); }
  Call<std::vector<std::string>> list(std::string path) override { return node_.disk().list(path); }
  Call<> sync_directory(std::string path) override { return node_.disk().sync_directory(path); }
  Call<runtime::DiskSpace> space(std::string path) override { return node_.disk().space(path); }

  sim::Node& node_;
  SimNamespace& device_;
};

}  // namespace claudefs::store
