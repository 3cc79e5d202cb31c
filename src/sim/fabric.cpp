#include "sim/fabric.h"

namespace claudefs::sim {

using namespace std::chrono_literals;
using runtime::RemoteAccess;
using runtime::RemoteBuffer;
using runtime::Task;

// As on a real fabric after a reset, one end is not told that the other has closed. Links with an odd
// token are connectionless: the server reaches the caller only after set_peer().
class SimFabricLink final : public runtime::FabricLink {
 public:
  SimFabricLink(Node& node, runtime::Executor& executor, std::shared_ptr<FabricSwitch> fabric, u64 id)
      : FabricLink(executor),
        node_(node),
        executor_(executor),
        switch_(std::move(fabric)),
        random_(node.world().seed(), "fabric", id) {}
  void connect_to(const std::shared_ptr<SimFabricLink>& peer) {
    peer_node_ = &peer->node_;
    peer_memory_ = peer->memory_;
  }

  void await_address_from(const std::shared_ptr<SimFabricLink>& caller) {
    caller->own_address_ = caller->node_.name();
    awaited_ = caller;
  }

  std::string own_address() const override { return own_address_; }
  Result<void> set_peer(const std::string& address, const std::string& /*connected_from*/) override {
    const auto caller = std::exchange(awaited_, {}).lock();
    if (!caller || caller->own_address_ != address)
      return fail(Errc::invalid_argument, "the peer's RDMA address is unknown");
    connect_to(caller);
    return {};
  }
  Task<Result<std::unique_ptr<runtime::FabricRegion>>> expose(Buffer buffer, RemoteAccess access) override {
    co_await register_memory();
    co_return std::make_unique<Region>(*this, Exposed{std::move(buffer), access});
  }
  Task<Result<Buffer>> read(RemoteBuffer from) override {
    const Buffer bytes = Buffer::allocate(from.length, 4_KiB);
    co_await transfer(bytes, from.key, RemoteAccess::read);
    co_return bytes;
  }
  Task<Result<void>> write(Buffer bytes, RemoteBuffer to) override {
    return transfer(std::move(bytes), to.key, RemoteAccess::write);
  }

 private:
  struct Exposed {
    Buffer buffer;
    RemoteAccess access{};
  };
  using Memory = std::map<u64, Exposed>;  // by key

  class Region final : public runtime::FabricRegion {
   public:
    Region(SimFabricLink& link, const Exposed& exposed) : link_(link) {
      // Keys are reused at once, so that a stale one does the most harm.
      while (link.memory_ && !link.memory_->emplace(remote_.key, exposed).second) ++remote_.key;
      remote_.length = static_cast<u32>(exposed.buffer.size());
      ++link.switch_->valid_keys;
    }
    ~Region() override {
      if (!released_) link_.close("a transfer was abandoned");
      --link_.switch_->valid_keys;
    }
    RemoteBuffer remote() const override { return remote_; }
    Task<void> release() override {
      released_ = true;
      if (link_.memory_) link_.memory_->erase(remote_.key);
      co_await link_.executor_.yield();
    }

   private:
    SimFabricLink& link_;
    RemoteBuffer remote_;
    bool released_ = false;
  };

