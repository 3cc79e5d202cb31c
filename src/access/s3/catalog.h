// The buckets and access keys of a cluster, and the locks of its gateways. They are files in a volume of
// their own, so every gateway sees a change with its next request. docs/formats/s3.md
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "access/path/tree.h"
#include "base/lru.h"
#include "meta/retention.h"
#include "runtime/scope.h"

namespace claudefs::access::s3 {

using client::Caller;
using runtime::Task;
using Pairs = std::map<std::string, std::string>;

inline constexpr const char* kCatalogVolume = "claudefs.s3";

// Stored: never renumber.
enum class Versioning : u8 { off = 0, enabled = 1, suspended = 2 };

struct CorsRule {
  std::string id;
  std::vector<std::string> origins, methods, headers, exposed_headers;
  std::optional<u64> max_age_seconds;
  static auto fields(auto& self) {
    return field_list(self.id, self.origins, self.methods, self.headers, self.exposed_headers,
                      self.max_age_seconds);
  }
};

// A directory of the cluster. The id keeps a later volume of the same name from being served.
struct Place {
  std::string volume;
  VolumeId volume_id{};
  std::string directory;  // from the volume's root, without outer slashes
  std::string to_string() const { return directory.empty() ? volume : volume + "/" + directory; }
  static auto fields(auto& self) { return field_list(self.volume, self.volume_id, self.directory); }
};

// Tells a directory from any other that takes its path. In a snapshot, `inode` is the original's.
struct DirectoryIdentity {
  InodeId inode{};
  meta::Time born = {};
  bool operator==(const DirectoryIdentity&) const = default;
  static auto fields(auto& self) { return field_list(self.inode, self.born); }
};

// Who may read besides the owner. Stored: never renumber.
enum class CannedAcl : u8 { owner_only = 0, public_read = 1, authenticated_read = 2 };

struct DefaultLock {  // of a bucket's new objects
  meta::RetentionMode mode = meta::RetentionMode::none;
  u32 count = 0;  // of days or years
  bool in_years = false;
  u64 seconds() const { return count * (in_years ? meta::kSecondsPerYear : 86'400); }
  static auto fields(auto& self) { return field_list(self.mode, self.count, self.in_years); }
};

struct LifecycleRule {  // a number that is 0 is not set
  std::string id;
  bool is_enabled = false;
  bool has_filter = false;  // its XML had a Filter, and not the older Prefix
  std::string prefix = {};
  Pairs tags = {};
  std::optional<u64> larger_than = {}, smaller_than = {};
  u32 days = 0;
  i64 date = 0;
  bool removes_markers = false;
  u32 noncurrent_days = 0, kept_versions = 0, upload_days = 0;
  bool operator==(const LifecycleRule&) const = default;
  static auto fields(auto& self) {
    return field_list(self.id, self.is_enabled, self.has_filter, self.prefix, self.tags, self.larger_than,
                      self.smaller_than, self.days, self.date, self.removes_markers, self.noncurrent_days,
                      self.kept_versions, self.upload_days);
  }
};

struct PublicAccessBlock {
  bool block_acls = true, ignore_acls = true, block_policy = true, restrict_buckets = true;
  static auto fields(auto& self) {
    return field_list(self.block_acls, self.ignore_acls, self.block_policy, self.restrict_buckets);
  }
};

struct Bucket {
  std::string name;
  Place place;
  i64 created = 0;              // seconds since 1970
  bool owns_directory = false;  // CreateBucket made it, so DeleteBucket removes it
  Versioning versioning = Versioning::off;
  std::vector<CorsRule> cors;
  Pairs tags;
  bool object_lock = false;  // for good; versioning stays enabled
  DefaultLock default_lock;
  std::vector<LifecycleRule> lifecycle;
  Caller lifecycle_author;
  i64 lifecycle_due = 0;  // nothing expires before then
  bool demands_encryption = false;
  std::string policy;  // JSON
  Caller policy_author;
  std::optional<PublicAccessBlock> public_access_block = PublicAccessBlock();
  std::optional<DirectoryIdentity> directory;  // empty: an older release wrote the record
  CannedAcl acl = CannedAcl::owner_only;
  bool transition_size_varies = false;  // a lifecycle option that is only reported back
  InodeId file{};                       // that the record was read from; not stored
  // True if a setting was meant for the files of `directory` alone. Otherwise the bucket serves whichever
  // directory has its path.
  bool is_bound() const {
    const bool admits_acls =
        !public_access_block || !public_access_block->block_acls || !public_access_block->ignore_acls;
    return object_lock || !policy.empty() || !lifecycle.empty() || acl != CannedAcl::owner_only ||
           admits_acls;
  }
  static auto fields(auto& self) {
    return field_list(self.name, self.place, self.created, self.owns_directory, self.versioning, self.cors,
                      self.tags, self.object_lock, self.default_lock, self.lifecycle, self.lifecycle_author,
                      self.lifecycle_due, self.demands_encryption, self.policy, self.policy_author,
                      self.public_access_block, self.directory, self.acl, self.transition_size_varies);
  }
};

struct AccessKey {
  std::string name;  // the access key ID
  std::string secret;
  std::string user;  // for people
  Caller caller;
  i64 created = 0;
  bool read_only = false;
  std::vector<std::string> buckets;  // that it may use; empty: all
  Place new_buckets;                 // where CreateBucket makes directories
  static auto fields(auto& self) {
    return field_list(self.name, self.secret, self.user, self.caller, self.created, self.read_only,
                      self.buckets, self.new_buckets);
  }
};

enum class PublicAccess : u8 {
  none,
  possible,  // the ACLs of single objects count
  granted,   // by the bucket's policy or ACL
};
// As far as the bucket's public access block leaves it in effect.
PublicAccess public_access_of(const Bucket& bucket);

// Errors: invalid_argument, with the rules.
Result<void> check_bucket_name(std::string_view name);

class Catalog {
 public:
  using Lock = std::shared_ptr<void>;  // held while a copy lives

  // `files` is bound to kCatalogVolume, with names=sync. Records are sealed with the cluster's `secret`.
  // A proxy allows only find_bucket() and find_key().
  Catalog(runtime::Env& env, client::Reads files, std::string secret);
  client::FileSystem& files() const { return tree_.files(); }
  const std::string& secret() const { return secret_; }
  Task<Result<void>> start();  // creates what a new volume lacks
  Task<void> stop();           // waits until locks are released

  Task<Result<std::optional<Bucket>>> find_bucket(std::string name);
  Task<Result<std::vector<Bucket>>> list_buckets();                                         // by name
  Task<Result<void>> add_bucket(Bucket bucket);                                             // exists
  Task<Result<void>> update_bucket(std::string name, std::function<void(Bucket&)> change);  // not_found
  // Errors: not_found, also if the bucket was created at another time than `if_created`.
  Task<Result<void>> remove_bucket(std::string name, std::optional<i64> if_created = {});

  Task<Result<std::optional<AccessKey>>> find_key(std::string name);
  Task<Result<std::vector<AccessKey>>> list_keys();
  Task<Result<AccessKey>> add_key(AccessKey key);   // fills in name, secret and time
  Task<Result<void>> remove_key(std::string name);  // not_found

  // Keys are restricted by bucket name, and a reused name must inherit no access. Before user `uid` removes a
  // bucket, this records the keys that name it.
  Task<Result<void>> record_former_keys(std::string name, Place place, u32 uid);
  // Before a bucket is added, this takes its name from the recorded keys, except `creator`. They all keep it
  // if the same user adds the same place again. An administrator counts as root.
  Task<Result<void>> withdraw_former_keys(std::string name, Place place, AccessKey creator);

  // A gateway with a wrong clock must not expire anything early.
  Task<Result<i64>> seconds_at_servers();

  // Excludes all other holders of `name` in the cluster while the session lasts. It may end unnoticed, so
  // changes need preconditions too. Errors: busy, after 30 s.
  Task<Result<Lock>> lock(std::string name);

 private:
  template <class Record>
  Task<Result<std::optional<Record>>> find(std::string directory, std::string name);
  template <class Record>
  Task<Result<std::vector<Record>>> list(std::string directory);
  Task<Result<std::pair<InodeId, Buffer>>> read_record(std::string file_path);
  Task<Result<void>> write_record(std::string directory, std::string name, Buffer plain,
                                  InodeId replaced = {});
  Task<Result<path::File>> open_lock_file(u64 number);

  runtime::Env& env_;
  const std::string secret_;
  path::Tree tree_;
  Lru<std::pair<InodeId, u64>, Buffer> unsealed_{16_MiB};  // by inode and data version
  std::map<std::string, std::weak_ptr<runtime::Mutex>> lock_queues_;
  u64 lock_owners_ = 0;
  runtime::Scope releasing_;
};

}  // namespace claudefs::access::s3
