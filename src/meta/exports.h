// What other machines may reach by NFS: one row in shard 0. Kinds are on the wire: never renumber.
// docs/nfs.md
#pragma once

#include <string>
#include <vector>

#include "cluster/alert.h"
#include "meta/operations.h"

namespace claudefs::meta {

// Who is nobody (uid and gid 65534) to the cluster. Stored: never renumber.
enum class Squash : u8 { root = 0, all = 1, none = 2 };

// How a client says who its users are: its word is enough (AUTH_SYS), or by Kerberos, which can also keep
// others from changing the calls, or from reading them. Stored: never renumber.
enum class Security : u8 { sys = 0, krb5 = 1, krb5i = 2, krb5p = 3 };

struct Export {  // cannot grow, because it stands inside others
  std::string volume;
  std::string directory;              // below the volume's root, as "a/b"; empty: the root
  std::vector<std::string> networks;  // as "10.0.0.0/8", "::/0" or one address
  bool read_only = false;
  Squash squash = Squash::root;
  bool operator==(const Export&) const = default;
  static auto fields(auto& self) {
    return field_list(self.volume, self.directory, self.networks, self.read_only, self.squash);
  }
};
using Securities = std::vector<Security>;  // that clients may choose from, the best first; none: sys

// The source ports from which AUTH_SYS is accepted. Only root can bind reserved ones. Stored: never renumber.
enum class ClientPorts : u8 { unset = 0, reserved = 1, any = 2 };  // unset: any, and `status` warns

struct ExportOptions {  // level 3; cannot grow, because it stands inside others
  ClientPorts ports = ClientPorts::unset;
  u32 anonymous_uid = 65534, anonymous_gid = 65534;  // of squashed users
  std::vector<std::string> read_only_networks = {};  // further clients, which may only read
  bool operator==(const ExportOptions&) const = default;
  static auto fields(auto& self) {
    return field_list(self.ports, self.anonymous_uid, self.anonymous_gid, self.read_only_networks);
  }
};
struct Exports {
  std::vector<Export> all;                         // in the order of volume and directory
  std::vector<Securities> security;                // of each in `all`; if there are fewer, the rest has none
  std::vector<ExportOptions> options = {};         // likewise
  ClientPorts default_ports = ClientPorts::unset;  // of new exports
  ExportOptions options_of(std::size_t i) const { return i < options.size() ? options[i] : ExportOptions(); }
  static auto fields(auto& self) {
    return field_list(self.all, self.security, self.options, self.default_ports);
  }
};

// Adds an export, or changes the one of the same directory. Errors: not_found, if there is no such volume;
// invalid_argument; too_big.
struct SetExport {
  static constexpr u16 kKind = 0x01e4;
  using Reply = Nothing;
  Export to;
  Securities security;
  ExportOptions options = {};  // with `ports` unset, an export keeps its setting or gets the default
  static auto fields(auto& self) { return field_list(self.to, self.security, self.options); }
};
struct RemoveExport {  // not_found
  static constexpr u16 kKind = 0x01e5;
  using Reply = Nothing;
  std::string volume;
  std::string directory;
  static auto fields(auto& self) { return field_list(self.volume, self.directory); }
};
struct ListExports {  // query
  static constexpr u16 kKind = 0x01e6;
  using Reply = Exports;
  static auto fields(auto&) { return field_list(); }
};

class ApplyContext;
class ReadContext;
void require_reserved_ports_by_default(ApplyContext& context);  // for a new cluster
// Warns of exports on which any user of a client can claim any uid, unless the operator chose that.
void add_export_alerts(const ReadContext& context, std::vector<cluster::Alert>& alerts);

}  // namespace claudefs::meta