  void disconnect() override {
    memory_.reset();
    closing_.notify_all();
  }
  bool happens(u32 per_million, const char* fault) {
    if (!random_.chance(per_million)) return false;
    node_.world().count_fault(fault);
    return true;
  }
  Task<Result<void>> wait_until(runtime::Instant time) {
    if (!is_closed()) co_await closing_.wait_until(time);
    if (is_closed()) co_return fail(Errc::connection_lost, reason());
    co_return Result<void>();
  }
  Task<Result<void>> register_memory() {
    co_await wait_until(node_.now() + random_.between_times(1us, 100us));
    if (happens(switch_->faults.registration_error, "fabric registration error"))
      co_return fail(Errc::unavailable, "register memory: Cannot allocate memory");
    co_return Result<void>();
  }
  Result<Buffer> find_remote(u64 key, RemoteAccess access, std::size_t length) const {
    if (const auto memory = peer_memory_.lock())
      if (const auto at = memory->find(key);
          at != memory->end() && at->second.access == access && length <= at->second.buffer.size())
        return at->second.buffer.slice(0, length);
    return fail(Errc::unavailable, "RDMA transfer: remote access error");
  }
  Task<Result<void>> transfer(Buffer local, u64 key, RemoteAccess access) {
    co_await register_memory();
    World& world = node_.world();
    if (peer_node_ == nullptr || world.is_blocked(node_, *peer_node_) ||
        world.is_blocked(*peer_node_, node_) || happens(switch_->faults.lost, "fabric transfer lost"))
      co_await wait_until(runtime::Instant::never());
    const Buffer remote = co_await find_remote(key, access, local.size());
    runtime::Duration delay = world.arrival(node_, *peer_node_) - world.now();
    if (happens(switch_->faults.late, "fabric transfer late")) delay += random_.between_times(100ms, 20s);
    const Buffer from = access == RemoteAccess::read ? remote : local;
    Buffer to = access == RemoteAccess::read ? local : remote;
    if (switch_->tap) switch_->tap(from);
    const bool corrupts = happens(switch_->faults.corrupted, "fabric transfer corrupted");
    const auto landed = std::make_shared<bool>(false);
    // The bytes are on the wire, so they land even if this end gives up or crashes.
    world.after(delay, [from, to, corrupts, landed, peer = peer_memory_, at = random_.next()]() mutable {
      if (peer.expired()) return;
      copy_bytes(from, to.data());
      if (corrupts) to.data()[at % to.size()] ^= std::byte{1};
      *landed = true;
    });
    for (co_await wait_until(node_.now() + delay + 1us); !*landed; co_await wait_until(node_.now() + 1ms))
      if (peer_memory_.expired()) co_return fail(Errc::unavailable, "RDMA transfer: retries exceeded");
    co_return Result<void>();
  }

  Node& node_;
  runtime::Executor& executor_;
  std::shared_ptr<FabricSwitch> switch_;
  RandomStream random_;
  runtime::Condition closing_{executor_};
  std::shared_ptr<Memory> memory_ = std::make_shared<Memory>();  // null once closed
  std::string own_address_;
  std::weak_ptr<SimFabricLink> awaited_;
  Node* peer_node_ = nullptr;
  std::weak_ptr<Memory> peer_memory_;
};

namespace {

class SimFabric final : public runtime::Fabric, public runtime::FabricListener {
 public:
  SimFabric(Node& node, runtime::Executor& executor, std::shared_ptr<FabricSwitch> fabric)
      : node_(node), executor_(executor), switch_(std::move(fabric)) {}
  std::unique_ptr<Fabric> for_reactor(runtime::Env& env) override {
    return std::make_unique<SimFabric>(node_, env.executor(), switch_);
  }
  Result<std::unique_ptr<FabricListener>> listen(const std::string& /*address*/) override {
    return std::make_unique<SimFabric>(node_, executor_, switch_);
  }
  std::string address() const override { return node_.name() + ":0"; }
  Result<std::shared_ptr<runtime::FabricLink>> expect(u64 token) override {
    auto link = std::make_shared<SimFabricLink>(node_, executor_, switch_, token);
    switch_->expected[token] = link;
    return link;
  }
  Task<Result<std::shared_ptr<runtime::FabricLink>>> connect(std::string /*address*/, u64 token) override {
    co_await executor_.sleep(1ms);
    const auto entry = switch_->expected.extract(token);
    const auto peer = entry ? entry.mapped().lock() : nullptr;
    if (!peer) co_return fail(Errc::unavailable, "RDMA connection: refused");
    const auto link = std::make_shared<SimFabricLink>(node_, executor_, switch_, ~token);
    link->connect_to(peer);
    if (token % 2 == 0)
      peer->connect_to(link);
    else
      peer->await_address_from(link);
    co_return link;
  }

 private:
  Node& node_;
  runtime::Executor& executor_;
  std::shared_ptr<FabricSwitch> switch_;
};

}  // namespace

void attach_fabric(Node& node, std::shared_ptr<FabricSwitch> fabric) {
  runtime::transport_of(node).fabric =
      fabric ? std::make_unique<SimFabric>(node, node.executor(), std::move(fabric)) : nullptr;
}

}  // namespace claudefs::sim
