// Stores and reads chunks for a server's own work, as the mounts of a volume would: under the key of its
// deduplication domain, and by its policy.
#pragma once

#include <map>
#include <memory>

#include "base/lru.h"
#include "data/detail/background/background.h"
#include "data/detail/keys/key_epochs.h"
#include "meta/volumes.h"

namespace claudefs::data {

class ServerChunks {
 public:
  ServerChunks(Background& background, net::Client& client)
      : background_(background), client_(client), asking_(background.env.executor()) {}

  // Has a session of its own, which is opened when first needed.
  struct Domain {
    std::shared_ptr<ChunkIo> io;
    std::shared_ptr<KeyEpochs> keys;
  };
  struct OfVolume {
    VolumeId domain{};  // the volume itself if it shares with no other, else 0
    codec::ChunkCodecOptions options;
  };
  // For a deleted volume: that of a clone with its key, or else domain 0. Errors: the router's.
  runtime::Task<Result<OfVolume>> policy_of(VolumeId volume);
  // Opens the domain as a mount of `volume` would, also as to where stored data goes. 0: the domain that
  // volumes share, without any volume's policy. Errors: those of OpenSession; stale if the volume is being
  // deleted.
  runtime::Task<Result<Domain>> open(VolumeId volume);

 private:
  static constexpr u64 kCacheBytes = 16_MiB;  // for bases that several chunks build on
  static constexpr u64 kDomainsAtOnce = 8;    // beyond that they are closed and opened again

  runtime::Task<Result<void>> ask_for_volumes();

  Background& background_;
  net::Client& client_;
  runtime::Mutex asking_;
  std::map<VolumeId, OfVolume> volumes_;
  runtime::Instant asked_{};
  Lru<VolumeId, Domain> domains_{kDomainsAtOnce};
};

}  // namespace claudefs::data
