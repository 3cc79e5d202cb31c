// `claudefs sync`: docs/migration.md.
#include "app/cli.h"

#include <sys/stat.h>
#include <unistd.h>

#include <fmt/format.h>

#include "app/commands/sync_report.h"
#include "app/process/process.h"
#include "manage/context.h"
#include "manage/core/cluster_access.h"
#include "manage/core/object_access.h"
#include "runtime/scope.h"

namespace claudefs::app {
namespace {

struct SyncFlags {
  std::string source, destination;
  std::string cluster = kClusterFile;
  std::vector<std::string> excludes, exclude_files;
  std::string bandwidth = "0", shard = "1/1";
  unsigned jobs = 0;
  StoreFlags store;
  bool dry_run = false, delete_extra = false, delete_before = false;
  bool checksum = false, verify = false, no_xattrs = false;
  bool verbose = false, progress = false, quiet = false, json = false;
};

Result<void> add_bucket_access(migrate::Job& job, StoreFlags flags, const std::string& bucket,
                               StoreAccess& access) {
  if (flags.store.endpoint.empty())
    flags.store.endpoint = fmt::format("https://s3.{}.amazonaws.com", flags.store.region);
  flags.store.bucket = bucket;
  TRY_ASSIGN(access, find_access(flags));
  job.store = access.options;
  job.store.authorities = access.authorities;
  job.store.try_for = objects::S3Options().try_for;
  job.options.jobs = 16;  // each holds a part in memory
  return {};
}

Result<migrate::Job> sync_job_of(const SyncFlags& flags, StoreAccess& access) {
  migrate::Job job{.cluster_file = flags.cluster, .then_verify = flags.verify};
  job.umask = static_cast<u16>(::umask(0777));  // no other thread runs yet
  ::umask(job.umask);
  migrate::SyncOptions& options = job.options;
  TRY_ASSIGN(job.source, migrate::parse_location(flags.source));
  TRY_ASSIGN(job.destination, migrate::parse_location(flags.destination));
  TRY_ASSIGN(options.bytes_per_second, migrate::parse_bandwidth(flags.bandwidth));
  TRY(migrate::parse_shard(flags.shard, options));
  for (const std::string& pattern : flags.excludes) TRY(options.filter.exclude(pattern));
  for (const std::string& file : flags.exclude_files) {
    TRY_ASSIGN(const std::string lines, read_file(file));
    if (const Result<void> added = options.filter.exclude_lines(lines); !added)
      return fail(added.error().code, fmt::format("--exclude-from {}: {}", file, added.error().text));
  }
  const migrate::Location& bucket =
      job.source.kind == migrate::Location::Kind::bucket ? job.source : job.destination;
  if (bucket.kind == migrate::Location::Kind::bucket)
    TRY(add_bucket_access(job, flags.store, bucket.container, access));
  if (flags.jobs != 0) options.jobs = flags.jobs;
  options.dry_run = flags.dry_run;
  options.delete_extra = flags.delete_extra || flags.delete_before;
  options.delete_before = flags.delete_before;
  options.checksum = flags.checksum;
  options.xattrs = !flags.no_xattrs;
  options.estimate = flags.progress || (!flags.quiet && ::isatty(STDERR_FILENO) == 1);
  return job;
}

// Requests to a side that is down take minutes to fail. A run resumes from any point, so it need not wait.
runtime::Task<void> exit_if_stuck(runtime::Env& env, SyncReport& report, Error why) {
  co_await env.executor().sleep(std::chrono::seconds(10));
  why.text += ". Pending requests were abandoned, so the counts may include files that are not durable";
  report.finish(fail(why));
  fmt::print(stderr, "claudefs: {}\n", why.text);
  std::fflush(stdout);
  ::_exit(1);
}

runtime::Task<Result<void>> run_sync_job(runtime::Reactor& reactor, migrate::Job job, StoreAccess access,
                                         SyncReport::Style style, Cli& cli) {
  job.credentials = [kept = keep_renewed(reactor.env(), access)] { return *kept->current(); };
  migrate::JobProgress progress;
  SyncReport report(reactor.env(), progress, style);
  runtime::Scope background(reactor.env().executor());
  reactor.on_signal([&](int signal) {
    if (progress.copy.abort && progress.copy.abort->code == Errc::cancelled) ::_exit(128 + signal);
    progress.copy.abort = progress.verify.abort =
        Error{Errc::cancelled, "interrupted; the same command resumes"};
    background.spawn(exit_if_stuck(reactor.env(), report, *progress.copy.abort));
  });
  background.spawn(report.show_progress());
  const Result<void> outcome = co_await migrate::run_job(reactor.env(), std::move(job), progress).result();
  reactor.on_signal(nullptr);
  report.finish(outcome);
  if (report.failures() != 0) cli.exit_code = kLeftWrong;
  co_return outcome;
}

Result<void> run_sync(const SyncFlags& flags, Cli& cli) {
  StoreAccess access;
  TRY_ASSIGN(const migrate::Job job, sync_job_of(flags, access));
  TRY(prepare_process("", "error"));
  const SyncReport::Style style{flags.json, flags.verbose || (flags.dry_run && !flags.quiet),
                                job.options.estimate, flags.dry_run};
  // The threads wait for the source's disks or servers.
  return run_on_reactor(
      [&](runtime::Reactor& reactor) { return run_sync_job(reactor, job, access, style, cli); },
      {.offload_threads = std::clamp(job.options.jobs / 4, 2u, 256u)});
}

}  // namespace

void add_sync(Cli& cli) {
  const auto flags = std::make_shared<SyncFlags>();
  CLI::App* command =
      add_command(cli, "sync", "copy a tree between a directory, a volume and an S3 bucket, in parallel",
                  [flags, &cli] { return run_sync(*flags, cli); });
  command
      ->add_option("source", flags->source,
                   "PATH, claudefs://VOLUME/PATH or s3://BUCKET/PREFIX; with a trailing slash, its content")
      ->required();
  command->add_option("destination", flags->destination, "a directory, in the same forms")->required();
  add_option(command, "cluster", flags->cluster, "the cluster's file")->capture_default_str();
  command->add_flag("-n,--dry-run", flags->dry_run, "list the changes, and make none");
  command->add_flag("--delete", flags->delete_extra,
                    "delete what the source does not have, unless something failed");
  command->add_flag("--delete-before", flags->delete_before,
                    "like --delete, but before the copy, to free space for it");
  command->add_option("--exclude", flags->excludes, "skip what matches this rsync pattern; repeatable")
      ->allow_extra_args(false);
  command->add_option("--exclude-from", flags->exclude_files, "a file with one pattern a line")
      ->allow_extra_args(false);
  command->add_option("--bwlimit", flags->bandwidth, "KiB a second, or a rate such as 100M");
  command->add_flag("-c,--checksum", flags->checksum, "compare content, not size and mtime");
  command->add_flag("--verify", flags->verify, "afterwards, read both sides again and compare them");
  command->add_flag("--no-xattrs", flags->no_xattrs, "leave out extended attributes and ACLs");
  command->add_option("-j,--jobs", flags->jobs, "files at a time (default: 64; 16 with a bucket)")
      ->check(CLI::Range(1, 4096));
  command->add_option("--shard", flags->shard,
                      "I/N: copy the I-th of N parts; run the others on other hosts");
  command->add_option("--endpoint", flags->store.store.endpoint,
                      "https://HOST[:PORT] of the S3 server (default: Amazon's)");
  command->add_option("--region", flags->store.store.region, "the bucket's region")->capture_default_str();
  command->add_option("--ca-file", flags->store.authorities, "PEM file with the certificates to trust");
  command->add_flag("-v,--verbose", flags->verbose, "list each change");
  command->add_flag("--progress", flags->progress, "show progress with an ETA, also without a terminal");
  command->add_flag("-q,--quiet", flags->quiet, "no progress, and no list in a dry run");
  command->add_flag("--json", flags->json, "print the report as JSON");
}

}  // namespace claudefs::app
