#include "meta/page_cache_policy.h"

#include "meta/detail/keys.h"
#include "meta/detail/volume_policies.h"
#include "meta/detail/volumes.h"
#include "meta/level.h"

namespace claudefs::meta {
namespace {

struct PageCacheRecord {
  PageCachePolicy policy = PageCachePolicy::readers;
  static auto fields(auto& self) { return field_list(self.policy); }
};

std::string page_cache_key(VolumeId volume) {
  return Key(Table::machine).text("g").be64(volume.value).take();
}

Result<ListPageCachePolicies::Reply> list_page_cache_policies(const ReadContext& context,
                                                              const ListPageCachePolicies&) {
  if (level_of(context) < kPageCacheLevel) return fail(Errc::unsupported, kNeedsLevel);
  const std::string rows = Key(Table::machine).text("g").take();
  ListPageCachePolicies::Reply reply;
  context.scan(rows, rows, [&](std::string_view key, std::string_view value) {
    if (const auto record = wire::decode<PageCacheRecord>(as_bytes(value)))
      reply.volumes.emplace(VolumeId{static_cast<u32>(number_in(key, rows.size()))}, record->policy);
    return true;
  });
  return reply;
}

}  // namespace

PageCachePolicy page_cache_of(const ReadContext& context, VolumeId volume) {
  return context.load<PageCacheRecord>(page_cache_key(volume)).value_or(PageCacheRecord{}).policy;
}

void store_page_cache(ApplyContext& context, VolumeId volume, PageCachePolicy policy) {
  if (policy == page_cache_of(context, volume)) return;  // so nothing is written below kPageCacheLevel
  if (policy == PageCachePolicy::readers)
    context.remove(page_cache_key(volume));
  else
    context.store(page_cache_key(volume), PageCacheRecord{policy});
}

Result<void> apply_page_cache_policy(ApplyContext& context, VolumeId id, PageCachePolicy policy) {
  if (policy == page_cache_of(context, id)) return {};
  if (level_of(context) < kPageCacheLevel) return fail(Errc::unsupported, kNeedsLevel);
  if (policy > PageCachePolicy::all)
    return fail(Errc::invalid_argument, "page-cache is readers, mappings or all");
  std::optional<Volume> volume = load_volume(context, id);
  if (!volume) return fail(Errc::not_found, "the volume was deleted");
  store_page_cache(context, id, policy);
  ++volume->version;  // so that clients fetch the policy
  context.store(volume_key(id), *volume);
  return {};
}

void register_page_cache_policy(OperationTable& table) {
  table.query<ListPageCachePolicies>(list_page_cache_policies, claims_nothing);
}

}  // namespace claudefs::meta
