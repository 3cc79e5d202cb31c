// What a client's request costs a node, as closely as possible in the units of the client's gate.
#pragma once

#include "data/messages.h"
#include "meta/shard_service.h"
#include "qos/detail/usage.h"

namespace claudefs::qos {

inline constexpr std::array kMeteredMethods = {data::JournalAppend::kMethod, data::ShardWrite::kMethod,
                                               data::JournalRead::kMethod,   data::ShardRead::kMethod,
                                               data::StoredRead::kMethod,    cluster::ShardRequest::kMethod,
                                               data::ShardReadMany::kMethod};

struct RequestCost {
  SessionId session{};  // that the request names; may be 0
  u64 read = 0, ops = 0;
  u64 inline_bytes = 0, journal_bytes = 0, strip_bytes = 0;

  u64 of(Resource resource, data::Layout layout = {1, 0}) const;  // without the layout's mirrors and parity
};

// Requests for sessions, leases, locks and credit cost nothing. Nor do those for a shard that is led
// elsewhere.
RequestCost cost_of(const net::Request& request, const meta::ShardService& shards);

}  // namespace claudefs::qos
