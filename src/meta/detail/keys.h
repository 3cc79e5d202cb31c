// Keys of a shard's tables, without the shard's prefix: docs/formats/metadata.md.
#pragma once

#include <array>
#include <bit>
#include <string>
#include <string_view>

#include "meta/allowance.h"

namespace claudefs::meta {

// Stored: never renumber.
// The rows of data/ share this key space. Its other tables are letters, so these numbers are taken too:
// 0x42 to 0x44, 0x47, 0x48, 0x4b, 0x4c, 0x50, 0x51, 0x54 to 0x57, 0x62 to 0x68, 0x6b, 0x6c, 0x73,
// 0x77.
enum class Table : u8 {
  machine = 0x01,
  counter = 0x02,
  session = 0x03,
  outcome = 0x04,
  outbox = 0x05,
  inbound = 0x06,
  inode = 0x08,
  dentry = 0x09,
  extent = 0x0a,
  xattr = 0x0b,
  inline_data = 0x0c,
  orphan = 0x0d,
  purge = 0x0e,
  volume_purge = 0x0f,
  lock = 0x10,
  prepared = 0x11,
  decision = 0x12,
  tombstone = 0x13,
  file_lock = 0x14,
  trash = 0x15,
  trashed = 0x16,
  quota_use = 0x17,
  quota_recount = 0x18,
  quota_limit = 0x19,
  quota_reserve = 0x1a,
  fragments = 0x1b,
  quota_uncharged = 0x1c,
  quota_allowance = 0x1d,
  volume = 0x1e,
  volume_here = 0x1f,
  client = 0x20,
  token = 0x21,
  pinned = 0x22,
  suspension = 0x23,
  recovery_directory = 0x24,
  cache_policy = 0x26,
  cache_index = 0x27,
  credential = 0x2c,
  snapshot = 0x30,
  version = 0x31,
  version_index = 0x32,
  clone = 0x33,
  feed = 0x34,
  link = 0x36,
  replica = 0x37,
  data_keys = 0x38,  // data/detail/keys/records.h
  retention = 0x39,
  audit_log = 0x3a,
  tenant = 0x3d,
  partial_chunks = 0x46,
};

class Key {
 public:
  explicit Key(Table table) { out_.push_back(static_cast<char>(table)); }
  Key& be16(u16 v) { return big_endian(v, 2); }
  Key& be64(u64 v) { return big_endian(v, 8); }
  Key& text(std::string_view v) {
    out_.append(v);
    return *this;
  }
  std::string take() { return std::move(out_); }

