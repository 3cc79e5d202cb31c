// Sets a volume's policies with one command each, for clusters below meta::kPolicySetLevel.
#pragma once

#include "manage/core/volume_admin.h"

namespace claudefs::manage {

// Deletes the volume again if a policy is refused.
runtime::Task<Result<meta::Volume>> create_volume_stepwise(VolumeAdmin admin,
                                                           meta::CreateVolumeWithPolicies request);
// After an error, some of the policies may be set.
runtime::Task<Result<void>> set_policies_stepwise(VolumeAdmin admin, meta::Volume volume,
                                                  meta::PolicySet set);

}  // namespace claudefs::manage
