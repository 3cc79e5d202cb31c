// Numbers and structs of NFS version 4, minor versions 1 and 2 (RFC 8881, RFC 7862).
#pragma once

#include "access/nfs/detail/verifier.h"
#include "access/nfs/xdr.h"
#include "client/types.h"

namespace claudefs::access::nfs::v4 {

enum class Status : u32 {
  ok = 0,
  not_owner = 1,
  no_entry = 2,
  io = 5,
  no_such_address = 6,  // SEEK behind the end
  access = 13,
  exists = 17,
  cross_device = 18,
  not_directory = 20,
  is_directory = 21,
  invalid = 22,
  file_too_big = 27,
  no_space = 28,
  read_only = 30,
  too_many_links = 31,
  name_too_long = 63,
  not_empty = 66,
  quota = 69,
  stale = 70,
  bad_handle = 10001,
  bad_cookie = 10003,
  unsupported = 10004,
  too_small = 10005,
  server_fault = 10006,
  bad_type = 10007,
  delay = 10008,
  same = 10009,
  denied = 10010,
  expired = 10011,
  locked = 10012,
  grace = 10013,
  share_denied = 10015,
  wrong_security = 10016,
  client_in_use = 10017,
  no_file_handle = 10020,
  minor_version = 10021,
  stale_client = 10022,
  old_stateid = 10024,
  bad_stateid = 10025,
  not_same = 10027,
  is_symlink = 10029,
  restore_file_handle = 10030,
  attribute_unsupported = 10032,
  bad_xdr = 10036,
  locks_held = 10037,
  open_mode = 10038,
  bad_owner = 10039,
  no_grace = 10033,
  reclaim_bad = 10034,
  bad_name = 10041,
  bad_range = 10042,
  illegal_operation = 10044,
  bad_io_mode = 10049,
  bad_session = 10052,
  bad_slot = 10053,
  already_complete = 10054,
  no_layout = 10059,
  no_matching_layout = 10060,
  unknown_layout_type = 10062,
  not_in_session = 10071,
  sequence_position = 10064,
  request_too_big = 10065,
  reply_too_big = 10066,
  reply_too_big_to_keep = 10067,
  retry_uncached = 10068,
  too_many_operations = 10070,
  sequence_misordered = 10063,
  client_busy = 10074,
  false_retry = 10076,
  not_only_operation = 10081,
  wrong_credentials = 10082,
  wrong_type = 10083,
  delegation_revoked = 10087,
  no_xattr = 10095,
  xattr_too_big = 10096,
};
Status status_of(Errc code);

enum class Op : u32 {
  access = 3,
  close = 4,
  commit = 5,
  create = 6,
  delegation_return = 8,
  get_attributes = 9,
  get_handle = 10,
  link = 11,
  lock = 12,
  test_lock = 13,
  unlock = 14,
  lookup = 15,
  lookup_parent = 16,
  differs = 17,  // NVERIFY
  open = 18,
  downgrade = 21,
  put_handle = 22,
  put_public = 23,
  put_root = 24,
  read = 25,
  read_directory = 26,
  read_link = 27,
  remove = 28,
  rename = 29,
  restore_handle = 31,
  save_handle = 32,
  security = 33,
  set_attributes = 34,
  is_same = 37,  // VERIFY
  write = 38,
  control_back_channel = 40,
  bind_connection = 41,
  exchange_id = 42,
  create_session = 43,
  destroy_session = 44,
  free_stateid = 45,
  get_device = 47,
  commit_layout = 49,
  get_layout = 50,
  return_layout = 51,
  security_of_handle = 52,
  sequence = 53,
  test_stateids = 55,
  destroy_client = 57,
  reclaim_complete = 58,
  allocate = 59,
  copy = 60,
  deallocate = 62,
  layout_error = 64,
  layout_statistics = 65,
  seek = 69,
  clone = 71,
  get_xattr = 72,
  set_xattr = 73,
  list_xattrs = 74,
  remove_xattr = 75,
  illegal = 10044,
};

using detail::Verifier;
using SessionId = std::array<std::byte, 16>;

struct Stateid {
  u32 sequence = 0;
  std::array<std::byte, 12> other{};
  bool operator==(const Stateid&) const = default;
  static auto fields(auto& self) { return field_list(self.sequence, self.other); }
  // Reads and writes without an open file.
  bool is_anonymous() const { return *this == Stateid{}; }
  bool is_bypass() const;
  // The one that an operation before in the same compound has given.
  bool is_current() const { return *this == Stateid{1, {}}; }
};

struct Time {
  i64 seconds = 0;
  u32 nanoseconds = 0;
  static auto fields(auto& self) { return field_list(self.seconds, self.nanoseconds); }
};
struct Owner {  // of opens or locks: a program's, as its kernel numbers it
  u64 client = 0;
  Buffer name;
  static auto fields(auto& self) { return field_list(self.client, self.name); }
};
struct Change {  // of a directory
  bool atomic = false;
  u64 before = 0;
  u64 after = 0;
  static auto fields(auto& self) { return field_list(self.atomic, self.before, self.after); }
};

// Grows with every change of the file.
inline u64 change_of(const client::Inode& inode) {
  return static_cast<u64>(inode.changed.seconds) * 1'000'000'000 + inode.changed.nanoseconds;
}

// What clients are told. Linux calls after two thirds of that time. So it hears soon that this gateway has
// lost what it had.
constexpr u32 kToldLeaseSeconds = 10;
// A client that is silent for so long loses what is in the way of another.
constexpr u32 kLeaseSeconds = 2 * kToldLeaseSeconds;

}  // namespace claudefs::access::nfs::v4
