// `claudefs address` keeps floating addresses on the node that is to have them. docs/addresses.md
#include <nlohmann/json.hpp>

#include <fmt/chrono.h>

#include "app/cli.h"
#include "app/gateways/floating_address.h"
#include "app/process/process.h"
#include "base/log.h"
#include "manage/core/cluster_access.h"
#include "manage/core/enrolment.h"
#include "manage/reports/json_text.h"
#include "manage/reports/text.h"

namespace claudefs::app {
namespace {

using namespace std::chrono_literals;

struct AddressFlags {
  std::string cluster = kClusterFile;
  std::vector<std::string> addresses;
  std::string interface;
  std::string service = "127.0.0.1:2049";
  std::string log_file;
  std::string log_level = "info";
  bool show = false;
  bool json = false;
};

struct HoldOptions {
  cluster::ClusterSpec spec;
  AddressKeeper::Options keeper;
  std::string service;
};

// An answer counts from when the question was asked. So it is better to ask anew than to wait long.
constexpr cluster::RouterOptions kAskOptions{.attempt_timeout = 700ms, .give_up_after = 1500ms};

using AddressAnswer = runtime::Task<Result<meta::AskForAddresses::Reply>>;

runtime::Task<Result<void>> hold_addresses(runtime::Reactor& reactor, HoldOptions options) {
  runtime::Env& env = reactor.env();
  const auto interfaces = runtime::system_interfaces();
  const auto rpc = net::Client::create(env, identity_of(options.spec, NodeId{}));
  const auto router = cluster::Router::create(env, *rpc, addresses_of(options.spec), kAskOptions);
  ServiceWatch service(env, options.service);
  const auto ask = [&router](meta::AskForAddresses question) -> AddressAnswer {
    return router->call(ShardId{0}, std::move(question));
  };
  AddressKeeper keeper({env, *interfaces, ask, [&service] { return service.answers(); }}, options.keeper);
  co_await keeper.check();
  runtime::Event stopping(env.executor());
  reactor.on_signal([&stopping](int signal) {
    log::info("address", "stopping", {log::kv("signal", signal)});
    stopping.set();
  });
  runtime::Scope scope(env.executor());
  scope.spawn(service.run(&stopping));
  co_await service.first_attempt();
  co_await keeper.run(&stopping);
  reactor.on_signal(nullptr);
  co_await scope.join();
  co_await rpc->stop();
  co_return Result<void>();
}

Result<void> hold(const AddressFlags& flags) {
  TRY(cluster::check_address(flags.service));
  HoldOptions options;
  options.service = flags.service;
  options.keeper.port =
      static_cast<u16>(std::strtoul(&flags.service[flags.service.rfind(':') + 1], nullptr, 10));
  options.keeper.interface = flags.interface;
  options.keeper.host = host_name();
  for (const std::string& text : flags.addresses) {
    TRY_ASSIGN(runtime::NetworkAddress address, runtime::parse_network_address(text));
    auto& all = options.keeper.addresses;
    const bool is_twice =
        std::ranges::find(all, address.address, &runtime::NetworkAddress::address) != all.end();
    if (!is_twice) all.push_back(std::move(address));
  }
  if (options.keeper.addresses.empty())
    return fail(Errc::invalid_argument,
                "which address? Give one with its network, as 10.0.0.100/24; --show says who has those that "
                "there are");
  TRY_ASSIGN(options.spec, load_cluster_file(flags.cluster));
  if (options.spec.enrolled)
    return fail(Errc::not_configured,
                "an enrolled client cannot have the cluster's addresses: run this on a node");
  TRY(prepare_process(flags.log_file, flags.log_level));
  return run_on_reactor([&](runtime::Reactor& reactor) { return hold_addresses(reactor, options); });
}

std::string utc_time(u64 seconds) {
  return fmt::format("{:%Y-%m-%d %H:%M:%S} UTC", fmt::gmtime(static_cast<std::time_t>(seconds)));
}

Result<void> show_addresses(const AddressFlags& flags) {
  log::set_level(log::Level::error);
  TRY_ASSIGN(const cluster::ClusterSpec spec, load_cluster_file(flags.cluster));
  TRY_ASSIGN(const meta::ListAddresses::Reply known, call_cluster(spec, meta::ListAddresses()));
  nlohmann::json all = nlohmann::json::array();
  std::vector<std::vector<std::string>> rows = {{"ADDRESS", "NODE", "SINCE"}};
  for (const meta::AddressHolder& one : known.all) {
    nlohmann::json row = {{"address", one.address}, {"node", nullptr}, {"since", nullptr}};
    if (!one.host.empty()) {
      row["node"] = one.host;
      row["since"] = one.since;
    }
    all.push_back(std::move(row));
    rows.push_back(
        {one.address, one.host.empty() ? "nobody" : one.host, one.host.empty() ? "" : utc_time(one.since)});
  }
  if (flags.json) {
    fmt::print("{}\n", json_text(nlohmann::json{{"complete", known.complete}, {"addresses", all}}));
    return {};
  }
  if (known.all.empty())
    fmt::print("No node asks for an address. `claudefs address 10.0.0.100/24` on a node does that.\n");
  else
    std::fputs(format_table(rows).c_str(), stdout);
  if (!known.complete) fmt::print("The cluster has a new leader, and learns within 5 s who has what.\n");
  return {};
}

}  // namespace

void add_address(Cli& cli) {
  const auto flags = std::make_shared<AddressFlags>();
  CLI::App* command = add_command(cli, "address", "hold floating IP addresses for NFS failover",
                                  [flags] { return flags->show ? show_addresses(*flags) : hold(*flags); });
  command->add_option("--addresses,addresses", flags->addresses,
                      "ADDRESS/PREFIX, as 10.0.0.100/24: the same ones on each node that may have them");
  add_option(command, "cluster", flags->cluster, "the cluster's file")->capture_default_str();
  add_option(command, "interface", flags->interface,
             "the network interface; else the one that has an address in the same network");
  add_option(command, "service", flags->service,
             "HOST:PORT of the NFS server: without its answer, this node has no address")
      ->capture_default_str();
  add_option(command, "log-file", flags->log_file, "append the log to this file instead of standard error");
  add_option(command, "log-level", flags->log_level, "debug, info, warn or error")
      ->check(CLI::IsMember({"debug", "info", "warn", "error"}))
      ->capture_default_str();
  command->add_flag("--show", flags->show, "show who has which address, and since when");
  command->add_flag("--json", flags->json, "with --show: for scripts");
}

}  // namespace claudefs::app
