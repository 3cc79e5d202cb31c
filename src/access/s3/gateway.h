// The S3 protocol over the client library: an object is a file, and an access key acts as a POSIX user.
// docs/s3.md, docs/architecture/s3.md
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "access/s3/catalog.h"
#include "admin/metrics.h"
#include "client/operation_sample.h"
#include "http/server.h"
#include "meta/s3_state.h"

namespace claudefs::access::s3 {

// The gateway limits bodies itself, so that clients get S3 errors.
inline constexpr http::Limits kHttpLimits{.connections = 4096,
                                          .body_bytes = UINT64_MAX,
                                          .io_timeout = std::chrono::seconds(60),
                                          .min_body_rate = 1_KiB};

// Errors: NoSuchBucket, if the directory is gone, or another has taken the path of a bound bucket.
Task<Result<client::Inode>> find_bucket_directory(client::Reads files, const Bucket& bucket);
// For a bucket that is about to be added. Also keeps an enclosing bucket from removing the directory.
Task<Result<DirectoryIdentity>> claim_directory(client::FileSystem& files, Place place);
// After a bucket has been removed, lets root delete its kS3StateDirectory, unless it has Object Lock.
Task<Result<void>> release_private_directory(client::FileSystem& files, Bucket bucket);

class Volumes {
 public:
  virtual ~Volumes() = default;
  // A started client with names=sync, which outlives the gateway. Errors: not_found.
  virtual Task<Result<client::FileSystem*>> open(std::string name, VolumeId id) = 0;
  // Whether the nodes encrypt their metadata, which includes the content of small files.
  virtual Task<Result<bool>> nodes_encrypt() = 0;
  // Whether another site has the volume too. `files` is a client that open() has returned.
  virtual Task<Result<bool>> is_paired(client::FileSystem& files) = 0;
  // Called for each completed operation, with a client that open() has returned.
  virtual void record(const client::FileSystem&, const client::OperationSample&) {}
  virtual Task<Result<client::Reads>> open_for_reading(std::string name, VolumeId id);  // by default, open()
};

struct GatewayOptions {
  std::vector<std::string> domains = {};  // the host BUCKET.DOMAIN addresses a bucket
  runtime::Duration upload_expiry{};      // a multipart upload may receive no part for this long; 0: no limit
  bool blocks_public_access = true;       // in the buckets that CreateBucket makes
};

class Gateway {
 public:
  static std::unique_ptr<Gateway> create(runtime::Env& env, Catalog& catalog, Volumes& volumes,
                                         GatewayOptions options);
  virtual ~Gateway() = default;
  virtual Task<http::Response> handle(http::Request request) = 0;
  virtual void collect(admin::MetricSet& set) const = 0;
  // Waits for background work. Call it after all handlers and their streams have ended.
  virtual Task<void> stop() = 0;
  // Serves GetObject and HeadObject on further reactors. Empty with fewer than three reactors.
  virtual http::FurtherHandler further_handler() const = 0;
};

}  // namespace claudefs::access::s3
