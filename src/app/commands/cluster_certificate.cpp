// `claudefs cluster certificate`: shows whose certificates to trust. docs/monitoring.md#metrics
#include <fmt/format.h>

#include "app/cli.h"
#include "app/manage/cluster_access.h"
#include "net/certificates.h"

namespace claudefs::app {

static Result<void> show_certificate(const std::string& cluster_file) {
  TRY_ASSIGN(const cluster::ClusterSpec spec, load_cluster_file(cluster_file));
  fmt::print("{}", spec.enrolled ? spec.enrolled->authority
                                 : net::Authority::of(spec.id, spec.secret).certificate());
  return {};
}

void add_certificate_command(Cli& cli, CLI::App* group) {
  const auto file = std::make_shared<std::string>(kClusterFile);
  CLI::App* command = group->add_subcommand(
      "certificate",
      "print the certificate that signs those of the metrics pages, for programs that read them");
  command->final_callback([&cli, file] { cli.run = [file] { return show_certificate(*file); }; });
  add_option(command, "cluster", *file, "the cluster's file")->capture_default_str();
}

}  // namespace claudefs::app
