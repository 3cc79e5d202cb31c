// Copies of all metadata in the object store, as they are stored: docs/formats/metadata-copy.md.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "cluster/spec.h"
#include "meta/hlc.h"
#include "meta/shard_cut.h"
#include "objects/object_store.h"
#include "runtime/env.h"

namespace claudefs::node {

// Each restore begins a new generation. It is the high half of the numbers of backups and blobs, so a
// restored cluster and its original never write the same name.
inline constexpr u64 kGenerationMax = 4095;  // a blob's number has 44 bits
constexpr u64 generation_of(u64 number) { return number >> 32; }
constexpr u64 first_of_generation(u64 generation) { return generation << 32; }

struct CopyPart {   // what a shard has written for one copy
  u64 copy = 0;     // for which
  u32 objects = 0;  // 0: it is so little that it lies in the copy's object of small parts
  u64 bytes = 0;    // of its rows, before they are compressed
  static auto fields(auto& self) { return field_list(self.copy, self.objects, self.bytes); }
};
struct ShardCopy {
  std::vector<CopyPart> parts;  // the first has all rows, each other one what changed since the one before it
  u64 last_object = 0;          // with content; what the copy names lies in this one or in an earlier one
  static auto fields(auto& self) { return field_list(self.parts, self.last_object); }
};
struct KeptCopy {
  u64 number = 0;
  meta::Hlc at{};        // it has all changes up to then, and none after
  meta::Hlc complete{};  // when the content that it names was in the store; the highest: some was missing
  u64 bytes = 0;         // of all rows that it names
  bool is_complete() const { return complete != meta::Hlc{~u64{0}}; }
  static auto fields(auto& self) { return field_list(self.number, self.at, self.complete, self.bytes); }
};
struct MetadataCopy {
  KeptCopy about;
  std::vector<ShardCopy> shards;
  // The number with which it was begun, and under which shards know its cut. 0: `about.number`. It takes a
  // later one whenever it needs a second writer for a shard.
  u64 cut = 0;
  u64 cut_number() const { return cut != 0 ? cut : about.number; }
  static auto fields(auto& self) { return field_list(self.about, self.shards, self.cut); }
};
struct CopiesRecord {           // also a row of shard 0
  u64 begun = 0;                // number of the last one that was begun
  std::vector<KeptCopy> kept;   // in the order of their numbers
  std::vector<KeptCopy> going;  // their objects are being deleted
  u64 restored_from = 0;        // the backup of the last restore
  meta::Hlc restored_at{};
  std::optional<u64> keep_seconds{};  // the newest setting, which an older backup must not undo
  // From level 5, the MetadataCopy in progress, for the next coordinator. It has shards once all are written.
  Buffer draft{};
  std::string lacks{};  // what the newest one may lack, if it is incomplete
  static auto fields(auto& self) {
    return field_list(self.begun, self.kept, self.going, self.restored_from, self.restored_at,
                      self.keep_seconds, self.draft, self.lacks);
  }
};
struct SmallPart {
  ShardId shard{};
  std::vector<Buffer> pieces;
  static auto fields(auto& self) { return field_list(self.shard, self.pieces); }
};

// Which object of which copy it is. A store may answer with another one.
struct CopyObject {
  u64 copy = 0;
  ShardId shard{};
  u32 object = 0;
  auto operator<=>(const CopyObject&) const = default;
  static auto fields(auto& self) { return field_list(self.copy, self.shard, self.object); }
};
// Only these two ever change: a CopiesRecord, and a sign that the cluster runs.
inline CopyObject backup_list(u64 generation) {
  return {first_of_generation(generation), ShardId{0xffff}, 0};
}
inline CopyObject heartbeat_of(u64 generation) {
  return {first_of_generation(generation), ShardId{0xfffd}, 0};
}
inline CopyObject description_of(u64 copy) { return {copy, ShardId{0xffff}, 0}; }  // a MetadataCopy
inline CopyObject small_parts_of(u64 copy) { return {copy, ShardId{0xfffe}, 0}; }  // pieces: each a SmallPart
// All objects of which a copy consists, its description too.
std::set<CopyObject> objects_of(const MetadataCopy& copy);

std::string newest_copy_name(const net::ClusterId& cluster);
std::string name_of(const net::ClusterId& cluster, const CopyObject& object);  // behind the settings' prefix

// The object is missing, empty or archived, as opposed to a store that fails.
inline bool means_lost(const Error& error) {
  return error.code == Errc::not_found || error.code == Errc::out_of_range || error.code == Errc::corrupt;
}

// The objects of a cluster's copies: compressed, and sealed with its secret. All of that is done on another
// thread.
class CopyStore {
 public:
  // Both outlive it and its calls.
  CopyStore(runtime::Env& env, objects::ObjectStore& store, net::ClusterId cluster, std::string secret)
      : env_(&env), store_(&store), cluster_(cluster), secret_(std::move(secret)) {}

  runtime::Task<Result<void>> put(CopyObject which, std::vector<Buffer> pieces) const;
  // Errors: access_denied (another secret, or the object was changed), corrupt (another object), and those of
  // the store: not_found.
  runtime::Task<Result<std::vector<Buffer>>> get(CopyObject which) const;
  // The same, but nothing if the object is missing or damaged for certain.
  runtime::Task<Result<std::optional<std::vector<Buffer>>>> find(CopyObject which) const;
  runtime::Task<Result<bool>> has(CopyObject which) const;
  runtime::Task<Result<std::vector<CopyObject>>> existing(
      std::vector<CopyObject> which) const;  // in parallel
  runtime::Task<Result<void>> remove(CopyObject which) const;

  // Objects of one piece.
  runtime::Task<Result<CopiesRecord>> get_record(u64 generation) const;  // not_found: there are no copies
  runtime::Task<Result<MetadataCopy>> get_copy(u64 number) const;
  runtime::Task<Result<std::optional<CopiesRecord>>> find_record(u64 generation) const;
  runtime::Task<Result<std::optional<MetadataCopy>>> find_copy(u64 number) const;

  objects::ObjectStore& store() const { return *store_; }
  const net::ClusterId& cluster() const { return cluster_; }

 private:
  runtime::Task<Result<std::vector<Buffer>>> open(CopyObject which, Buffer object) const;

  runtime::Env* env_;
  objects::ObjectStore* store_;
  net::ClusterId cluster_;
  std::string secret_;
};

}  // namespace claudefs::node
