#pragma once

#include <optional>

#include "access/fuse/detail/reply.h"
#include "access/fuse/detail/request.h"
#include "client/operation_sample.h"

namespace claudefs::access::fuse::detail {

// Returns nothing for requests whose duration says nothing about the file system, such as a wait for a lock.
std::optional<client::OperationSample> sample_of(const Request& request, const Result<Reply>& outcome,
                                                 runtime::Duration latency);

}  // namespace claudefs::access::fuse::detail
