// Which descriptors of a mount use the kernel's page cache: what is asked for, and what the kernel allows.
#pragma once

#include "admin/metrics.h"
#include "app/mount/mount_state.h"

namespace claudefs::app {

// The mount's option, or else the volume's policy. It may change at any time.
access::fuse::PageCache wanted_page_cache(const Mount& mount);

// These say nothing until the kernel has told what it can do.
std::optional<MountPageCache> page_cache_status(const Mount& mount);
void collect_page_cache(const Mount& mount, admin::MetricSet& set);
runtime::Task<void> report_page_cache_fallback(const Mount& mount);

}  // namespace claudefs::app
