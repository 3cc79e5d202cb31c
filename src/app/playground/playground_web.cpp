#include "app/playground/playground_web.h"

#include <cstdlib>

#include <fmt/format.h>

#include "app/gateways/web_gateway.h"
#include "app/process/process.h"

namespace claudefs::app {
namespace {

Result<void> launch_playground_web(const Playground& playground, const std::string& state) {
  const std::string& directory = playground.options().directory;
  const std::string& first_node = playground.spec().nodes[0].address;
  const int after_nodes = std::atoi(first_node.c_str() + first_node.rfind(':') + 1) +
                          2 * static_cast<int>(playground.options().nodes);
  TRY_ASSIGN(const int port, find_free_ports(2, after_nodes));
  const std::string address = fmt::format("127.0.0.1:{}", port);
  TRY(make_directory(state));
  TRY(write_file(state + "/address", address));
  TRY_ASSIGN(const pid_t pid,
             start_process({own_executable(), "web", "--cluster", directory + "/cluster.toml", "--state",
                            state, "--listen", address, "--metrics", fmt::format("127.0.0.1:{}", port + 1)},
                           state + "/log"));
  TRY(write_file(state + "/pid", std::to_string(pid)));
  for (const double deadline = monotonic_seconds() + 60; monotonic_seconds() < deadline;) {
    sleep_seconds(0.1);
    if (accepts_connections(port)) return {};
    if (!child_runs(pid)) break;
  }
  return fail(Errc::unavailable, fmt::format("the web UI did not start: see {}/log", state));
}

}  // namespace

std::optional<pid_t> playground_web_process(const std::string& directory) {
  return living_process(directory + "/web/pid", directory + "/web");
}

Result<std::string> start_playground_web(const Playground& playground) {
  const std::string state = playground.options().directory + "/web";
  if (!playground_web_process(playground.options().directory)) TRY(launch_playground_web(playground, state));
  TRY_ASSIGN(const std::string address, read_file(state + "/address"));
  const Result<std::string> password = read_file(state + kInitialPasswordFile);
  return fmt::format("  web UI      https://{}{}", address,
                     password ? "    user admin, initial password " + *password : "\n");
}

}  // namespace claudefs::app
