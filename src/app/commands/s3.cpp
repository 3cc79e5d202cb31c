// `claudefs s3 serve`. docs/s3.md
#include "app/cli.h"

#include "app/gateways/s3_gateway.h"
#include "app/process/process.h"
#include "app/process/transport.h"
#include "app/server/server_budgets.h"
#include "manage/core/admin_access.h"
#include "manage/ops/nouns.h"
#include "manage/reports/text.h"

namespace claudefs::app {
namespace {

struct S3ServeFlags {
  S3Options s3;
  std::string cluster = kClusterFile;
  std::string cache = "256MiB";
  std::string dirty = "256MiB";
  unsigned upload_days = 7;
  NetworkFlags network;
  std::string log_file;
  std::string log_level = "info";
};

Result<void> run_s3_serve(const S3ServeFlags& flags) {
  S3Options options = flags.s3;
  if (options.certificate.empty() != options.key.empty() || (options.http && !options.key.empty()))
    return fail(Errc::invalid_argument, "give both --certificate and --key, or --http, or none of them");
  TRY(cluster::check_address(options.address));
  TRY_ASSIGN(options.cache_bytes, parse_memory("--cache", flags.cache, 1_MiB));
  TRY_ASSIGN(options.dirty_bytes, parse_memory("--dirty", flags.dirty, 8_MiB));
  if (options.dirty_bytes == 0) return fail(Errc::invalid_argument, "--dirty must be at least 8MiB");
  options.upload_expiry = std::chrono::days(flags.upload_days);
  TRY_ASSIGN(options.spec, load_admin_file(flags.cluster));
  const std::string cluster_file = absolute_path(flags.cluster);
  if (options.state.empty()) options.state = cluster_file.substr(0, cluster_file.rfind('/')) + "/s3";
  options.state = absolute_path(options.state);
  TRY(prepare_s3_catalog(flags.cluster));
  TRY(prepare_process(flags.log_file, flags.log_level));
  return run_with_network(flags.network, "an S3 gateway",
                          [&](runtime::Reactor& reactor) { return serve_s3(reactor, options); },
                          {.polls_briefly = true});
}

}  // namespace

void add_s3(Cli& cli) {
  CLI::App* group =
      cli.root.add_subcommand("s3", "serve files as S3 objects; manage buckets and access keys");
  group->require_subcommand(1);

  const auto flags = std::make_shared<S3ServeFlags>();
  S3Options& s3 = flags->s3;
  CLI::App* serve = group->add_subcommand("serve", "run an S3 gateway");
  serve->final_callback([&cli, flags] { cli.run = [flags] { return run_s3_serve(*flags); }; });
  add_option(serve, "cluster", flags->cluster, "the cluster's file")->capture_default_str();
  add_option(serve, "address", s3.address, "HOST:PORT to listen on")->capture_default_str();
  add_option(serve, "domain", s3.domains, "serve the host BUCKET.DOMAIN as a bucket; repeatable")
      ->delimiter(',');
  serve->add_flag("--http", s3.http, "serve plain HTTP instead of HTTPS")->envname("CLAUDEFS_HTTP");
  add_option(serve, "certificate", s3.certificate,
             "PEM file with the certificate chain (default: self-signed)");
  add_option(serve, "key", s3.key, "PEM file with the certificate's key");
  add_option(serve, "state", s3.state,
             "directory for the self-signed certificate (default: s3 beside the cluster's file)");
  add_option(serve, "metrics", s3.metrics.address,
             "HOST:PORT of the Prometheus page, or off; another port when taken")
      ->capture_default_str();
  add_metrics_access(serve, s3.metrics);
  add_option(serve, "cache", flags->cache, "memory for cached content, for each volume")
      ->capture_default_str();
  add_network_options(serve, flags->network);
  add_option(serve, "dirty", flags->dirty, "memory for uncommitted writes, for each volume")
      ->capture_default_str();
  add_option(serve, "upload-days", flags->upload_days,
             "abort multipart uploads that receive no part for this many days; 0: never")
      ->check(CLI::Range(0, 3650))
      ->capture_default_str();
  serve
      ->add_flag("--no-public-access-block", s3.no_public_access_block,
                 "CreateBucket makes buckets that accept public policies and ACLs")
      ->envname("CLAUDEFS_NO_PUBLIC_ACCESS_BLOCK");
  add_option(serve, "log-file", flags->log_file, "append the log to this file instead of standard error");
  add_option(serve, "log-level", flags->log_level, "debug (logs each request), info, warn or error")
      ->check(CLI::IsMember({"debug", "info", "warn", "error"}))
      ->capture_default_str();
}

}  // namespace claudefs::app
