#pragma once

#include "meta/operations.h"

namespace claudefs::meta {

class ReadContext;
class ShardService;

// Like OutboxStatus, but it costs a Raft entry only if the shard's clock is before `at_least`.
struct GetOutboxStatus {
  static constexpr u16 kKind = 0x0262;
  using Reply = OutboxStatusReply;
  Hlc at_least{};
  static auto fields(auto& self) { return field_list(self.at_least); }
};

void serve_outbox_status(ShardService& service);

// When the shard's last restore ended, or zero. An earlier status says nothing about the restored messages.
Hlc restored_at(const ReadContext& state);

}  // namespace claudefs::meta
