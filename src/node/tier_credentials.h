// What shard 0 keeps of the object store. The credentials are sealed with the cluster's secret, which stands
// in the cluster file and not in the metadata. docs/security.md
#pragma once

#include <string_view>

#include "meta/tier.h"
#include "objects/s3.h"
#include "runtime/env.h"

namespace claudefs::node {

Buffer seal_credentials(runtime::Random& random, std::string_view secret,
                        const objects::S3Credentials& credentials);
// Errors: access_denied (another secret), corrupt
Result<objects::S3Credentials> unseal_credentials(std::string_view secret, const Buffer& sealed);
objects::S3Options options_of(const meta::TierPlace& place);
meta::TierPlace tier_place(const objects::S3Options& options, std::string authorities);

}  // namespace claudefs::node
