// libfabric's tcp provider on the loopback interface, with and without connections. For a device, set
// $CLAUDEFS_TEST_RDMA_ADDRESS, and $CLAUDEFS_TEST_RDMA_PROVIDER unless it is verbs.
#include <gtest/gtest.h>
#include <rdma/fi_errno.h>

#include "runtime/deadline.h"
#include "runtime/detail/ofi_address.h"
#include "runtime/detail/ofi_endpoint.h"
#include "runtime/reactor.h"
#include "runtime/transport.h"

namespace claudefs::runtime {
namespace {

struct FabricLinks : ::testing::TestWithParam<std::tuple<bool, std::string>> {
  struct Ends {
    std::shared_ptr<FabricLink> server, client;
  };
  void SetUp() override {
    if (const char* const device = std::getenv("CLAUDEFS_TEST_RDMA_ADDRESS")) {
      const char* const name = std::getenv("CLAUDEFS_TEST_RDMA_PROVIDER");
      const std::string chosen = name != nullptr ? name : "verbs";
      if (detail::ofi_provider(chosen).connected == is_connected()) {
        address = device;
        provider = chosen;
      }
    }
    open_transport(env, {.mode = "rdma", .provider = provider});
    ASSERT_TRUE(transport.fabric) << transport.why_off;
    auto opened = transport.fabric->listen(address);
    ASSERT_TRUE(opened) << opened.error().text;
    listener = std::move(*opened);
  }
  template <class T>
  Task<void> keep(Task<Result<T>> task, Result<T>* out) {
    *out = co_await with_deadline(env.executor(), env.now() + 60s, std::move(task));
  }
  template <class T>
  Result<T> run(Task<Result<T>> task) {
    Result<T> out;
    reactor->run(keep(std::move(task), &out));
    if (!out) EXPECT_NE(out.error().code, Errc::timed_out);
    return out;
  }
  bool is_connected() const { return detail::ofi_provider(provider).connected; }
  Ends connect() {
    Ends ends{listener->expect(1).value(), run(transport.fabric->connect(listener->address(), 1)).value()};
    if (!is_connected()) EXPECT_TRUE(ends.server->set_peer(ends.client->own_address(), address));
    return ends;
  }
  static Task<void> pause(Env* of) { co_await of->executor().sleep(1ms); }
  void step() {
    reactor->run(pause(&env));
    if (far_runs) far->run(pause(&far->env()));
  }
  bool eventually(const std::function<bool()>& condition) {
    for (const Instant end = env.now() + 60s; !condition() && env.now() < end;) step();
    return condition();
  }
  template <class T>
  static Task<void> store(Task<Result<T>> task, std::optional<Result<T>>* out) {
    *out = co_await std::move(task);
  }
  template <class T>
  T run_with_far(Env& where, Task<Result<T>> task) {
    std::optional<Result<T>> out;
    Scope scope(where.executor());
    scope.spawn(store(std::move(task), &out));
    EXPECT_TRUE(eventually([&] { return out.has_value(); }));
    return std::move(out.value()).value();
  }
  // A caller on its own reactor, which stalls when `far_runs` is false. Its link has carried a transfer.
  Ends connect_far() {
    far = Reactor::create({.io_uring = std::get<0>(GetParam())}).value();
    far_runs = true;
    open_transport(far->env(), {.mode = "rdma", .provider = provider});
    Ends ends{listener->expect(7).value(),
              run_with_far(far->env(), far_fabric().connect(listener->address(), 7))};
    if (!is_connected()) EXPECT_TRUE(ends.server->set_peer(ends.client->own_address(), address));
    const auto region = run_with_far(far->env(), ends.client->expose(content, RemoteAccess::read));
    EXPECT_TRUE(run_with_far(env, ends.server->read(region->remote())) == content);
    far->run(region->release());
    return ends;
  }
  Fabric& far_fabric() const { return *transport_of(far->env()).fabric; }
  static Task<void> read(FabricLink* link, RemoteBuffer from) { (void)co_await link->read(from); }
  Task<void> write(FabricLink* link, RemoteBuffer to) const { (void)co_await link->write(content, to); }

