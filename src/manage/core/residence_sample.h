// Estimates which part of a volume is only in the object store. No shard counts that, because files share
// chunks and chunks share segments. docs/decisions/0142-chargeback.md
#pragma once

#include <map>

#include "admin/clients.h"

namespace claudefs::manage {

struct SampledBytes {
  u64 flash = 0, bucket = 0;
};
// By group and nearest quota directory.
using ResidenceSample = std::map<std::pair<u32, InodeId>, SampledBytes>;

// Looks at random bytes of the volume's files, which its index must have. `bytes`: its usage.
runtime::Task<Result<ResidenceSample>> sample_residence(admin::Cluster cluster, VolumeId volume, u64 bytes);

}  // namespace claudefs::manage
