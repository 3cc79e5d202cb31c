// Arguments and results of the operations on layouts: RFC 8881, chapter 18, and RFC 8435.
#pragma once

#include "access/nfs/v4/data_servers.h"

namespace claudefs::access::nfs::v4 {

constexpr u32 kFlexibleFiles = 4;  // the type of layout
enum class LayoutFor : u32 { reading = 1, writing = 2, any = 3 };

struct GetLayout {
  bool tell_when_available = false;
  u32 type = 0;
  LayoutFor use = LayoutFor::any;
  u64 offset = 0, length = 0, length_least = 0;
  Stateid id;
  u32 bytes_most = 0;
  static auto fields(auto& self) {
    return field_list(self.tell_when_available, self.type, self.use, self.offset, self.length,
                      self.length_least, self.id, self.bytes_most);
  }
};

struct DataServer {  // where the content of a layout is
  DeviceId device{};
  u32 efficiency = 0;
  Stateid id;  // for servers of NFS 4
  std::vector<Buffer> handles;
  std::string user, group;  // for whom clients read and write there
  static auto fields(auto& self) {
    return field_list(self.device, self.efficiency, self.id, self.handles, self.user, self.group);
  }
};
struct Mirror {
  std::vector<DataServer> servers;
  static auto fields(auto& self) { return field_list(self.servers); }
};
struct FlexibleFile {
  u64 stripe = 0;
  std::vector<Mirror> mirrors;
  u32 flags = 0;
  u32 statistics_every = 0;
  static auto fields(auto& self) {
    return field_list(self.stripe, self.mirrors, self.flags, self.statistics_every);
  }
};
struct Layout {
  u64 offset = 0, length = 0;
  LayoutFor use = LayoutFor::any;
  u32 type = kFlexibleFiles;
  Buffer body;
  static auto fields(auto& self) {
    return field_list(self.offset, self.length, self.use, self.type, self.body);
  }
};

// Smaller files are read and written without a layout: asking for one would take longer than the content.
struct LayoutThreshold {
  static constexpr u64 kSmall = 1 << 20;
  void put_xdr(XdrWriter& out) const {
    out.put(kFlexibleFiles);
    out.put(std::vector<u32>{3});  // of the four sizes that there are, the first two
    out.put(u32{2 * sizeof(u64)});
    out.put(kSmall);  // for reading
    out.put(kSmall);  // for writing
  }
};

struct DeviceVersion {
  u32 version = 3, minor = 0, read_most = 1 << 20, write_most = 1 << 20;
  bool shares_state = false;  // with the metadata server
  static auto fields(auto& self) {
    return field_list(self.version, self.minor, self.read_most, self.write_most, self.shares_state);
  }
};
struct Device {
  std::vector<NetworkAddress> addresses;
  std::vector<DeviceVersion> versions;
  static auto fields(auto& self) { return field_list(self.addresses, self.versions); }
};

struct DeviceError {
  DeviceId device{};
  Status status = Status::ok;
  u32 operation = 0;
  static auto fields(auto& self) { return field_list(self.device, self.status, self.operation); }
};
struct PlaceError {
  u64 offset = 0, length = 0;
  Stateid id;
  std::vector<DeviceError> errors;
  static auto fields(auto& self) { return field_list(self.offset, self.length, self.id, self.errors); }
};

struct CommitLayout {
  u64 offset = 0, length = 0;
  bool reclaims = false;
  Stateid id;
  std::optional<u64> last_written;
  std::optional<Time> modified;
  u32 type = 0;
  Buffer update;
  static auto fields(auto& self) {
    return field_list(self.offset, self.length, self.reclaims, self.id, self.last_written, self.modified,
                      self.type, self.update);
  }
};

struct ReturnLayout {
  enum class What : u32 { file = 1, file_system = 2, all = 3 };
  bool reclaims = false;
  u32 type = 0;
  LayoutFor use = LayoutFor::any;
  What what = What::all;
  u64 offset = 0, length = 0;  // these only of a file
  Stateid id;
  Buffer report;
  void get_xdr(XdrReader& in) {
    in.get(reclaims);
    in.get(type);
    in.get(use);
    in.get(what);
    if (what < What::file || what > What::all) return in.spoil();
    if (what != What::file) return;
    in.get(offset);
    in.get(length);
    in.get(id);
    in.get(report);
  }
};

struct LayoutStatistics {
  u64 offset = 0, length = 0;
  Stateid id;
  u64 reads = 0, read_bytes = 0, writes = 0, written_bytes = 0;
  DeviceId device{};
  u32 type = 0;
  Buffer more;
  static auto fields(auto& self) {
    return field_list(self.offset, self.length, self.id, self.reads, self.read_bytes, self.writes,
                      self.written_bytes, self.device, self.type, self.more);
  }
};

}  // namespace claudefs::access::nfs::v4
