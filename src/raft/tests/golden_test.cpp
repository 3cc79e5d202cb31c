// Goal: later releases can read the log's records and the messages of today.
#include "wire/tests/golden.h"
#include "raft/detail/host/raft_log.h"
#include "raft/detail/host/wire_messages.h"

namespace claudefs::raft {
namespace {

TEST(Golden, RecordsAndMessages) {
  wire::GoldenLines lines("raft.txt");
  lines.check<LogBatch>("LogBatch");
  lines.check_with_reply<RaftMessages>("RaftMessages");
  lines.check_with_reply<AskStand>("AskStand");
  lines.check_with_reply<SnapshotPiece>("SnapshotPiece");
  lines.check<WatchdogHeartbeat>("WatchdogHeartbeat");
}

}  // namespace
}  // namespace claudefs::raft