 private:
  Key& big_endian(u64 v, std::size_t bytes) {
    const u64 big = std::endian::native == std::endian::little ? std::byteswap(v) : v;
    out_.append(reinterpret_cast<const char*>(&big) + sizeof big - bytes, bytes);
    return *this;
  }
  std::string out_;
};

// The big-endian number of `bytes` bytes at `at` of a key. The key must be long enough: keys are our own.
inline u64 number_in(std::string_view key, std::size_t at, std::size_t bytes = 8) {
  u64 v = 0;
  for (std::size_t i = 0; i < bytes; ++i) v = v << 8 | static_cast<u8>(key[at + i]);
  return v;
}
inline InodeId directory_in_key(std::string_view dentry_key) { return InodeId{number_in(dentry_key, 1)}; }

inline std::string key_of_table(Table table) { return Key(table).take(); }
inline std::string applied_key() { return Key(Table::machine).text("a").take(); }
inline std::string hlc_key() { return Key(Table::machine).text("h").take(); }
inline std::string usage_key() { return Key(Table::machine).text("u").take(); }
inline std::string lock_count_key() { return Key(Table::machine).text("l").take(); }
// The key of the deduplication domain that volumes share, or of a volume's own domain.
inline std::string domain_key_key(VolumeId own = {}) {
  Key key(Table::machine);
  key.text("k");
  return (own == VolumeId{} ? key : key.be64(own.value)).take();
}
inline std::string client_key(u64 client) { return Key(Table::client).be64(client).take(); }
inline std::string token_key(const std::array<std::byte, 32>& hash) {
  return Key(Table::token).text(as_text(hash)).take();
}
inline std::string nodes_key() { return Key(Table::machine).text("n").take(); }
inline std::string recount_key() { return Key(Table::machine).text("q").take(); }
inline std::string charging_key() { return Key(Table::machine).text("c").take(); }
inline std::string limited_key() { return Key(Table::machine).text("Q").take(); }
inline std::string level_key() { return Key(Table::machine).text("v").take(); }
inline std::string counter_key(std::string_view name) { return Key(Table::counter).text(name).take(); }
inline std::string session_key(SessionId session) { return Key(Table::session).be64(session.value).take(); }
inline std::string outcomes_key(SessionId session) { return Key(Table::outcome).be64(session.value).take(); }
inline std::string outcome_key(SessionId session, u64 sequence) {
  return Key(Table::outcome).be64(session.value).be64(sequence).take();
}
inline std::string outbox_key(ShardId to) { return Key(Table::outbox).be16(to.value).take(); }
inline std::string outbox_key(ShardId to, u64 number) {
  return Key(Table::outbox).be16(to.value).be64(number).take();
}
inline std::string inbound_key(ShardId from) { return Key(Table::inbound).be16(from.value).take(); }
inline std::string inode_key(InodeId inode) { return Key(Table::inode).be64(inode.value).take(); }
inline std::string dentries_key(InodeId directory) { return Key(Table::dentry).be64(directory.value).take(); }
inline std::string dentry_key(InodeId directory, u64 cookie) {
  return Key(Table::dentry).be64(directory.value).be64(cookie).take();
}
inline std::string extents_key(InodeId inode, u64 generation) {
  return Key(Table::extent).be64(inode.value).be64(generation).take();
}
inline std::string extent_key(InodeId inode, u64 generation, u64 end) {
  return Key(Table::extent).be64(inode.value).be64(generation).be64(end).take();
}
inline std::string xattrs_key(InodeId inode) { return Key(Table::xattr).be64(inode.value).take(); }
inline std::string xattr_key(InodeId inode, std::string_view name) {
  return Key(Table::xattr).be64(inode.value).text(name).take();
}
inline std::string inline_key(InodeId inode) { return Key(Table::inline_data).be64(inode.value).take(); }
inline std::string pinned_key(InodeId inode) { return Key(Table::pinned).be64(inode.value).take(); }
inline std::string orphan_key(InodeId inode) { return Key(Table::orphan).be64(inode.value).take(); }
inline std::string purge_key(InodeId inode, u64 generation) {
  return Key(Table::purge).be64(inode.value).be64(generation).take();
}
inline std::string trash_key(Hlc since, InodeId inode) {
  return Key(Table::trash).be64(since.value).be64(inode.value).take();
}
inline std::string trashed_key(InodeId inode) { return Key(Table::trashed).be64(inode.value).take(); }
inline std::string file_locks_key(InodeId inode) { return Key(Table::file_lock).be64(inode.value).take(); }
// `table`: quota_use, quota_recount or quota_limit.
inline std::string quota_key(Table table, const QuotaSubject& subject) {
  return Key(table).be16(static_cast<u16>(subject.kind)).be64(subject.volume.value).be64(subject.id).take();
}
inline QuotaSubject subject_of_quota_key(std::string_view key) {
  return {static_cast<QuotaKind>(number_in(key, 1, 2)), VolumeId{static_cast<u32>(number_in(key, 3))},
          number_in(key, 11)};
}
inline std::string uncharged_key(InodeId inode) {
  return Key(Table::quota_uncharged).be64(inode.value).take();
}
inline std::string fragments_key(InodeId inode) { return Key(Table::fragments).be64(inode.value).take(); }
inline std::string allowances_key(SessionId session) {
  return Key(Table::quota_allowance).be64(session.value).take();
}
inline std::string allowance_key(SessionId session, const Payers& payers) {
  return Key(Table::quota_allowance)
      .be64(session.value)
      .be64(payers.volume.value)
      .be64(u64{payers.uid} << 32 | payers.gid)
      .be64(payers.directory.value)
      .take();
}
inline std::string reserves_key(InodeId inode) { return Key(Table::quota_reserve).be64(inode.value).take(); }
inline std::string reserve_key(InodeId inode, SessionId session) {
  return Key(Table::quota_reserve).be64(inode.value).be64(session.value).take();
}
inline std::string volume_key(VolumeId volume) { return Key(Table::volume).be64(volume.value).take(); }
inline std::string volume_here_key(VolumeId volume) {
  return Key(Table::volume_here).be64(volume.value).take();
}
inline std::string volume_purge_key(VolumeId volume) {
  return Key(Table::volume_purge).be64(volume.value).take();
}
inline std::string txn_key(Table table, TxnId txn) { return Key(table).be64(txn.value).take(); }

}  // namespace claudefs::meta
