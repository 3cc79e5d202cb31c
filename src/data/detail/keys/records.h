// Rows and operations of data key epochs: docs/formats/data-keys.md. All need level 3.
#pragma once

#include "data/data_keys.h"
#include "data/detail/index/records.h"

namespace claudefs::data {

using codec::KeyEpoch;

// In meta::Table::data_keys.
inline constexpr std::string_view kEpochSecretPrefix = "\x38s";
inline constexpr std::string_view kEpochsKey = "\x38n";
inline constexpr std::string_view kReencryptionKey = "\x38r";

struct EpochsRecord {  // in shard 0
  KeyEpoch newest = 0;
  KeyEpoch active = 0;

  static auto fields(auto& self) { return field_list(self.newest, self.active); }
};

// Command to shard 0. Nobody writes with the new epoch yet.
struct AddKeyEpoch {
  static constexpr u16 kKind = 0x0290;
  struct Reply {
    KeyEpoch epoch = 0;
    Hlc at{};
    static auto fields(auto& self) { return field_list(self.epoch, self.at); }
  };
  codec::SecretKey secret;
  static auto fields(auto& self) { return field_list(self.secret); }
};
struct ActivateKeyEpoch {  // command to shard 0
  static constexpr u16 kKind = 0x0291;
  using Reply = meta::Nothing;
  KeyEpoch epoch = 0;
  static auto fields(auto& self) { return field_list(self.epoch); }
};
struct GetKeyEpochs {  // query to shard 0, open to clients
  static constexpr u16 kKind = 0x0292;
  struct Reply {
    KeyEpoch active = 0;

    std::vector<codec::SecretKey> secrets;  // for this domain, of the epochs after `known` up to `active`
    static auto fields(auto& self) { return field_list(self.active, self.secrets); }
  };
  codec::SecretKey domain;  // derived from the domain key
  KeyEpoch known = 0;
  static auto fields(auto& self) { return field_list(self.domain, self.known); }
};

// A row of each shard, and the command that raises its epochs. Its timestamp becomes the cutoff.
struct Reencryption {
  static constexpr u16 kKind = 0x0293;
  struct Reply {
    Hlc at{};
    static auto fields(auto& self) { return field_list(self.at); }
  };
  KeyEpoch wanted = 0;
  Hlc cutoff{};       // segments that were granted later have no older epoch than `wanted`
  KeyEpoch done = 0;  // no segment has an older epoch
  static auto fields(auto& self) { return field_list(self.wanted, self.cutoff, self.done); }
};
struct GetReencryption {  // to a shard's leader
  static constexpr u16 kKind = 0x0294;
  struct Reply {
    KeyEpoch wanted = 0;
    KeyEpoch done = 0;
    u64 segments = 0;
    u64 bytes = 0;
    std::string problem;
    static auto fields(auto& self) {
      return field_list(self.wanted, self.done, self.segments, self.bytes, self.problem);
    }
  };
  static auto fields(auto&) { return field_list(); }
};

void register_key_epochs(meta::OperationTable& table);

}  // namespace claudefs::data
