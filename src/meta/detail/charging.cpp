#include "meta/detail/charging.h"

#include "base/mutant.h"
#include "base/probe.h"
#include "meta/detail/fragments.h"
#include "meta/detail/locks.h"
#include "meta/detail/namespace.h"
#include "meta/detail/quota.h"
#include "meta/level.h"
#include "meta/removed_quotas.h"

namespace claudefs::meta {

namespace {

constexpr std::size_t kRowsAtOnce = 64;

template <class F>
void change_charging(ApplyContext& context, F change) {
  ChargingRecord record = load_charging(context);
  change(record);
  context.store(charging_key(), record);
}

template <class Op>
void send(ApplyContext& context, ShardId to, const Op& op) {
  change_charging(context, [](ChargingRecord& record) { ++record.sent; });
  context.emit(to, op);
}

void store_row(ApplyContext& context, InodeId inode, const UnchargedRecord& row) {
  const std::string key = uncharged_key(inode);
  if (!context.get(key)) change_charging(context, [](ChargingRecord& record) { ++record.waiting; });
  context.store(key, row);
}

void remove_row(ApplyContext& context, InodeId inode) {
  change_charging(context, [](ChargingRecord& record) { --record.waiting; });
  context.remove(uncharged_key(inode));
}

bool is_settled(const ReadContext& context, const Inode& inode, InodeId directory) {
  return is_within(context, inode.volume, inode.quota_directory, directory);
}

bool is_free(const ReadContext& context, InodeId inode) {
  return check_free(context, inode_lock(inode), true).has_value();
}

// Steps that are promised may move a file into a directory that was not counted yet at their promise.
bool may_change_payer(const ReadContext& context, const Inode& inode) {
  return inode.type != FileType::directory && !is_free(context, inode.id) && level_of(context) >= 2;
}

// Charges a file. If it has several names, some may be in other directories: count it, so that whoever sets
// the quota is told how many such files there are.
void charge_file(ApplyContext& context, const Inode& inode, InodeId directory) {
  recharge(context, inode, directory);
  if (inode.nlink <= 1) return;
  const QuotaSubject subject{QuotaKind::directory, inode.volume, directory.value};
  QuotaRecord record = load_quota(context, subject);
  ++record.linked;
  store_quota(context, subject, record);
}

// Charges an entry of a directory that is charged. Puts the inode on the list if it is in another shard,
// locked, or a directory.
void charge_entry(ApplyContext& context, const Dentry& entry, InodeId directory) {
  if (entry.name.empty()) return;
  if (entry.type == FileType::directory || !is_local(context, entry.inode) || !is_free(context, entry.inode))
    return charge_to(context, entry.inode, directory);
  const std::optional<Inode> inode = context.load<Inode>(inode_key(entry.inode));
  if (inode && !is_settled(context, *inode, directory)) charge_file(context, *inode, directory);
}

// Charges the inode itself. Returns false if nothing in it has to follow.
bool charge_itself(ApplyContext& context, const Inode& inode, InodeId directory) {
  if (is_settled(context, inode, directory)) return false;
  const bool is_directory = inode.type == FileType::directory;
  if (is_directory)
    begin_charging(context, inode, directory);
  else
    charge_file(context, inode, directory);
  return is_directory;
}

// Charges entries of a directory. Returns what is left of `most`.
u32 charge_entries(ApplyContext& context, InodeId inode, UnchargedRecord row, u32 most) {
  std::vector<Dentry> entries;
  bool end = true;
  const std::string prefix = dentries_key(inode);
  context.scan(prefix, dentry_key(inode, row.next), [&](std::string_view key, std::string_view value) {
    end = entries.size() < most;
    if (!end) return false;
    Result<Dentry> entry = wire::decode<Dentry>(as_bytes(value));
    CFS_CHECK(entry.has_value());
    entries.push_back(std::move(*entry));
    row.next = number_in(key, prefix.size()) + 1;
    return true;
  });
  if (end)
    remove_row(context, inode);
  else
    store_row(context, inode, row);
  for (const Dentry& entry : entries) charge_entry(context, entry, row.directory);
  return most - static_cast<u32>(entries.size());
}

u32 charge_row(ApplyContext& context, InodeId id, u32 most) {
  const UnchargedRecord row = *context.load<UnchargedRecord>(uncharged_key(id));
  if (row.begun) return charge_entries(context, id, row, most);
  if (!is_free(context, id)) return most;  // a transaction has locked it: try later
  const std::optional<Inode> inode = context.load<Inode>(inode_key(id));
  if (!inode || !charge_itself(context, *inode, row.directory)) remove_row(context, id);
  return most - 1;
}

}  // namespace

ChargingRecord load_charging(const ReadContext& context) {
  return context.load<ChargingRecord>(charging_key()).value_or(ChargingRecord{});
}

bool is_being_charged(const ReadContext& context, InodeId directory) {
  const std::optional<UnchargedRecord> row = context.load<UnchargedRecord>(uncharged_key(directory));
  return row && row->begun;
}

bool waits_for_charge(const ReadContext& context, InodeId inode) {
  const std::optional<UnchargedRecord> row = context.load<UnchargedRecord>(uncharged_key(inode));
  return row && !row->begun;
}

void charge_to(ApplyContext& context, InodeId inode, InodeId directory) {
  if (!is_local(context, inode)) return send(context, inode.shard(), ChargeInode{inode, directory});
  const std::optional<Inode> there = context.load<Inode>(inode_key(inode));
  // A directory may already name a fragment that a transaction is still making.
  if (!there && is_free(context, inode)) return;
  if (there && is_settled(context, *there, directory) && !may_change_payer(context, *there)) return;
  if (there && there->quota_directory == inode) {
    CFS_PROBE(meta_quota_nested, "a directory with a quota is found in one that gets its first");
    const QuotaSubject subject{QuotaKind::directory, there->volume, inode.value};
    return send(context, home_of(subject, context.shard_count()), NestQuota{subject, directory});
  }
  const std::optional<UnchargedRecord> row = context.load<UnchargedRecord>(uncharged_key(inode));
  if (row && there && is_within(context, there->volume, row->directory, directory)) return;
  store_row(context, inode, {directory, false, 0});
}

void charge_moved(ApplyContext& context, InodeId inode, InodeId payer) {
  const Result<Inode> moved = load_inode(context, inode);
  if (!moved || moved->quota_directory == payer) return;
  // Another of its names may be in the directory that pays for it.
  if (moved->type != FileType::directory && moved->nlink > 1 && level_of(context) >= 3) {
    if (!is_settled(context, *moved, payer)) charge_file(context, *moved, payer);
    return;
  }
  // A directory crosses no border of a quota. It must go on the list, or its content would never be counted.
  if (moved->type != FileType::directory || CFS_MUTANT(meta_renamed_directory_not_counted))
    recharge(context, *moved, payer);
  else if (payer != InodeId{})
    charge_to(context, inode, payer);
}

void begin_charging(ApplyContext& context, const Inode& inode, InodeId directory) {
  recharge(context, inode, directory);
  store_row(context, inode.id, {directory, true, 0});
  if (!is_split(inode)) return;
  for (const Fragment& fragment : load_fragments(context, inode.id).value_or(FragmentRecord{}).map)
    charge_to(context, fragment.inode, directory);
}

void charge_some(ApplyContext& context, u32 most) {
  std::vector<InodeId> rows;
  const std::string prefix = key_of_table(Table::quota_uncharged);
  context.scan(prefix, prefix, [&](std::string_view key, std::string_view) {
    rows.push_back(InodeId{number_in(key, prefix.size())});
    return rows.size() < kRowsAtOnce;
  });
  for (const InodeId id : rows)
    if (most != 0) most = charge_row(context, id, most);
}

void note_received(ApplyContext& context) {
  change_charging(context, [](ChargingRecord& record) { ++record.received; });
}

void tell_within(ApplyContext& context, const QuotaSubject& subject, InodeId within) {
  const QuotaLimits limits = load_limit(context, subject).limits;
  const LimitSubject message{subject, limits.limits_bytes(), limits.limits_inodes(), context.hlc(), within,
                             true};
  for (u16 shard = 0; shard < context.shard_count(); ++shard) send(context, ShardId{shard}, message);
}

void tell_removed(ApplyContext& context, const Inode& directory) {
  if (level_of(context) < kRemovedQuotaLevel || CFS_MUTANT(meta_quota_outlives_directory)) return;
  const QuotaSubject subject{QuotaKind::directory, directory.volume, directory.id.value};
  // Its files may be open or have other names, so it stays in the enclosing directory.
  const RetireQuota retire{subject, directory.born, context.now(), {}, true, false};
  send(context, home_of(subject, context.shard_count()), retire);
}

}  // namespace claudefs::meta
