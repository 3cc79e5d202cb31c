#include "app/cli.h"

#include "app/process/config_file.h"
#include "app/process/transport.h"
#include "manage/audit/commands.h"
#include "manage/core/cluster_access.h"

namespace claudefs::app {

CLI::App* add_command(Cli& cli, const std::string& name, const std::string& description, Run run) {
  CLI::App* command = cli.root.add_subcommand(name, description);
  auto config = std::make_shared<std::string>();
  command
      ->add_option("--config", *config, "read options from this TOML file: the names are those of the flags")
      ->envname("CLAUDEFS_CONFIG");
  command->final_callback([&cli, command, config, run = std::move(run)] {
    if (!config->empty()) apply_config_file(*command, cli.all ? *cli.all : cli.root, *config);
    cli.run = run;
  });
  return command;
}

Result<void> run_recorded(const CLI::App& command, const std::string& cluster_file, const Run& run) {
  audit::Act act{cluster_file, command.get_name()};
  for (const CLI::Option* option : command.get_options()) {
    const std::string name = option->get_single_name();
    if (option->count() == 0 || name == "cluster") continue;
    act.arguments[name] = name == "token" ? "(hidden)" : CLI::detail::join(option->results(), " ");
    if (name == "token") act.secrets = option->results();
  }
  return audit::run_and_record(act, run);
}

std::string variable_of(const std::string& option) {
  std::string name = "CLAUDEFS_" + option;
  for (char& c : name) c = c == '-' ? '_' : static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
  return name;
}

void read_environment_only_when_chosen(CLI::App& parent) {
  for (CLI::App* command : parent.get_subcommands({})) {
    std::vector<std::pair<CLI::Option*, std::string>> variables;
    for (CLI::Option* option : command->get_options()) {
      variables.emplace_back(option, option->get_envname());
      option->envname("");
    }
    command->preparse_callback([variables](std::size_t) {
      for (const auto& [option, name] : variables) option->envname(name);
    });
    read_environment_only_when_chosen(*command);
  }
}

void add_network_options(CLI::App* command, NetworkFlags& flags) {
  command->add_flag("--kernel-tls", flags.kernel_tls, "let the kernel encrypt cluster connections, if it can")
      ->envname("CLAUDEFS_KERNEL_TLS");
  add_option(command, "reactors", flags.reactors,
             "event loops, each a thread (default: one for each usable core, up to 33; a mount without "
             "--cpus takes fewer)")
      ->check(CLI::Range(1u, kMaxReactors));
  add_option(command, "cpus", flags.pinning.cpus,
             "run only on these CPUs, such as 0-3,8, and pin each reactor to one of them");
  add_option(command, "numa-nodes", flags.pinning.numa_nodes,
             "run only on these NUMA nodes, such as 0-1, and pin each reactor to one of them");
  add_option(command, "transport", flags.transport["transport"],
             "for file content. auto (default): RDMA if there is a device; rdma: also warn without it; tcp: "
             "never RDMA")
      ->check(CLI::IsMember({"auto", "rdma", "tcp"}));
  add_option(command, "rdma-provider", flags.transport["rdma-provider"],
             "of libfabric. auto (default): verbs, efa or cxi, whichever has a device; tcp and tcp-rdm are "
             "for trials")
      ->check(CLI::IsMember({"auto", "verbs", "efa", "cxi", "tcp", "tcp-rdm"}));
  add_option(command, "rdma-encryption", flags.transport["rdma-encryption"],
             "on (default). With off at both ends, unencrypted volumes are readable on the fabric")
      ->check(CLI::IsMember({"on", "off"}));
}

}  // namespace claudefs::app
