#include "meta/census.h"

#include <algorithm>

#include "meta/detail/allowance.h"
#include "meta/detail/charging.h"
#include "meta/detail/keys.h"
#include "meta/detail/owner_quotas.h"
#include "meta/detail/quota.h"
#include "meta/detail/records.h"
#include "meta/detail/removed_quotas.h"
#include "meta/detail/volumes.h"
#include "meta/history/versions.h"
#include "meta/level.h"

namespace claudefs::meta {
namespace {

u64 mix_into(u64 digest, std::string_view text) {
  for (const char c : text) digest = (digest ^ static_cast<u8>(c)) * 0x100000001b3ull;  // FNV-1a
  return (digest ^ text.size()) * 0x100000001b3ull;
}

void count(Census::Quota& quota, const QuotaSubject& subject, const QuotaRecord& record) {
  if (!record.use.is_nothing()) quota.recorded[subject] = record.use;
  if (!record.allowed.is_nothing()) quota.allowed[subject] += record.allowed;
  if (record.reserved != 0) quota.reserved[subject] = record.reserved;
  if (!lack_of(record, {}).is_nothing()) quota.beyond.push_back(subject);
}

void count(const ReadContext& shard, Census& census, std::string_view key, std::string_view value) {
  switch (static_cast<Table>(static_cast<u8>(key.front()))) {
    case Table::lock:
      ++census.locks;
      break;
    case Table::prepared:
      ++census.prepared;
      break;
    case Table::outbox:
      ++census.outbox;
      break;
    case Table::inode: {
      const Result<Inode> inode = wire::decode<Inode>(as_bytes(value));
      CFS_CHECK(inode.has_value());
      census.volumes.insert(inode->volume);
      if (is_fragment(*inode)) {
        ++census.fragments;
        break;
      }
      ++census.inodes;
      const Charge charge = charge_of(*inode);
      for (const QuotaSubject& subject : subjects_of(shard, charge.payers))
        census.quota.charged[subject] += charge.use;
      break;
    }
    case Table::quota_use: {
      const QuotaSubject subject = subject_of_quota_key(key);
      count(census.quota, subject, load_quota(shard, subject));
      break;
    }
    case Table::quota_limit: {
      const Result<QuotaLimitRecord> record = wire::decode<QuotaLimitRecord>(as_bytes(value));
      CFS_CHECK(record.has_value());
      if (!record->granted.is_nothing()) census.quota.granted[subject_of_quota_key(key)] = record->granted;
      break;
    }
    case Table::quota_reserve: {
      const Result<ReserveRecord> record = wire::decode<ReserveRecord>(as_bytes(value));
      CFS_CHECK(record.has_value());
      if (record->bytes == 0) break;
      for (const QuotaSubject& subject : record->subjects) census.quota.reserves[subject] += record->bytes;
      break;
    }
    case Table::quota_allowance: {
      const Result<AllowanceRecord> record = wire::decode<AllowanceRecord>(as_bytes(value));
      CFS_CHECK(record.has_value());
      for (const AllowanceRecord::Part& part : record->parts)
        census.quota.allowed[part.subject] += part.of(record->left);
      break;
    }
    case Table::trash: {
      const Result<TrashRecord> record = wire::decode<TrashRecord>(as_bytes(value));
      CFS_CHECK(record.has_value());
      if (record->directory) census.volumes.insert(record->directory->volume);
      break;
    }
    case Table::dentry:
      ++census.entries;
      break;
    case Table::version: {
      const history::VersionKey version = history::VersionKey::decode(key);
      if (const auto chunk =
              history::chunk_of(version.row, history::decode_row<history::Version>(value).value))
        ++census.references[chunk->hash];
      [[fallthrough]];
    }
    case Table::version_index:
    case Table::clone:
    case Table::feed:
      ++census.history;
      break;
    case Table::extent: {
      const Result<Extent> extent = wire::decode<Extent>(as_bytes(value));
      CFS_CHECK(extent.has_value());
      if (const auto* chunk = std::get_if<ChunkRef>(&extent->content)) ++census.references[chunk->hash];
      break;
    }
    default:
      break;
  }
}

std::optional<std::string> limit_without_directory(const std::vector<const ReadContext*>& shards,
                                                   const std::map<InodeId, Inode>& inodes) {
  std::optional<std::string> found;
  const std::string limits = Key(Table::quota_limit).be16(static_cast<u16>(QuotaKind::directory)).take();
  for (const ReadContext* shard : shards) {
    if (level_of(*shard) < kRemovedQuotaLevel) return std::nullopt;
    shard->scan(limits, limits, [&](std::string_view key, std::string_view) {
      const QuotaSubject subject = subject_of_quota_key(key);
      const auto directory = inodes.find(InodeId{subject.id});
      if (has_limits(load_limit(*shard, subject).limits) &&
          (directory == inodes.end() || directory->second.quota_directory != directory->first))
        found = to_string(subject) + " was removed, and still has limits";
      return true;
    });
  }
  return found;
}

}  // namespace

Census take_census(const ReadContext& shard) {
  Census census;
  census.digest = 0xcbf29ce484222325ull;
  shard.scan({}, {}, [&](std::string_view key, std::string_view value) {
    census.digest = mix_into(mix_into(census.digest, key), value);
    if (!key.empty()) count(shard, census, key, value);
    return true;
  });
  if (shard.shard() == ShardId{0}) census.records = list_volumes(shard);
  return census;
}

std::optional<std::string> unenforced_limit(const std::vector<const ReadContext*>& shards) {
  const auto change = shards.front()->load<QuotaChangeRecord>(owner_table_key(OwnerTable::change));
  if (change && change->awaited != 0) return "a change of quotas is never finished";
  const std::string rows = key_of_table(Table::quota_use);
  std::optional<std::string> found;
  for (const ReadContext* shard : shards)
    shard->scan(rows, rows, [&](std::string_view key, std::string_view) {
      const QuotaSubject subject = subject_of_quota_key(key);
      const ReadContext& home = *shards[home_of(subject, shard->shard_count()).value];
      const QuotaLimits limits = limits_in_force(home, subject, load_limit(home, subject).limits);
      const QuotaRecord record = load_quota(*shard, subject);
      if ((limits.limits_bytes() && !record.bytes_limited) ||
          (limits.limits_inodes() && !record.inodes_limited))
        found = fmt::format("shard {} does not enforce the limits of {}", shard->shard(), to_string(subject));
      return !found;
    });
  return found;
}

std::optional<std::string> misplaced_charge(const std::vector<const ReadContext*>& shards) {
  std::map<InodeId, Inode> inodes;
  std::map<InodeId, std::vector<Dentry>> entries;
  const std::string all_inodes = key_of_table(Table::inode), all_entries = key_of_table(Table::dentry);
  for (const ReadContext* shard : shards) {
    if (load_charging(*shard).waiting != 0) return fmt::format("shard {} is still counting", shard->shard());
    shard->scan(all_inodes, all_inodes, [&](std::string_view, std::string_view value) {
      Inode inode = *wire::decode<Inode>(as_bytes(value));
      inodes.emplace(inode.id, std::move(inode));
      return true;
    });
    shard->scan(all_entries, all_entries, [&](std::string_view key, std::string_view value) {
      entries[InodeId{number_in(key, 1)}].push_back(*wire::decode<Dentry>(as_bytes(value)));
      return true;
    });
  }
  // A file that had several names when it was counted stays charged to the directory of one of them.
  const auto took_linked = [&](const Inode& inode) {
    const QuotaSubject subject{QuotaKind::directory, inode.volume, inode.quota_directory.value};
    return std::ranges::any_of(shards, [&](auto* shard) { return load_quota(*shard, subject).linked != 0; });
  };
  for (const auto& [id, names] : entries) {
    const InodeId payer = inodes[id].quota_directory;
    for (const Dentry& name : names) {
      const Inode& inode = inodes[name.inode];
      if (name.name.empty() || inode.quota_directory == payer) continue;
      if (inode.type != FileType::directory && (inode.nlink > 1 || took_linked(inode))) continue;
      const QuotaSubject subject{QuotaKind::directory, inode.volume, inode.id.value};
      const bool nested = inode.quota_directory == inode.id && std::ranges::all_of(shards, [&](auto* shard) {
                            return load_quota(*shard, subject).within == payer;
                          });
      if (!nested)
        return fmt::format("'{}' in directory {:#x} is charged to directory {:#x}, and that to {:#x}",
                           name.name, id, inode.quota_directory, payer);
    }
  }
  return limit_without_directory(shards, inodes);
}

}  // namespace claudefs::meta
