#include "access/nfs/gateway.h"

#include <list>

#include "access/nfs/detail/context.h"
#include "access/nfs/detail/further_reactors.h"
#include "access/nfs/detail/mount_program.h"
#include "access/nfs/detail/neighbours.h"
#include "access/nfs/detail/port_program.h"
#include "access/nfs/nlm/program.h"
#include "access/nfs/v3/acl_program.h"
#include "access/nfs/v3/program.h"
#include "access/nfs/v4/program.h"
#include "base/log.h"

namespace claudefs::access::nfs {
namespace {

using namespace std::chrono_literals;
using runtime::Task;
constexpr runtime::Duration kEvery = 1s;
constexpr int kRoundsToRefresh = 5;

class GatewayImpl final : public Gateway {
 public:
  GatewayImpl(runtime::Env& env, Volumes& volumes, std::string_view secret, const runtime::Kerberos& kerberos)
      : volumes_(volumes),
        context_(env, volumes, secret, &kerberos),
        mount_(context_),
        nfs3_(context_),
        acl3_(context_),
        nfs4_(context_),
        locks_(context_, nfs4_.opens()),
        status_monitor_(locks_.locks()),
        heard_nfs3_(nfs3_, locks_.locks()),
        further_(context_, std::string(secret), nfs3_, nfs4_,
                 [this](const std::string& client) { locks_.locks().hear(client); }),
        server_(env, {&mount_, &heard_nfs3_, &acl3_, &nfs4_, &locks_, &status_monitor_},
                {.kerberos = &kerberos, .watch = &context_.addresses, .further = further_.program()}),
        stopping_(env.executor()),
        scope_(env.executor()) {
    scope_.spawn(look_after());
    scope_.spawn(follow_addresses());
  }

  Task<Result<void>> recover_locks(std::string file) override {
    return locks_.locks().recover(std::move(file));
  }

  void serve(std::unique_ptr<runtime::Listener> listener) override { server_.serve(std::move(listener)); }

  void serve_ports(std::unique_ptr<runtime::Listener> listener,
                   std::unique_ptr<runtime::DatagramSocket> udp_or_null, u16 port) override {
    const std::vector<const Program*> all = {&mount_, &nfs3_, &acl3_, &nfs4_, &locks_, &status_monitor_};
    std::vector<Program*> versions;
    for (const u32 version : {2u, 3u, 4u}) versions.push_back(&ports_.emplace_back(all, port, version));
    port_server_ = std::make_unique<RpcServer>(context_.env, std::move(versions));
    port_server_->serve(std::move(listener));
    if (udp_or_null != nullptr) port_server_->serve(std::move(udp_or_null));
  }

  // The status monitor's entry belongs to the system's rpc.statd.
  Task<Result<void>> register_ports(runtime::Stream* rpcbind, u16 port, bool ipv6) override {
    return detail::register_programs(rpcbind, {&mount_, &nfs3_, &acl3_, &nfs4_, &locks_}, port, ipv6);
  }

  void join(std::string address) override {
    nfs4_.set_data_address(address);
    scope_.spawn(detail::meet_neighbours(context_.env, volumes_, std::move(address), stopping_,
                                         [this](meta::Gateways known) {
                                           nfs4_.learn(std::move(known));
                                           scope_.spawn(nfs4_.recall_lost_layouts());
                                         }));
  }

  Task<void> stop() override {
    stopping_.set();
    co_await nfs4_.take_delegations_back();
    co_await server_.stop();
    co_await further_.stop();
    if (port_server_ != nullptr) co_await port_server_->stop();
    co_await scope_.join();
    co_await context_.addresses.stop();
    co_await locks_.locks().end_waits();
    for (const SharePtr& share : context_.exports.all()) share->files->leave_locks();
    co_await locks_.locks().stop();
    co_await nfs4_.stop();
    co_await context_.open.close_idle(true);
  }

  GatewayStats stats() const override {
    const v4::Server& server = nfs4_.server();
    const detail::OpenFiles& open = context_.open;
    RpcServerStats rpc = server_.stats();
    rpc.calls += further_.calls();
    return {.rpc = rpc,
            .exports = context_.exports.all().size(),
            .open_files = open.size(),
            .read_bytes = open.traffic.read,
            .written_bytes = open.traffic.written,
            .gateways = server.data_servers.all().size(),
            .layouts = server.layouts_given,
            .layout_errors = server.layout_errors,
            .delegations = server.clients.delegations().size(),
            .delegations_recalled = server.delegations_recalled,
            .reclaims_refused = context_.reclaims_refused,
            .loan_uses = further_.stats().loan_uses,
            .main_calls = further_.stats().main_calls};
  }

 private:
  Task<void> look_after() {
    bool finds_files = false;
    for (int round = 0; !stopping_.is_set(); ++round) {
      if (round % kRoundsToRefresh == 0) {
        const Result<void> known = co_await context_.exports.refresh().result();
        finds_files |= known.has_value();
        if (!known)
          log::debug("nfs", "the exports could not be read", {log::kv("error", known.error().to_string())});
      }
      co_await nfs4_.look_after();
      co_await nfs4_.follow_lost_sessions();
      if (finds_files) locks_.locks().look_after();
      co_await context_.detached.expire_due();
      co_await context_.open.close_idle();
      (void)co_await stopping_.wait_until(context_.env.now() + kEvery);
    }
  }

  Task<void> follow_addresses() {
    while (!co_await stopping_.wait_until(context_.env.now() + kEvery)) {
      auto news = co_await context_.addresses.look(locks_.locks().addresses()).result();
      if (!news || stopping_.is_set()) continue;
      for (const auto& [address, machines] : news->came) locks_.locks().welcome(address, machines);
      locks_.locks().dismiss(news->lockers_gone);
      if (!news->went.empty()) co_await nfs4_.dismiss(std::move(news->went));
    }
  }

  Volumes& volumes_;
  detail::Context context_;
  detail::MountProgram mount_;
  v3::Nfs3 nfs3_;
  v3::AclProgram acl3_;
  v4::Nfs4 nfs4_;
  nlm::LockManager locks_;
  nlm::StatusMonitor status_monitor_;
  nlm::Heard heard_nfs3_;
  detail::FurtherReactors further_;
  RpcServer server_;
  std::list<detail::PortProgram> ports_;
  std::unique_ptr<RpcServer> port_server_;
  runtime::Event stopping_;
  runtime::Scope scope_;
};

}  // namespace

std::unique_ptr<Gateway> Gateway::create(runtime::Env& env, Volumes& volumes, std::string_view secret,
                                         const runtime::Kerberos& kerberos) {
  return std::make_unique<GatewayImpl>(env, volumes, secret, kerberos);
}

}  // namespace claudefs::access::nfs
