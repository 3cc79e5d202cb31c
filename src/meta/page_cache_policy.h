// The volume policy `page-cache`: which descriptors of a mount use the kernel's page cache. Only shard 0
// stores it. Kinds are on the wire: never renumber.
#pragma once

#include <map>

#include "meta/levels.h"
#include "meta/operations.h"

namespace claudefs::meta {

enum class PageCachePolicy : u8 { readers, mappings, all };  // Stored: never renumber.

struct ListPageCachePolicies {  // query, to shard 0. unsupported: below kPageCacheLevel
  static constexpr u16 kKind = 0x04d0;
  struct Reply {
    std::map<VolumeId, PageCachePolicy> volumes;  // without those that have `readers`
    static auto fields(auto& self) { return field_list(self.volumes); }
  };
  static auto fields(auto&) { return field_list(); }
};

class ReadContext;
PageCachePolicy page_cache_of(const ReadContext& context, VolumeId volume);  // in shard 0

}  // namespace claudefs::meta
