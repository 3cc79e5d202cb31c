// Requests of `claudefs keys` and `claudefs unlock` to a node.
#pragma once

#include "base/fields.h"
#include "node/keyring.h"

namespace claudefs::node {

struct NodeKeyStatus {
  NodeId node{};
  bool locked = false;
  KeySource source = KeySource::cluster_file;
  u32 version = 0;         // 0: not encrypted
  bool rewriting = false;  // some files are in plaintext or under an older key
  u64 stale_bytes = 0;     // of those files
  std::string problem;     // cause and fix; empty: none
  static auto fields(auto& self) {
    return field_list(self.node, self.locked, self.source, self.version, self.rewriting, self.stale_bytes,
                      self.problem);
  }
};

struct GetNodeKeys {
  static constexpr u16 kMethod = 0x0290;
  using Reply = NodeKeyStatus;
  bool check = false;  // fetches the operator's key again
  static auto fields(auto& self) { return field_list(self.check); }
};

struct ChangeNodeKeys {
  static constexpr u16 kMethod = 0x0291;
  using Reply = NodeKeyStatus;
  enum class Action : u8 { unlock, encrypt, rewrap, rotate };
  Action action = Action::unlock;
  std::optional<KeySource> source;  // nothing: the present one
  std::string passphrase;
  bool dry_run = false;
  static auto fields(auto& self) {
    return field_list(self.action, self.source, self.passphrase, self.dry_run);
  }
};

}  // namespace claudefs::node
