// `claudefs repair --from-s3`: restores a lost cluster into servers that were started by hand.
// docs/recovery.md
#include <fmt/format.h>

#include "app/cli.h"
#include "app/process/process.h"
#include "app/server/restore.h"
#include "base/log.h"
#include "manage/core/admin_access.h"
#include "manage/core/cluster_access.h"

namespace claudefs::app {
namespace {

// The new servers need the file before anything can be restored.
Result<void> bring_back_file(const RestoreFlags& options, const StoreAccess& access) {
  const std::string& file = options.cluster_file;
  TRY_ASSIGN(const cluster::ClusterSpec spec, find_backup_cluster(file, options.key_file, access));
  const std::size_t slash = file.rfind('/');
  if (slash != std::string::npos && slash != 0) TRY(make_directory(file.substr(0, slash)));
  TRY(write_file(file, cluster::format_spec(spec), 0600));
  fmt::print(
      "{} is back, the file of the cluster \"{}\". Nothing else was changed.\n"
      "To look at the backup, use `claudefs tier open`.\n"
      "To restore onto new machines, use `claudefs setup --restore`; or name them in this file, start their "
      "servers, and run this command again.\n",
      file, spec.name);
  return {};
}

Result<void> run_repair(const RestoreFlags& options) {
  if (!options.wanted)
    return fail(Errc::invalid_argument,
                "say from what: --from-s3. To check and mend a cluster that runs: `claudefs fsck --repair`");
  log::set_level(log::Level::error);
  TRY_ASSIGN(const StoreAccess access, find_access(options.store));
  const Result<std::string> file = read_file(options.cluster_file);
  if (!file && file.error().code == Errc::not_found) return bring_back_file(options, access);
  TRY_ASSIGN(const cluster::ClusterSpec spec, load_admin_file(options.cluster_file));
  const Result<void> done = restore_into_servers(options, access, spec);
  if (!done) return fail(explained(done.error(), options.cluster_file));
  fmt::print("Now restart all servers, then mount.\n");
  return {};
}

}  // namespace

void add_store_options(CLI::App* command, StoreFlags& flags) {
  command->add_option("--endpoint", flags.store.endpoint, "https://HOST[:PORT] of the store")->required();
  command->add_option("--bucket", flags.store.bucket, "a bucket that exists")->required();
  command->add_option("--prefix", flags.store.prefix, "what the names of all objects begin with");
  command->add_option("--region", flags.store.region, "the bucket's region")->capture_default_str();
  command
      ->add_option("--bucket-in", flags.bucket_in,
                   "where requests name the bucket; any: as is usual for the endpoint")
      ->check(CLI::IsMember({"any", "path", "host"}))
      ->capture_default_str();
  command->add_option("--ca-file", flags.authorities, "PEM file with the certificates to trust");
}

void add_restore_options(CLI::App* command, RestoreFlags& flags) {
  add_store_options(command, flags.store);
  command->add_option("--copy", flags.copy, "restore the newest backup up to this time: 2026-12-21T16:40");
  command->add_flag("--take-over", flags.take_over,
                    "do not check that the original cluster is gone; if it runs, it loses its store");
  add_option(command, "key-file", flags.key_file, "its first line is the passphrase that `tier set` got");
}

void add_setup_restore(CLI::App* setup, RestoreFlags& flags) {
  CLI::Option* restore =
      setup->add_flag("--restore", flags.wanted, "restore a lost cluster from its object store");
  restore->excludes("--join", "--name");
  add_restore_options(setup, flags);
  setup->add_option("--cluster", flags.cluster_file, "the lost cluster's file, instead of the passphrase")
      ->check(CLI::ExistingFile);
  for (const char* name : {"--endpoint", "--bucket"})
    restore->needs(setup->get_option(name)->required(false));
  for (const char* name : {"--endpoint", "--bucket", "--prefix", "--copy", "--take-over", "--cluster"})
    setup->get_option(name)->needs(restore);
}

void add_repair(Cli& cli) {
  const auto options = std::make_shared<RestoreFlags>();
  options->cluster_file = kClusterFile;
  CLI::App* command = add_command(
      cli, "repair", "restore a lost cluster into empty servers that run already", [&cli, options] {
        return run_recorded(*cli.root.get_subcommand("repair"), options->cluster_file,
                            [&] { return run_repair(*options); });
      });
  command->add_flag("--from-s3", options->wanted, "into this new cluster, which has the lost one's file");
  add_option(command, "cluster", options->cluster_file, "the lost cluster's file")->capture_default_str();
  add_restore_options(command, *options);
}

}  // namespace claudefs::app
