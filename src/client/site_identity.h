// What a client can tell of whether another one's volume is a site of its own: docs/formats/sites.md#mounts.
#pragma once

#include "client/cluster_mount.h"
#include "meta/replica.h"

namespace claudefs::client {

inline constexpr const char* kSiteXattr = "system.claudefs.site";

// Fields are only ever appended. An empty one is not known.
struct SiteIdentity {
  std::string volume;  // its name, which is the same at all its sites
  std::optional<net::ClusterId> cluster;
  std::optional<bool> is_paired;
  static auto fields(auto& self) { return field_list(self.volume, self.cluster, self.is_paired); }
};

// A volume counts as paired unless its cluster answers that it is not.
inline runtime::Task<SiteIdentity> identify_site(ClusterMount* mount) {
  const meta::Volume volume = mount->files().volume();
  SiteIdentity site{volume.name, mount->router().map().id};
  const meta::ReadQueue query{volume.id, meta::ReadQueue::kAfterAll};
  const auto reply = co_await mount->router().call(volume.root.shard(), query);
  site.is_paired = reply || reply.error().code != Errc::not_configured;
  co_return site;
}

}  // namespace claudefs::client
