#include "app/mount/mount_page_cache.h"

#include "base/log.h"
#include "manage/volume_policy.h"

namespace claudefs::app {
namespace {

meta::PageCachePolicy wanted_page_cache_policy(const Mount& mount) {
  return mount.options.page_cache.value_or(mount.client->files().mounted_volume().page_cache);
}

std::optional<meta::PageCachePolicy> page_cache_in_use(const Mount& mount) {
  if (!mount.session) return std::nullopt;
  const access::fuse::SessionStats stats = mount.session->stats();
  const bool knows_kernel = mount.options.recovery ? !stats.is_recovering : stats.requests != 0;
  if (!knows_kernel) return std::nullopt;
  return stats.maps_direct_descriptors ? wanted_page_cache_policy(mount) : meta::PageCachePolicy::all;
}

}  // namespace

access::fuse::PageCache wanted_page_cache(const Mount& mount) {
  const meta::PageCachePolicy policy = wanted_page_cache_policy(mount);
  if (policy == meta::PageCachePolicy::mappings) return access::fuse::PageCache::mappings;
  return policy == meta::PageCachePolicy::all ? access::fuse::PageCache::all
                                              : access::fuse::PageCache::readers;
}

std::optional<MountPageCache> page_cache_status(const Mount& mount) {
  const std::optional<meta::PageCachePolicy> used = page_cache_in_use(mount);
  if (!used) return std::nullopt;
  return MountPageCache{page_cache_name(*used), page_cache_name(wanted_page_cache_policy(mount))};
}

void collect_page_cache(const Mount& mount, admin::MetricSet& set) {
  const std::optional<meta::PageCachePolicy> used = page_cache_in_use(mount);
  if (!used) return;
  set.gauge("claudefs_mount_page_cache", "The page-cache policy in use: 0 readers, 1 mappings, 2 all.",
            std::to_underlying(*used));
  set.gauge("claudefs_fuse_maps_direct_descriptors",
            "1 if the kernel can map descriptors that use direct I/O; if not, the mount has page-cache=all.",
            mount.session->stats().maps_direct_descriptors);
}

// The volume's policy may ask for more later, so this keeps looking.
runtime::Task<void> report_page_cache_fallback(const Mount& mount) {
  while (!mount.session->stats().maps_direct_descriptors) {
    if (const auto status = page_cache_status(mount); status && status->used != status->wanted)
      co_return log::info("mount", "the mount has page-cache=all",
                          {log::kv("instead_of", status->wanted), log::kv("why", kPageCacheFallback)});
    co_await mount.reactor.env().executor().sleep(std::chrono::seconds(1));
  }
}

}  // namespace claudefs::app
