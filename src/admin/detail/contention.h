#pragma once

#include "admin/activity.h"

namespace claudefs::admin {

// For LoadReport::contended. Takes at most a second, also without a quorum.
runtime::Task<std::string> describe_contention(runtime::Env& env, cluster::Router& router,
                                               std::vector<MountActivity> mounts);

}  // namespace claudefs::admin
