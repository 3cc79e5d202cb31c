// Goal: releases of different age never make replicas differ. A leader refuses what it does not know, and a
// replica stops before it.
#include "meta/detail/unknown.h"

#include <gtest/gtest.h>

#include "meta/tests/cluster.h"

namespace claudefs::meta::testing {
namespace unknown_test {

constexpr u16 kLaterCommand = 0x01ff;

// A transaction with a part that only a later release has.
struct LaterPrepare {
  TxnId txn{1};
  ShardId coordinator{};
  Hlc at{};
  u32 step = 1;
  u8 parts = 1;
  u8 part = 99;
  static auto fields(auto& self) {
    return field_list(self.txn, self.coordinator, self.at, self.step, self.parts, self.part);
  }
};

std::vector<raft::Committed> entries_of(bool known) {
  std::vector<raft::Committed> out;
  for (const u16 kind : {Format::kKind, kLaterCommand, Format::kKind}) {
    const ProposedCommand entry{{kind, Hlc{1}, {}, wire::encode(Format())}, known};
    out.push_back({LogIndex{out.size() + 2}, Term{1}, wire::encode(entry)});
  }
  return out;
}

TEST(Unknown, a_leader_refuses_what_it_does_not_know) {
  Cluster cluster(1, 1, 1);
  const auto refusal = [&](u16 kind, Buffer body) {
    const Result<Buffer> reply = cluster.call_raw(ShardId{0}, kind, std::move(body));
    return reply ? "it is executed" : reply.error().to_string();
  };
  const std::size_t before = cluster.log[ShardId{0}].size();
  const std::string unknown = refusal(kLaterCommand, wire::encode(Format()));
  EXPECT_NE(unknown.find("does not know command 0x1ff: install"), std::string::npos) << unknown;
  const Deliver batch{ShardId{1}, 1, {CommandEntry{kLaterCommand, Hlc{1}, {}, {}}}};
  const std::string message = refusal(Deliver::kKind, wire::encode(batch));
  EXPECT_NE(message.find("command 0x1ff"), std::string::npos) << message;
  const std::string part = refusal(Prepare::kKind, wire::encode(LaterPrepare()));
  EXPECT_NE(part.find("a part of the transaction"), std::string::npos) << part;
  EXPECT_EQ(cluster.log[ShardId{0}].size(), before);
}

TEST(Unknown, a_replica_stops_before_what_it_does_not_know) {
  OneShard one;
  const std::optional<raft::UnknownEntry> stop = one.machine->first_unknown(entries_of(true));
  ASSERT_TRUE(stop.has_value());
  EXPECT_EQ(stop->index, LogIndex{3});
  EXPECT_EQ(stop->name, "command 0x1ff");
  // Leaders of the first release proposed whatever came, and their replicas skipped it.
  EXPECT_FALSE(one.machine->first_unknown(entries_of(false)).has_value());
}

TEST(Unknown, a_part_that_is_not_known_stops_a_replica_too) {
  OneShard one;
  const ProposedCommand entry{{Prepare::kKind, Hlc{1}, {}, wire::encode(LaterPrepare())}, true};
  EXPECT_TRUE(one.machine->first_unknown({{LogIndex{2}, Term{1}, wire::encode(entry)}}).has_value());
}

}  // namespace unknown_test
}  // namespace claudefs::meta::testing
