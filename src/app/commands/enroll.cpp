// `claudefs enroll`: makes this machine a client of a cluster, with a token.
#include <filesystem>

#include <fmt/format.h>

#include "app/cli.h"
#include "app/process/process.h"
#include "base/log.h"
#include "manage/core/cluster_access.h"
#include "manage/core/enrolment.h"
#include "manage/reports/text.h"

namespace claudefs::app {
namespace {

struct EnrollFlags {
  std::string at;
  std::string token;
  std::string out = kClusterFile;
};

Result<void> enroll(const EnrollFlags& options) {
  log::set_level(log::Level::error);
  TRY_ASSIGN(const MountSource source, parse_mount_source(with_default_port(options.at)));
  // Look first: a token works once.
  std::error_code error;
  if (std::filesystem::exists(options.out, error))
    return fail(Errc::exists,
                fmt::format("{} exists: this machine has a cluster already. Remove the file, or choose "
                            "another with --out",
                            options.out));
  TRY(make_writable_directory(std::filesystem::absolute(options.out).parent_path()));
  const std::string key_file = options.out + ".key";
  TRY_ASSIGN(
      const Arrived arrived,
      arrive_repeatably({.at = source.address, .token = options.token, .address = {}, .rack = {}}, key_file));
  TRY(write_file(options.out, cluster::format_spec(arrived.spec), 0600));
  std::filesystem::remove(key_file, error);
  fmt::print("This machine is a client of the cluster {} now. Mount it:\n", arrived.spec.name);
  const std::string file = options.out == kClusterFile ? "" : " --cluster " + options.out;
  if (arrived.volumes.empty()) fmt::print("  claudefs mount {}{} /mnt\n", source.address, file);
  for (const std::string& volume : arrived.volumes)
    fmt::print("  claudefs mount {}/{}{} /mnt\n", source.address, volume, file);
  return {};
}

}  // namespace

void add_enroll(Cli& cli) {
  auto options = std::make_shared<EnrollFlags>();
  CLI::App* command = add_command(cli, "enroll", "make this machine a client of a cluster, with a token",
                                  [options] { return enroll(*options); });
  command->add_option("node", options->at, "HOST:PORT of any node of the cluster")->required();
  add_option(command, "token", options->token, "what `claudefs client token` has shown")->required();
  add_option(command, "out", options->out, "where to write this client's cluster file")
      ->capture_default_str();
}

}  // namespace claudefs::app
