// What the leader of a shard does with a batch of steps before it is applied.
#pragma once

#include "meta/operation_table.h"

namespace claudefs::meta {

Result<std::shared_ptr<const DecodedRequest>> decode_apply_steps(const Buffer& body);
Result<std::shared_ptr<const DecodedRequest>> decode_prepare_steps(const Buffer& body);

}  // namespace claudefs::meta
