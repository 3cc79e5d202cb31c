// How much a shard holds, and what background tasks may move.
#include "meta/detail/keys.h"
#include "meta/detail/records.h"
#include "meta/hlc.h"
#include "meta/ops/ops.h"

namespace claudefs::meta {
namespace {

constexpr u32 kScanMax = 100'000;  // number of records that one query looks at
constexpr u32 kOrphansPassedMost = 1024;
constexpr u64 kOrphanGoesWithin = 120'000;  // milliseconds; else somebody keeps it open

Result<ShardUsageReply> read_usage(const ReadContext& context, const ShardUsage&) {
  return context.load<ShardUsageReply>(usage_key()).value_or(ShardUsageReply{});
}

// Leaves out files that are about to be purged: to move their content would only delay that.
Result<ListInlineReply> read_inline(const ReadContext& context, const ListInline& op) {
  ListInlineReply reply;
  u32 seen = 0, orphans = 0;
  const std::string prefix = key_of_table(Table::inline_data);
  context.scan(prefix, prefix, [&](std::string_view key, std::string_view value) {
    const Result<InlineRecord> record = wire::decode<InlineRecord>(as_bytes(value));
    CFS_CHECK(record.has_value());
    if (record->touched < op.idle_before) {
      const InodeId inode{number_in(key, prefix.size())};
      const std::optional<OrphanRecord> orphan = context.load<OrphanRecord>(orphan_key(inode));
      if (orphan && orphan->since > hlc_before(op.idle_before, kOrphanGoesWithin))
        return ++orphans < kOrphansPassedMost;
      reply.inodes.push_back(inode);
    }
    return reply.inodes.size() < op.inodes_max && ++seen < kScanMax;
  });
  return reply;
}

}  // namespace

void register_usage(OperationTable& table) {
  table.query<ShardUsage>(read_usage, claims_nothing);
  table.query<ListInline>(read_inline, claims_nothing);
}

}  // namespace claudefs::meta
