// Where the bytes of shards lie: in a file each, or in units of arena files or a raw device. ShardStore does
// what is the same for both: checksums, retries, limits. A place keeps the index up to date.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "store/detail/blocks.h"
#include "store/detail/strip_index.h"

namespace claudefs::store::detail {

// A shard that is open for reading; its bytes are as in docs/formats/shard.md. It can still be read after the
// shard was removed or replaced; on a zoned device only until its zone is reset (then: not_found).
class ShardImage {
 public:
  virtual ~ShardImage() = default;
  // Returns fewer bytes only at the end. Offset, length and memory must be multiples of kShardBlock.
  virtual runtime::Task<Result<std::size_t>> read_at(u64 offset, MutableByteSpan into) = 0;
};

// The caller must not write, remove or replace the same shard twice at the same time.
class ShardPlace {
 public:
  virtual ~ShardPlace() = default;
  // Names for people: of the directory or device, and of a shard's place.
  virtual const std::string& name() const = 0;
  virtual std::string name_of(const ShardInfo& info) const = 0;
  virtual runtime::Task<Result<void>> open() = 0;  // first, and once
  // Next, and once: makes the strips on the disk durable, and corrects the index by them. Until it ends, only
  // find(), stop() and put() of a key that the index lacks may be called.
  virtual runtime::Task<Result<void>> check() = 0;
  virtual double checked_share() const = 0;
  // How many bytes a shard takes, and how many there are for all shards. If the caller keeps within that,
  // there is always room.
  virtual u64 bytes_of(u32 length) const = 0;
  virtual u64 bytes_most() const = 0;
  // When this ends, the shard is durable and has replaced an older one with the same key. After a failure the
  // older one may still exist.
  virtual runtime::Task<Result<void>> put(ShardInfo info, std::vector<Buffer> image,
                                          runtime::Lifetime lifetime) = 0;
  virtual runtime::Task<Result<std::unique_ptr<ShardImage>>> find(ShardInfo info) = 0;
  // Errors: not_found. The removal is not durable: a shard that comes back after a crash is as good as
  // before, and will be removed again.
  virtual runtime::Task<Result<void>> remove(ShardInfo info) = 0;
  // Checks what is stored about the shard besides its own bytes, and writes again what is damaged. Errors:
  // corrupt.
  virtual runtime::Task<Result<void>> verify(ShardInfo info) = 0;
  virtual runtime::Task<Result<void>> probe(ShardInfo info) = 0;  // see ShardStore
  virtual runtime::Task<void> stop() = 0;
  virtual DirectoryStats stats() const { return {}; }
};

class DeviceKeeper;
using LostStrip = std::function<void(ShardKey)>;           // has left the index without a call of remove()
using DisplacedStrip = std::function<void(const Strip&)>;  // of an arena; a strip file has taken its row

// A data directory: arena files, and strip files beside them.
std::unique_ptr<ShardPlace> shards_in_arenas(runtime::Env& env, const std::string& directory,
                                             const StripIndexOptions& options, StripIndex& index,
                                             LostStrip lost);
std::unique_ptr<ShardPlace> shards_in_directory(runtime::Env& env, std::string directory, StripIndex& index,
                                                DisplacedStrip displaced);
std::unique_ptr<ShardPlace> shards_in_units(runtime::Env& env, std::shared_ptr<DeviceKeeper> keeper,
                                            StripIndex& index);
std::unique_ptr<ShardPlace> shards_on_device(runtime::Env& env, std::string path,
                                             std::unique_ptr<runtime::File> file, DeviceId device,
                                             StripIndex& index);
std::unique_ptr<ShardPlace> shards_in_zones(runtime::Env& env, std::string path,
                                            std::unique_ptr<runtime::File> file, DeviceId device,
                                            StripIndex& index);

}  // namespace claudefs::store::detail
