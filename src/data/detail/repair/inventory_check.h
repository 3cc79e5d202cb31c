// Finds strips that the segment table names and their holders lack. It runs beside repair, so that a long
// check delays no rebuild. docs/architecture/background.md#repair
#pragma once

#include <map>
#include <set>

#include "data/detail/background/background.h"
#include "data/detail/repair/differences.h"
#include "data/detail/repair/holdings.h"

namespace claudefs::data {

// True if the segment is sealed, and files refer to it or may still do so.
bool needs_protection(const SegmentRecord& record);

// For one shard, while this node leads it.
class InventoryCheck {
 public:
  // `retry`: segments whose repair has just failed. All parameters must outlive it.
  InventoryCheck(Background& background, ShardId shard, Losses& losses, const RetryTimes<SegmentId>& retry)
      : background_(background), shard_(shard), losses_(losses), retry_(retry) {}
  runtime::Task<void> run();  // until destroyed or stopping
  // Asks all holders of these segments, and updates the losses.
  runtime::Task<void> check(std::vector<SegmentRecord> records);
  // Adds the nodes whose current start has not been checked.
  void summarize(const StorageSummary& op, StorageSummaryReply& reply) const;

 private:
  using Starts = std::map<NodeId, u64>;  // incarnations
  struct NodeCheck {
    u64 incarnation = 0;
    runtime::Instant started{};  // as NodeWatch::seen_starting
    std::optional<runtime::Instant> again;
  };
  runtime::Task<void> round();
  std::set<NodeId> nodes_due(const Starts& starts) const;
  void watch_open_segments(const Starts& starts, bool checks_nodes);
  bool is_in_doubt(const SegmentRecord& open, NodeId journal, const Starts& starts) const;
  void review_losses();
  runtime::Task<void> check_pending();
  runtime::Task<std::set<NodeId>> check_table(std::set<NodeId> nodes);
  runtime::Task<std::set<NodeId>> check_differences(Differences differences);
  runtime::Task<std::set<NodeId>> check_ranges(std::vector<store::SegmentIds> ranges, std::set<NodeId> nodes);
  std::set<NodeId> nodes_up() const;
  runtime::Task<void> audit();
  runtime::Task<std::set<NodeId>> ask_holders(std::vector<SegmentRecord> records, std::set<NodeId> nodes);
  std::optional<SegmentRecord> load(SegmentId segment) const;

  Background& background_;
  const ShardId shard_;
  Losses& losses_;
  const RetryTimes<SegmentId>& retry_;
  std::map<NodeId, NodeCheck> checked_;
  std::set<SegmentId> pending_;  // were open or changed during a check; they are checked once sealed
  // Open segments, each with a node that may have lost its journal's copy. Only sealing ends the doubt.
  std::set<std::pair<SegmentId, NodeId>> doubts_;
  SegmentId audited_{}, reviewed_{};  // cursors in the table and in the losses
};

}  // namespace claudefs::data
