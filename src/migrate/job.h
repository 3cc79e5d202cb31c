// `claudefs sync` without its terminal: connects to both sides, copies, and verifies.
#pragma once

#include "migrate/sync.h"
#include "objects/s3.h"

namespace claudefs::migrate {

struct Location {
  enum class Kind : u8 { local, volume, bucket };
  Kind kind = Kind::local;
  std::string container;  // the volume or bucket
  std::string path;
};
// PATH, claudefs://VOLUME[/PATH] or s3://BUCKET[/PREFIX]. Errors: invalid_argument.
Result<Location> parse_location(std::string_view text);
// As rsync's: KiB a second, or a number with B, K, M or G.
Result<u64> parse_bandwidth(std::string_view text);
Result<void> parse_shard(std::string_view text, SyncOptions& options);  // "2/8"

struct Job {
  Location source, destination;
  std::string cluster_file;
  objects::S3Options store;  // without the bucket
  std::function<objects::S3Credentials()> credentials;
  SyncOptions options;
  bool then_verify = false;
  u16 umask = 022;  // the process's, for new entries in a volume
};

struct JobProgress {
  Progress copy, verify;
  bool is_verifying = false;
  const Counts& current() const { return is_verifying ? verify.counts : copy.counts; }
};

Task<Result<void>> run_job(runtime::Env& env, Job job, JobProgress& progress);

}  // namespace claudefs::migrate
