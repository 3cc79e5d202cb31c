// What the requests on one reactor share, and a bucket as one request sees it.
#pragma once

#include <deque>
#include <set>

#include "access/s3/detail/fault.h"
#include "access/s3/detail/name_cache.h"
#include "access/s3/gateway.h"

namespace claudefs::access::s3 {

using client::FileType;
using client::Inode;
using FilePtr = std::shared_ptr<const path::File>;

struct Policy;

struct Context {
  Context(runtime::Env& environment, Catalog& cluster_catalog, Volumes& all_volumes)
      : env(environment),
        catalog(cluster_catalog),
        volumes(all_volumes),
        names(environment),
        background(environment.executor()) {}

  // The file is closed in the background when the last copy goes. Call sync() to learn of failed writes.
  FilePtr hold(path::File file);
  // The client caches an inode, and holds its lease, until it is told to forget it. This does so eventually.
  void note_cached(client::Reads files, InodeId inode);

  runtime::Env& env;
  Catalog& catalog;
  Volumes& volumes;
  NameCache names;
  Lru<std::string, runtime::Instant> listings{4_MiB};  // when the listing began that a marker continues
  std::map<std::pair<VolumeId, InodeId>, path::Tree> trees, trees_without_links;
  Lru<std::string, std::shared_ptr<const Policy>> policies{16_MiB};  // by bucket and text
  std::deque<std::pair<client::FileSystem*, InodeId>> cached_order;
  std::set<InodeId> cached;
  bool blocks_public_access = true;        // in new buckets
  u64 received_bytes = 0, sent_bytes = 0;  // of objects
  u64 expired_uploads = 0, expired_objects = 0, expiry_failures = 0;
  runtime::Scope background;
};

struct OpenBucket {
  Context& context;
  Bucket record;
  path::Tree& tree;
  Caller caller;
  // Set for a request that only an S3 ACL can allow. It may then read and search the bucket's own directory.
  enum class Guest : u8 { none, anonymous, authenticated };
  Guest guest = Guest::none;
  // Policies and ACLs judge live keys, and would miss the same files below .snapshots.
  bool hides_snapshots = !record.policy.empty();
  // The policy allows this listing too, so it also has the keys that the policy's author sees.
  bool lists_as_author = false;

  bool admits_guest(CannedAcl acl) const {
    return acl == CannedAcl::public_read ||
           (acl == CannedAcl::authenticated_read && guest == Guest::authenticated);
  }
  // Enters neither symbolic links nor .snapshots, which lead out of the keys that `author` has selected.
  OpenBucket on_behalf_of(Caller author) const;
  client::FileSystem& files() const { return tree.files(); }  // only on the main reactor
  client::Reads reads() const { return tree.reads(); }
  Task<Result<Inode>> root() const { return reads().get_attributes(tree.root()); }
  Task<Result<void>> check_access(Inode inode, meta::Access want) const;
  Task<Result<bool>> may(Inode inode, meta::Access want) const;
  // Without a permission check. Empty: there is no such entry.
  Task<Result<std::optional<Inode>>> lookup(InodeId directory, std::string name) const;
  // Creates it as root if it is missing.
  Task<Result<Inode>> ensure_directory(InodeId parent, std::string name, u16 mode) const;
  // A directory of the gateway's own, which no user can reach, rename or remove.
  Task<Result<std::optional<Inode>>> private_directory(std::string name, bool create) const;
  // Sets or clears the flag that keeps kS3StateDirectory in its place.
  Task<Result<void>> protect_private_directory(InodeId top, bool on) const;
  Task<Result<Catalog::Lock>> lock(std::string_view name) const;
};

// No key may have a component with this prefix.
inline constexpr std::string_view kReservedPrefix = ".claudefs-";

// Follows no symbolic links, or whoever may write a parent could redirect the bucket. Errors: NoSuchBucket.
Task<Result<Inode>> find_place(client::Reads files, Place place);
DirectoryIdentity identity_of(client::Reads files, const Inode& directory);
// Errors: NoSuchBucket, AccessDenied (the key is for other buckets).
Task<Result<OpenBucket>> open_bucket(Context& context, std::string name, const AccessKey& key);
Result<void> check_key_allows(const AccessKey& key, const std::string& bucket);

// Runs a few at a time, and returns the results in order.
template <class T>
Task<std::vector<T>> run_batched(runtime::Env& env, std::vector<Task<T>> tasks) {
  constexpr std::size_t kBatch = 64;
  std::vector<T> results;
  while (results.size() < tasks.size()) {
    std::vector<Task<T>> batch;
    for (std::size_t i = results.size(); i < tasks.size() && batch.size() < kBatch; ++i)
      batch.push_back(std::move(tasks[i]));
    std::vector<T> done = co_await runtime::join_all(env.executor(), std::move(batch));
    for (T& result : done) results.push_back(std::move(result));
  }
  co_return results;
}

}  // namespace claudefs::access::s3
