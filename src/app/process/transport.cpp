#include "app/process/transport.h"

#include <arpa/inet.h>
#include <fmt/format.h>

namespace claudefs::app {

Result<runtime::TransportOptions> parse_transport(const TransportFlags& flags,
                                                  runtime::TransportOptions out) {
  for (const auto& flag : flags) {
    const auto& [name, value] = flag;
    const auto wrong = [&flag](const char* wanted) {
      return fail(Errc::invalid_argument, fmt::format("{}={}: give {}", flag.first, flag.second, wanted));
    };
    if (value.empty()) continue;
    if (name == "transport") {
      if (value != "auto" && value != "rdma" && value != "tcp") return wrong("auto, rdma or tcp");
      out.mode = value;
    } else if (name == "rdma-provider") {
      if (value != "verbs" && value != "tcp") return wrong("verbs or tcp");
      out.provider = value;
    } else if (name == "rdma-encryption") {
      if (value != "on" && value != "off") return wrong("on or off");
      out.encrypt = value == "on";
    } else {
      CFS_CHECK(name == "rdma-address");
      in6_addr parsed{};
      if (::inet_pton(value.contains(':') ? AF_INET6 : AF_INET, value.c_str(), &parsed) != 1 ||
          IN6_IS_ADDR_UNSPECIFIED(&parsed))
        return wrong("the IP address of the RDMA interface, without a port");
      out.address = value;
    }
  }
  return out;
}

void describe_transport(runtime::Env& env, const std::string& address, admin::NodeDescription& node) {
  constexpr auto kAlertTime = std::chrono::minutes(2);  // twice the longest backoff
  const runtime::Transport& transport = runtime::transport_of(env);
  const bool on = transport.fabric && transport.why_off.empty();
  std::string why = on ? fmt::format("provider {}, {} links", transport.options.provider, transport.links)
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
  node.features.push_back({"rdma", on, std::move(why)});
}

void collect_transport(runtime::Env& env, admin::MetricSet& set) {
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
}

}  // namespace claudefs::app
