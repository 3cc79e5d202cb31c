// Arguments and results of NFS version 3, as RFC 1813 has them, in its order.
#pragma once

#include "access/nfs/detail/type.h"
#include "access/nfs/detail/verifier.h"
#include "access/nfs/xdr.h"
#include "client/types.h"

namespace claudefs::access::nfs::v3 {

enum class Status : u32 {
  ok = 0,
  not_owner = 1,
  no_entry = 2,
  io = 5,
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
  not_sync = 10002,
  unsupported = 10004,
  too_small = 10005,
  server_fault = 10006,
  bad_type = 10007,
  try_later = 10008,
};
Status status_of(Errc code);

using detail::Type;
using detail::Verifier;

struct Time {
  u32 seconds = 0;
  u32 nanoseconds = 0;
  bool operator==(const Time&) const = default;
  static auto fields(auto& self) { return field_list(self.seconds, self.nanoseconds); }
};
struct Device {
  u32 major = 0;
  u32 minor = 0;
  static auto fields(auto& self) { return field_list(self.major, self.minor); }
};
struct Attributes {
  Type type = Type::regular;
  u32 mode = 0, links = 0, uid = 0, gid = 0;
  u64 size = 0, used = 0;
  Device device;
  u64 file_system = 0, file = 0;
  Time accessed, modified, changed;
  static auto fields(auto& self) {
    return field_list(self.type, self.mode, self.links, self.uid, self.gid, self.size, self.used, self.device,
                      self.file_system, self.file, self.accessed, self.modified, self.changed);
  }
};
Attributes attributes_of(const client::Inode& inode);
Time time_of(const meta::Time& time);

struct Before {  // of a file that is changed; clients see by it whether somebody else changed it, too
  u64 size = 0;
  Time modified, changed;
  static auto fields(auto& self) { return field_list(self.size, self.modified, self.changed); }
};
struct BeforeAndAfter {
  std::optional<Before> before;
  std::optional<Attributes> after;
  static auto fields(auto& self) { return field_list(self.before, self.after); }
};

// A time that is set to the server's or to a given one, or not at all.
struct NewTime {
  enum class How : u32 { keep = 0, now = 1, given = 2 } how = How::keep;
  Time time;
  void get_xdr(XdrReader& in) {
    in.get(how);
    if (how > How::given) in.spoil();
    if (how == How::given) in.get(time);
  }
};
struct NewAttributes {
  std::optional<u32> mode, uid, gid;
  std::optional<u64> size;
  NewTime accessed, modified;
  static auto fields(auto& self) {
    return field_list(self.mode, self.uid, self.gid, self.size, self.accessed, self.modified);
  }
};

struct Place {  // a name in a directory
  Buffer directory;
  std::string name;
  static auto fields(auto& self) { return field_list(self.directory, self.name); }
};

// Arguments. The first field says whose attributes a failure tells.
struct OfFile {  // GETATTR, READLINK, FSSTAT, FSINFO, PATHCONF
  Buffer file;
  static auto fields(auto& self) { return field_list(self.file); }
};
struct SetAttributes {
  Buffer file;
  NewAttributes to;
  std::optional<Time> if_changed;  // only if this is the file's ctime
  static auto fields(auto& self) { return field_list(self.file, self.to, self.if_changed); }
};
struct OfPlace {  // LOOKUP, REMOVE, RMDIR
  Place place;
  static auto fields(auto& self) { return field_list(self.place); }
};
struct Access {
  Buffer file;
  u32 wanted = 0;
  static auto fields(auto& self) { return field_list(self.file, self.wanted); }
};
struct Read {
  Buffer file;
  u64 offset = 0;
  u32 count = 0;
  static auto fields(auto& self) { return field_list(self.file, self.offset, self.count); }
};
enum class Stable : u32 { unstable = 0, data = 1, file = 2 };
struct Write {
  Buffer file;
  u64 offset = 0;
  u32 count = 0;
  Stable stable = Stable::unstable;
  Buffer data;
  static auto fields(auto& self) {
    return field_list(self.file, self.offset, self.count, self.stable, self.data);
  }
};
struct Create {
  enum class How : u32 { unchecked = 0, guarded = 1, exclusive = 2 };
  Place place;
  How how = How::unchecked;
  NewAttributes attributes;
  Verifier verifier{};  // of an exclusive one
  void get_xdr(XdrReader& in) {
    in.get(place);
    in.get(how);
    if (how > How::exclusive) return in.spoil();
    how == How::exclusive ? in.get(verifier) : in.get(attributes);
  }
};
struct MakeDirectory {
  Place place;
  NewAttributes attributes;
  static auto fields(auto& self) { return field_list(self.place, self.attributes); }
};
struct MakeLink {  // SYMLINK
  Place place;
  NewAttributes attributes;
  std::string target;
  static auto fields(auto& self) { return field_list(self.place, self.attributes, self.target); }
};
struct MakeNode {
  Place place;
  Type type = Type::fifo;
  NewAttributes attributes;
  Device device;
  void get_xdr(XdrReader& in) {
    in.get(place);
    in.get(type);
    const bool is_device = type == Type::character_device || type == Type::block_device;
    if (is_device || type == Type::socket || type == Type::fifo) in.get(attributes);
    if (is_device) in.get(device);
  }
};
struct Rename {
  Place from, to;
  static auto fields(auto& self) { return field_list(self.from, self.to); }
};
struct Link {
  Buffer file;
  Place place;
  static auto fields(auto& self) { return field_list(self.file, self.place); }
};
struct ReadDirectory {
  Buffer directory;
  u64 cookie = 0;
  Verifier verifier{};
  u32 count = 0;
  static auto fields(auto& self) {
    return field_list(self.directory, self.cookie, self.verifier, self.count);
  }
};
struct ReadDirectoryPlus {
  Buffer directory;
  u64 cookie = 0;
  Verifier verifier{};
  u32 names_count = 0;  // bytes of names, cookies and numbers
  u32 count = 0;        // of the whole answer
  static auto fields(auto& self) {
    return field_list(self.directory, self.cookie, self.verifier, self.names_count, self.count);
  }
};
struct Commit {
  Buffer file;
  u64 offset = 0;
  u32 count = 0;
  static auto fields(auto& self) { return field_list(self.file, self.offset, self.count); }
};

// Results.
struct Limits {  // FSINFO
  u32 read_most, read_best, read_multiple;
  u32 write_most, write_best, write_multiple;
  u32 directory_best;
  u64 file_most;
  Time time_step;
  u32 properties;
  static auto fields(auto& self) {
    return field_list(self.read_most, self.read_best, self.read_multiple, self.write_most, self.write_best,
                      self.write_multiple, self.directory_best, self.file_most, self.time_step,
                      self.properties);
  }
};
struct Space {  // FSSTAT
  u64 bytes = 0, bytes_free = 0, bytes_for_caller = 0;
  u64 files = 0, files_free = 0, files_for_caller = 0;
  u32 constant_for = 0;  // seconds
  static auto fields(auto& self) {
    return field_list(self.bytes, self.bytes_free, self.bytes_for_caller, self.files, self.files_free,
                      self.files_for_caller, self.constant_for);
  }
};
struct PathLimits {  // PATHCONF
  u32 links = 0, name = 0;
  bool refuses_long_names = true, only_root_gives_away = true, ignores_case = false, keeps_case = true;
  static auto fields(auto& self) {
    return field_list(self.links, self.name, self.refuses_long_names, self.only_root_gives_away,
                      self.ignores_case, self.keeps_case);
  }
};

}  // namespace claudefs::access::nfs::v3