  std::string provider = std::get<1>(GetParam());
  std::string address = "127.0.0.1:0";
  const std::unique_ptr<Reactor> reactor = Reactor::create({.io_uring = std::get<0>(GetParam())}).value();
  Env& env = reactor->env();
  Transport& transport = transport_of(env);
  std::unique_ptr<FabricListener> listener;
  std::unique_ptr<Reactor> far;
  bool far_runs = false;
  const Buffer content = Buffer::adopt(std::string(1_MiB, 'x'));
  const Buffer sink = Buffer::zeros(content.size());
};
struct ConnectedFabricLinks : FabricLinks {};
struct ConnectionlessFabricLinks : FabricLinks {};

TEST_P(FabricLinks, AKeyWorksUntilItsRelease) {
  const Ends ends = connect();
  const auto target = run(ends.client->expose(sink, RemoteAccess::write)).value();
  EXPECT_TRUE(run(ends.server->write(content, target->remote())));
  EXPECT_TRUE(sink == content);
  const auto source = run(ends.client->expose(content, RemoteAccess::read)).value();
  const RemoteBuffer remote = source->remote();
  EXPECT_TRUE(run(ends.server->read(remote)).value() == content);
  reactor->run(source->release());
  EXPECT_FALSE(run(ends.server->read(remote)));
}

TEST_P(FabricLinks, AKeyHoldsForOneLinkRangeAndDirection) {
  const Ends first = connect(), second = connect(), third = connect();
  const auto region = run(first.client->expose(sink, RemoteAccess::read)).value();
  if (is_connected())
    EXPECT_FALSE(run(second.server->read(region->remote())));  // else they share an endpoint
  EXPECT_FALSE(run(first.server->write(content, region->remote())));
  const auto part = run(third.client->expose(sink.slice(0, 5000), RemoteAccess::write)).value();
  EXPECT_FALSE(run(third.server->write(content.slice(0, 5001), part->remote())));
  EXPECT_EQ(sink.data()[5000], std::byte{0});
}

TEST_P(ConnectedFabricLinks, NothingLandsInAnAbandonedRegion) {
  const Ends ends = connect();
  auto region = run(ends.client->expose(sink, RemoteAccess::write)).value();
  Scope scope(env.executor());
  for (int i = 0; i < 40; ++i) scope.spawn(write(ends.server.get(), region->remote()));
  reactor->run(write(ends.server.get(), region->remote()));
  for (int i = 0; i < 8; ++i) scope.spawn(write(ends.server.get(), region->remote()));
  region.reset();
  std::memset(Buffer(sink).data(), 0, sink.size());
  reactor->run(scope.join());
  EXPECT_TRUE(ends.server->is_closed());
  EXPECT_TRUE(sink == Buffer::zeros(sink.size()));
}

TEST_P(FabricLinks, ALateWriteMissesABufferThatWasGivenBack) {
  const Ends ends = connect_far();
  auto region = run_with_far(far->env(), ends.client->expose(sink, RemoteAccess::write));
  far_runs = false;
  Scope scope(env.executor());
  for (int i = 0; i < 8; ++i) scope.spawn(write(ends.server.get(), region->remote()));
  ASSERT_TRUE(eventually([&] { return transport.fabric->memory.registrations == 8; }));
  for (int i = 0; i < 20; ++i) step();
  region.reset();
  EXPECT_EQ(far_fabric().memory.bytes, sink.size());
  far_runs = true;
  ASSERT_TRUE(eventually([&] { return far_fabric().memory.bytes == 0; }));
  std::memset(Buffer(sink).data(), 0, sink.size());
  for (int i = 0; i < 20; ++i) step();
  EXPECT_TRUE(sink == Buffer::zeros(sink.size()));
}

TEST_P(FabricLinks, ALateReadKeepsItsBufferFromOtherPeers) {
  const Ends slow = connect_far(), quick = connect();
  const auto late = run_with_far(far->env(), slow.client->expose(content, RemoteAccess::read));
  const auto source = run(quick.client->expose(sink, RemoteAccess::read)).value();
  const FabricMemory& memory = transport.fabric->memory;
  const u64 registrations = memory.registrations;
  far_runs = false;
  {
    Scope scope(env.executor());
    scope.spawn(read(slow.server.get(), late->remote()));  // takes the only pooled buffer
  }
  EXPECT_TRUE(slow.server->is_closed());
  const Buffer got = run(quick.server->read(source->remote())).value();
  EXPECT_EQ(memory.registrations, registrations + 1);
  if (!is_connected()) EXPECT_EQ(memory.bytes, 3 * sink.size());  // with the late read's buffer
  far_runs = true;
  EXPECT_TRUE(eventually([&] { return memory.bytes == 2 * sink.size(); }));  // `source` and one in the pool
  EXPECT_TRUE(got == sink);
  EXPECT_FALSE(quick.server->is_closed());
}

TEST_P(ConnectionlessFabricLinks, TransfersThatNeverEndHoldBoundedMemory) {
  const Ends stalled = connect_far();
  const auto region =
      run_with_far(far->env(), stalled.client->expose(content.slice(0, 1), RemoteAccess::read));
  far_runs = false;
  const FabricMemory& memory = transport.fabric->memory;
  ASSERT_TRUE(eventually([&] {
    const auto link = listener->expect(1).value();
    EXPECT_TRUE(link->set_peer(stalled.client->own_address(), address));
    Scope scope(env.executor());
    for (int i = 0; i < 32 && !stalled.server->is_closed(); ++i)
      scope.spawn(read(link.get(), region->remote()));
    for (int i = 0; i < 10; ++i) step();
    EXPECT_LE(memory.bytes, 1_MiB + (detail::OfiEndpoint::kMaxAbandoned + 64) * 64_KiB);
    return stalled.server->is_closed();
  }));
  EXPECT_TRUE(eventually([&] { return memory.bytes == 0; }));
  const Ends next = connect();
  const auto source = run(next.client->expose(content, RemoteAccess::read)).value();
  EXPECT_TRUE(run(next.server->read(source->remote())).value() == content);
}

TEST_P(FabricLinks, AServerKeepsABoundedPoolForAllItsLinks) {
  const Buffer large = Buffer::zeros(2_MiB + 1);  // takes a buffer of 4 MiB
  const Ends first = connect(), second = connect();
  const auto one = run(first.client->expose(large, RemoteAccess::read)).value();
  const auto other = run(second.client->expose(large, RemoteAccess::read)).value();
  const FabricMemory& memory = transport.fabric->memory;
  for (int i = 0; i < 3; ++i)
    EXPECT_TRUE(run(first.server->read(one->remote())) && run(second.server->read(other->remote())));
  EXPECT_EQ(memory.registrations, 3u);
  EXPECT_GT(memory.nanoseconds, 0u);
  Scope scope(env.executor());
  for (int i = 0; i < 17; ++i) {
    scope.spawn(read(first.server.get(), one->remote()));
    scope.spawn(read(second.server.get(), other->remote()));
  }
  reactor->run(scope.join());
  EXPECT_EQ(memory.bytes, memory.max_idle_bytes + 2 * large.size());
}

TEST_P(ConnectionlessFabricLinks, ACallerNeedsOneEndpointForAllNodes) {
  const Ends first = connect();
  const auto other_node = std::exchange(listener, transport.fabric->listen(address).value());
  const Ends second = connect();
  EXPECT_EQ(first.client->own_address(), second.client->own_address());
  run(first.client->expose(sink, RemoteAccess::write)).value().reset();
  EXPECT_TRUE(first.client->is_closed());
  const auto source = run(second.client->expose(content, RemoteAccess::read)).value();
  EXPECT_TRUE(run(second.server->read(source->remote())).value() == content);
}

TEST_P(ConnectionlessFabricLinks, AbandonedRegionsHoldBoundedMemory) {
  const Ends stays = connect();
  const FabricMemory& memory = transport.fabric->memory;
  for (u64 abandoned = 0; !stays.client->is_closed(); abandoned += sink.size()) {
    ASSERT_EQ(memory.bytes, abandoned) << "a late write may still land there";
    ASSERT_LE(abandoned, detail::OfiEndpoint::kMaxAbandonedExposedBytes);
    const Ends lost = connect();
    run(lost.client->expose(sink, RemoteAccess::write)).value().reset();
  }
  EXPECT_TRUE(eventually([&] { return memory.bytes == 0; }));
  const Ends next = connect();
  const auto source = run(next.client->expose(content, RemoteAccess::read)).value();
  EXPECT_TRUE(run(next.server->read(source->remote())).value() == content);
}

TEST_P(ConnectionlessFabricLinks, ALinkTakesOneAddressOfItsCaller) {
  const Ends ends = connect();
  const std::string own = ends.client->own_address();
  EXPECT_FALSE(ends.server->set_peer(own, address));
  const auto link = listener->expect(2).value();
  for (const char* const wrong : {"", "0g", "127.0.0.1", ":1"}) EXPECT_FALSE(link->set_peer(wrong, address));
  EXPECT_FALSE(run(link->read({.length = 1})));
  if (detail::ofi_provider(provider).uses_ip) EXPECT_FALSE(link->set_peer(own, "127.0.0.2:1"));
}

TEST_P(ConnectedFabricLinks, ATokenAdmitsOnePeer) {
  const Ends ends = connect();
  EXPECT_FALSE(run(transport.fabric->connect(listener->address(), 1)));
  EXPECT_FALSE(run(transport.fabric->connect(listener->address(), 2)));
  EXPECT_FALSE(ends.server->is_closed());
}

INSTANTIATE_TEST_SUITE_P(Loops, FabricLinks,
                         ::testing::Combine(::testing::Bool(), ::testing::Values("tcp", "tcp-rdm")));
INSTANTIATE_TEST_SUITE_P(Loops, ConnectedFabricLinks,
                         ::testing::Combine(::testing::Bool(), ::testing::Values("tcp")));
INSTANTIATE_TEST_SUITE_P(Loops, ConnectionlessFabricLinks,
                         ::testing::Combine(::testing::Bool(), ::testing::Values("tcp-rdm")));

TEST(FabricAddresses, WithoutIpAreHexadecimal) {
  const detail::OfiProvider efa = detail::ofi_provider("efa");
  const sockaddr_storage address = detail::parse_ofi_address(efa, "00fe10").value();
  EXPECT_EQ(std::memcmp(&address, "\x00\xfe\x10\x00", 4), 0);
  for (const std::string& wrong : {std::string(), std::string("abc"), std::string("0x"), std::string("-1"),
                                   std::string(2 * sizeof address, 'a')})
    EXPECT_FALSE(detail::parse_ofi_address(efa, wrong)) << wrong;
}

TEST(FabricCards, ReactorsTakeThemInTurn) {
  std::array<std::string, 3> names{"cxi0", "cxi0", "cxi1"};
  std::array<fi_domain_attr, 3> domains{};
  std::array<fi_info, 3> list{};
  for (std::size_t i = 0; i < list.size(); ++i) {
    domains[i].name = names[i].data();
    list[i] = {.next = i + 1 < list.size() ? &list[i + 1] : nullptr, .domain_attr = &domains[i]};
  }
  for (unsigned reactor = 0; reactor < 4; ++reactor)
    EXPECT_EQ(&detail::nth_ofi_card(list.front(), reactor), &list[reactor % 2 * 2]);
}

// A provider with two traits that the installed ones lack: FI_MR_ENDPOINT (cxi), and no wait objects (efa).
struct MockOfiProvider {
  static inline std::string calls;
  static inline int bound = 0;
  static inline fi_ops operations{.close =
                                      [](fid* object) {
                                        if (object->fclass == FI_CLASS_EP && bound != 0) return -FI_EBUSY;
                                        if (object->fclass == FI_CLASS_EP) calls += "close-endpoint ";
                                        if (object->fclass == FI_CLASS_MR) calls += "close-memory ", --bound;
                                        return 0;
                                      },
                                  .bind =
                                      [](fid* object, fid* to, u64) {
                                        if (object->fclass == FI_CLASS_MR && to->fclass == FI_CLASS_EP)
                                          calls += "bind ", ++bound;
                                        return 0;
                                      },
                                  .control =
                                      [](fid* object, int command, void*) {
                                        if (object->fclass == FI_CLASS_MR && command == FI_ENABLE)
                                          calls += "enable ";
                                        return 0;
                                      }};
  template <class T>
  static int open(T** out, std::size_t kind) {
    static T object{.fid = {.fclass = kind, .ops = &operations}};
    *out = &object;
    return 0;
  }
  static inline fi_ops_mr memory{.reg = [](fid*, const void*, std::size_t, u64, u64, u64, u64, fid_mr** out,
                                           void*) { return open(out, FI_CLASS_MR); }};
  static inline fi_ops_domain domain{
      .av_open = [](fid_domain*, fi_av_attr*, fid_av** out, void*) { return open(out, FI_CLASS_UNSPEC); },
      .cq_open =
          [](fid_domain*, fi_cq_attr* attributes, fid_cq** out, void*) {
            return attributes->wait_obj == FI_WAIT_NONE ? open(out, FI_CLASS_UNSPEC) : -FI_ENOSYS;
          },
      .endpoint = [](fid_domain*, fi_info*, fid_ep** out, void*) { return open(out, FI_CLASS_EP); }};
  static inline fi_ops_fabric fabric{
      .domain =
          [](fid_fabric*, fi_info*, fid_domain** out, void*) {
            open(out, FI_CLASS_UNSPEC);
            (*out)->ops = &domain;
            (*out)->mr = &memory;
            return 0;
          },
      .eq_open = [](fid_fabric*, fi_eq_attr*, fid_eq** out, void*) { return open(out, FI_CLASS_UNSPEC); }};
};

TEST(FabricEndpoints, BindMemoryAndCloseItFirstIfTheProviderRequiresIt) {
  ASSERT_TRUE(detail::load_ofi());
  MockOfiProvider::calls.clear();
  const auto reactor = Reactor::create({}).value();
  FabricMemory memory;
  detail::OfiContext context{dynamic_cast<detail::UringLoop&>(reactor->env().executor()),
                             reactor->env().offload(), detail::ofi_provider("cxi"), memory};
  fi_tx_attr transmit{};
  fi_domain_attr attributes{.mr_mode = FI_MR_ENDPOINT | FI_MR_PROV_KEY};
  fi_info info{.tx_attr = &transmit, .domain_attr = &attributes};
  const auto fabric = std::make_shared<fid_fabric>(fid_fabric{.ops = &MockOfiProvider::fabric});
  const auto endpoint = std::make_shared<detail::OfiEndpoint>(context, detail::OfiEndpoint::Users::one_link);
  ASSERT_TRUE(endpoint->open(detail::OfiDomain::open(memory, fabric, info).value(), info));
  detail::OfiDomain& domain = endpoint->domain();
  endpoint->keep_exposed(
      domain.register_memory(Buffer::zeros(1), FI_REMOTE_WRITE, endpoint->handle()).value());
  (void)domain.keep_idle(domain.register_memory(Buffer::zeros(1), FI_READ, endpoint->handle()).value());
  endpoint->close("the test has ended");
  reactor->run(context.closing.join());
  EXPECT_EQ(MockOfiProvider::calls, "bind enable bind enable close-memory close-memory close-endpoint ");
  EXPECT_EQ(memory.bytes, 0u);
}

}  // namespace
}  // namespace claudefs::runtime
