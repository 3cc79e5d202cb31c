#include "migrate/job.h"

#include <charconv>

#include "meta/session_volume.h"
#include "migrate/detail/local_mounts.h"
#include "migrate/endpoints.h"

namespace claudefs::migrate {
namespace {

struct OpenSide {
  std::unique_ptr<bootstrap::Connection> connection;
  std::unique_ptr<runtime::Http> http;
  std::unique_ptr<objects::S3Client> s3;
  std::unique_ptr<Endpoint> endpoint;

  Task<Result<void>> close() {
    endpoint.reset();
    if (connection) co_await connection->stop();
    co_return Result<void>();
  }
};

Task<Result<void>> open_side(runtime::Env& env, const Job& job, const Location& location, OpenSide& side) {
  if (location.kind == Location::Kind::local) {
    side.endpoint = local_endpoint(env, job.options.verify);
  } else if (location.kind == Location::Kind::bucket) {
    objects::S3Options options = job.store;
    options.bucket = location.container;
    co_await objects::check_options(options);
    side.http = co_await runtime::Http::create(
        env, {.connections = job.options.jobs, .authorities = options.authorities});
    side.s3 = objects::open_s3_client(env, *side.http, options, job.credentials);
    side.endpoint = bucket_endpoint(env, *side.s3, location.container);
  } else {
    bootstrap::ConnectOptions options{.cluster_file = job.cluster_file, .name = "sync"};
    options.files.volume = location.container;
    options.files.names = client::NameSync::fast;  // the run ends with a sync, and resumes after a crash
    options.files.access_times = client::AccessTimes::none;
    options.files.held_names_bytes = 48_MiB;  // a finished directory is not needed again
    if (&location == &job.destination && !job.options.checksum && !job.options.verify)
      options.cache_bytes = 8_MiB;
    side.connection = std::make_unique<bootstrap::Connection>(env, std::move(options));
    co_await side.connection->start();
    if (&location == &job.destination && !job.options.dry_run && side.connection->is_read_only())
      co_return fail(Errc::read_only, "this client is enrolled as read-only");
    if (&location == &job.destination && meta::is_cache_volume(side.connection->files().volume().id))
      co_return fail(Errc::not_permitted, fmt::format("'{}' is a cache volume, which deletes files: choose "
                                                      "another volume, or copy into a mount of it",
                                                      location.container));
    side.endpoint = volume_endpoint(env, *side.connection, job.umask);
  }
  co_return Result<void>();
}

Task<Result<void>> run_pass(runtime::Env& env, const Job& job, Progress& progress) {
  OpenSide from, to;
  Result<void> done = co_await open_side(env, job, job.source, from).result();
  if (done) done = co_await open_side(env, job, job.destination, to).result();
  if (done) {
    const Side source{from.endpoint.get(), job.source.path},
        destination{to.endpoint.get(), job.destination.path};
    done = co_await sync(env, source, destination, job.options, progress).result();
  }
  (void)co_await from.close().result();
  const Result<void> closed = co_await to.close().result();
  co_return done ? closed : done;
}

}  // namespace

Result<Location> parse_location(std::string_view text) {
  const std::size_t end = text.find("://");
  if (text.empty()) return fail(Errc::invalid_argument, "a path is empty");
  if ((text.starts_with("claudefs:") || text.starts_with("s3:")) && end != text.find(':'))
    return fail(
        Errc::invalid_argument,
        fmt::format("'{0}': give claudefs://VOLUME/PATH or s3://BUCKET/PREFIX, or ./{0} for a local path",
                    text));
  if (end == text.npos || text.find('/') < end) return Location{.path = std::string(text)};
  const std::string_view scheme = text.substr(0, end), rest = text.substr(end + 3);
  const std::size_t slash = std::min(rest.find('/'), rest.size());
  if ((scheme != "claudefs" && scheme != "s3") || slash == 0)
    return fail(Errc::invalid_argument,
                fmt::format("'{}': give a path, claudefs://VOLUME/PATH or s3://BUCKET/PREFIX", text));
  return Location{scheme == "s3" ? Location::Kind::bucket : Location::Kind::volume,
                  std::string(rest.substr(0, slash)),
                  slash == rest.size() ? "/" : std::string(rest.substr(slash))};
}

Result<u64> parse_bandwidth(std::string_view text) {
  double number = 0;
  const auto [end, error] =
      std::from_chars(text.data(), text.data() + text.size(), number, std::chars_format::fixed);
  std::string unit(end, text.data() + text.size());
  if (unit.ends_with("/s")) unit.resize(unit.size() - 2);
  for (char& each : unit) each = static_cast<char>(std::tolower(static_cast<unsigned char>(each)));
  const std::size_t power = unit.empty() ? 1 : std::string_view("bkmg").find(unit[0]);
  const std::string suffix = unit.empty() ? "" : unit.substr(1);
  const bool has_unit = power != std::string::npos && (suffix.empty() || suffix == "ib" || suffix == "b");
  for (std::size_t i = 0; has_unit && i < power; ++i) number *= suffix == "b" ? 1000 : 1024;
  if (error == std::errc() && has_unit && (number == 0 || (number >= 1 && number < 1e15)))
    return static_cast<u64>(number);
  return fail(Errc::invalid_argument,
              fmt::format("--bwlimit {}: give KiB a second, or a rate such as 100M or 1.5G", text));
}

Result<void> parse_shard(std::string_view text, SyncOptions& options) {
  const char* const end = text.data() + text.size();
  unsigned shard = 0, shards = 0;
  const char* const slash = std::from_chars(text.data(), end, shard).ptr;
  if (slash == end || *slash != '/' || std::from_chars(slash + 1, end, shards).ptr != end || shard == 0 ||
      shard > shards)
    return fail(Errc::invalid_argument,
                fmt::format("--shard {}: give I/N with I from 1 to N, such as 2/8", text));
  options.shard = shard - 1;
  options.shards = shards;
  return {};
}

Task<Result<void>> run_job(runtime::Env& env, Job job, JobProgress& progress) {
  if (job.options.delete_extra && job.source.kind == Location::Kind::local &&
      job.destination.kind != Location::Kind::bucket)
    co_await check_local_mounts(env, job.source.path, job.destination, &job.options.filter);
  co_await run_pass(env, job, progress.copy);
  if (!job.then_verify || job.options.dry_run) co_return Result<void>();
  // With new sessions, so that nothing comes from the writer's cache.
  job.options.verify = true;
  job.options.delete_extra &= !progress.copy.counts.deletion_skipped;
  progress.is_verifying = true;
  co_return co_await run_pass(env, job, progress.verify).result();
}

}  // namespace claudefs::migrate
