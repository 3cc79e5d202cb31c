#include "app/process/transport.h"

#include <arpa/inet.h>
#include <fmt/format.h>

#include <set>

#include "app/manage.h"
#include "app/process/default_reactors.h"
#include "app/process/reactor_metrics.h"
#include "bootstrap/hardware.h"
#include "manage/core/cluster_access.h"
#include "runtime/kernel_tls.h"

namespace claudefs::app {

Result<runtime::TransportOptions> parse_transport(const NetworkFlags& flags) {
  runtime::TransportOptions out = flags.defaults;
  for (const auto& flag : flags.transport) {
    const auto& [name, value] = flag;
    const auto wrong = [&flag](const char* wanted) {
      return fail(Errc::invalid_argument, fmt::format("{}={}: give {}", flag.first, flag.second, wanted));
    };
    if (value.empty()) continue;
    if (name == "transport") {
      if (value != "auto" && value != "rdma" && value != "tcp") return wrong("auto, rdma or tcp");
      out.mode = value;
    } else if (name == "rdma-provider") {
      static const std::set<std::string> providers = {"auto", "verbs", "efa", "cxi", "tcp", "tcp-rdm"};
      if (!providers.contains(value)) return wrong("auto, verbs, efa, cxi, tcp or tcp-rdm");
      out.provider = value;
    } else if (name == "rdma-encryption") {
      if (value != "on" && value != "off") return wrong("on or off");
      out.encrypt = value == "on";
    } else {
      CFS_CHECK(name == "rdma-address");
      out.address = value;
      for (const std::string& host : out.addresses()) {
        in6_addr parsed{};
        if (::inet_pton(host.contains(':') ? AF_INET6 : AF_INET, host.c_str(), &parsed) != 1 ||
            IN6_IS_ADDR_UNSPECIFIED(&parsed))
          return wrong("the IP address of the RDMA interface, without a port; several with commas between");
      }
    }
  }
  return out;
}

Result<void> run_with_network(const NetworkFlags& flags, const std::string& client,
                              const std::function<runtime::Task<Result<void>>(runtime::Reactor&)>& work,
                              runtime::ReactorOptions options) {
  TRY_ASSIGN(const runtime::TransportOptions transport, parse_transport(flags));
  if (flags.kernel_tls) runtime::enable_kernel_tls();
  TRY_ASSIGN(const runtime::CpuPlan plan,
             runtime::CpuPlan::make(runtime::probe_cpu_topology(), flags.pinning));
  TRY(runtime::confine_process(plan));
  options.reactors = flags.reactors;
  if (options.reactors == 0)
    options.reactors =
        default_reactors(bootstrap::probe_hardware().cores, flags.shares_cores && flags.pinning.cpus.empty());
  runtime::place_reactor(0, options.reactors);
  const auto start = [&](runtime::Reactor& reactor) {
    runtime::open_transport(reactor.env(), transport);
    runtime::UnusedPaths& unused = runtime::transport_of(reactor.env()).unused;
    unused.process = client;
    if (flags.kernel_tls && !runtime::is_kernel_tls_enabled())
      unused.kernel_tls = runtime::kernel_tls_status().why;
    return work(reactor);
  };
  return run_on_reactor(start, options);
}

// Sorted, so that all nodes name the same few clients.
static void alert_of_clients(const runtime::Transport& transport, admin::NodeDescription& node) {
  constexpr std::size_t kMaxClients = 5;
  std::set<std::string_view> reports;
  for (const auto& [connection, text] : transport.client_reports) reports.insert(text);
  std::size_t count = 0;
  for (const std::string_view text : reports)
    if (count++ < kMaxClients)
      node.alerts.push_back({"client_path_off", fmt::format("client fallback: {}", text), false});
  if (count > kMaxClients)
    node.alerts.push_back(
        {"client_path_off",
         fmt::format("client fallback: only {} clients are listed; the others log the cause", kMaxClients),
         false});
}

void describe_transport(runtime::Env& env, const std::string& address, admin::NodeDescription& node) {
  constexpr auto kAlertTime = std::chrono::minutes(2);  // twice the longest backoff
  const runtime::Transport& transport = runtime::transport_of(env);
  const std::lock_guard lock(transport.lock);
  const bool on = transport.fabric && transport.why_off.empty();
  std::string why =
      on ? fmt::format("provider {}, {} links", transport.options.provider, transport.links.load())
         : transport.why_off;
  if (!on && transport.options.mode == "rdma")
    node.alerts.push_back({"rdma_off", fmt::format("RDMA is off at {}, using TCP: {}", address, why), false});
  if (transport.failures != 0) {
    const auto age = std::chrono::duration_cast<std::chrono::seconds>(env.now() - transport.last_failure_at);
    why += fmt::format("; fell back to TCP {} s ago with {}", age.count(), transport.last_failure);
    if (age < kAlertTime)
      node.alerts.push_back(
          {"rdma_fallback",
           fmt::format("RDMA at {} fell back to TCP with {}", address, transport.last_failure), false});
  }
  alert_of_clients(transport, node);
  node.features.push_back({"rdma", on, std::move(why)});
}

void collect_transport(runtime::Env& env, admin::MetricSet& set) {
  collect_reactor_load(env, set);
  const runtime::Transport& transport = runtime::transport_of(env);
  const auto counter = [&set](const char* name, const char* help, u64 value) {
    set.add(admin::MetricKind::counter, name, help, static_cast<double>(value));
  };
  set.add(admin::MetricKind::gauge, "claudefs_rdma_links", "Open RDMA links.",
          static_cast<double>(transport.links));
  counter("claudefs_rdma_sent_bytes_total", "Bytes sent by RDMA.", transport.sent_bytes);
  counter("claudefs_rdma_received_bytes_total", "Bytes received by RDMA.", transport.received_bytes);
  counter("claudefs_rdma_fallbacks_total", "Calls that began on RDMA and continued over TCP.",
          transport.fallbacks);
  counter("claudefs_rdma_failures_total", "RDMA links that failed or did not open.", transport.failures);
  const runtime::FabricMemory none;
  const runtime::FabricMemory& memory = transport.fabric ? transport.fabric->memory : none;
  counter("claudefs_rdma_registrations_total", "Buffers registered for RDMA.", memory.registrations);
  set.add(admin::MetricKind::counter, "claudefs_rdma_registration_seconds_total",
          "Time spent to register and deregister buffers.", static_cast<double>(memory.nanoseconds) / 1e9);
  set.add(admin::MetricKind::gauge, "claudefs_rdma_registered_bytes", "Memory registered for RDMA.",
          static_cast<double>(memory.bytes));
}

}  // namespace claudefs::app
