// A volume as clients request it, with the kind of FindVolume. An older server answers with a plain Volume.
#pragma once

#include "meta/page_cache_policy.h"
#include "meta/volumes.h"

namespace claudefs::meta {

struct MountedVolume : Volume {
  u32 tenant = 0;
  bool audits_opens = false;
  bool has_feed = false;  // so the users in requests are recorded
  PageCachePolicy page_cache = PageCachePolicy::readers;
  static auto fields(auto& self) {
    return join_fields(Volume::fields(self),
                       field_list(self.tenant, self.audits_opens, self.has_feed, self.page_cache));
  }
};
struct FindMountedVolume : FindVolume {
  using Reply = MountedVolume;
};

}  // namespace claudefs::meta
