#include "meta/deleted_content.h"

#include <algorithm>

#include "meta/commands.h"
#include "meta/detail/keys.h"
#include "meta/history/rows.h"
#include "meta/replica.h"
#include "meta/service/namespace_service.h"

namespace claudefs::meta {
namespace {

constexpr std::size_t kDiscardedRowsCounted = 1024;
constexpr u64 kAssumedPointBytes = 16_MiB;  // more than one write needs

// The extents of purged and truncated files.
u64 discarded_bytes(const ReadContext& state) {
  u64 bytes = 0;
  std::size_t rows = 0;
  for (const history::KeyValue& entry :
       history::read_rows(state, key_of_table(Table::purge), kDiscardedRowsCounted)) {
    const std::string extents = extents_key(InodeId{number_in(entry.key, 1)}, number_in(entry.key, 9));
    state.scan(extents, extents, [&](std::string_view, std::string_view value) {
      bytes += history::decode_row<Extent>(value).length;
      return ++rows < kDiscardedRowsCounted;
    });
    if (rows >= kDiscardedRowsCounted) break;
  }
  return bytes;
}

// Recovery points and their sources give way on a full cluster. Only shard 0 has catalogs.
bool may_have_recovery_points(const ReadContext& state) {
  return std::ranges::any_of(
      history::read_rows(state, history::row_key(history::Section::catalog), history::kAllRows),
      [&](const history::KeyValue& row) {
        return history::decode_row<history::Catalog>(row.value).count != 0 &&
               queue_end(state, history::volume_in(row.key));
      });
}

runtime::Task<Result<Buffer>> count_deleted_bytes(NamespaceService& leader, Asked<CountDeletedBytes> asked) {
  co_await leader.service().barrier(asked.shard);
  const ReadContext& state = leader.state(asked.shard);
  // What a deleted volume or snapshot frees is known only afterwards.
  if (history::is_used(state, Table::volume_purge) ||
      history::first_row(state, history::row_key(history::Section::dropped)))
    co_return wire::encode(CountDeletedBytes::Reply{asked.op.enough});
  CountDeletedBytes::Reply reply{discarded_bytes(state)};
  if (asked.shard == ShardId{0} && may_have_recovery_points(state)) reply.bytes += kAssumedPointBytes;
  leader.scan_unheld_orphans(asked.shard, [&](const Inode& orphan) {
    reply.bytes += orphan.allocated_bytes;
    return reply.bytes < asked.op.enough;
  });
  co_return wire::encode(reply);
}

}  // namespace

void scan_outbox(const ReadContext& state, const std::function<bool(u16 kind, const Buffer& body)>& visit) {
  const std::string table = key_of_table(Table::outbox);
  state.scan(table, table, [&](std::string_view, std::string_view value) {
    const auto message = history::decode_row<CommandEntry>(value);
    return visit(message.kind, message.body);
  });
}

void register_deleted_content(OperationTable& table) {
  table.procedure<CountDeletedBytes>(count_deleted_bytes, claims_nothing);
}

}  // namespace claudefs::meta
