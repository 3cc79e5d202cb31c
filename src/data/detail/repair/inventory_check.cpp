#include "data/detail/repair/inventory_check.h"

#include <algorithm>
#include <functional>
#include <ranges>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "data/detail/background/queues.h"
#include "data/detail/background/segment_reads.h"
#include "data/detail/index/promises.h"
#include "data/detail/index/strip_sums.h"
#include "data/detail/index/wanted.h"
#include "data/messages.h"
#include "meta/level.h"
#include "runtime/periodic.h"
#include "runtime/rounds.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr runtime::Duration kInventoryRound = 1500ms;
constexpr runtime::Duration kAuditEvery = 5min;
constexpr runtime::Duration kCompareEvery = 1h;  // a node may miss a deletion without being down
// A strip that was moved to a node before it lost its disk may enter the table after the node is back.
constexpr runtime::Duration kCheckAgainAfter = 30s;
constexpr runtime::Duration kClocksDiffer = 1s;  // status warns of more
// A check pauses while so many losses wait for repair. That bounds memory when a node returns empty.
constexpr std::size_t kLossesMax = 65536;

namespace {
struct HolderAnswer {
  NodeId node{};
  std::optional<std::vector<u8>> held;  // nothing: no answer
};
Task<HolderAnswer> ask_holder(Nodes* nodes, NodeId node, ShardHolds message) {
  const std::size_t count = message.keys.size();
  auto reply = co_await nodes->call(node, std::move(message), 10s).result();
  HolderAnswer answer{node, std::nullopt};
  if (reply && reply->message.held.size() == count) answer.held = std::move(reply->message.held);
  co_return answer;
}

// Returns the node if it does not answer. An older release sweeps everything by itself.
Task<std::optional<NodeId>> ask_to_sweep(Nodes* nodes, NodeId node, SweepStrips message) {
  const auto reply = co_await nodes->call(node, std::move(message), 10s).result();
  co_return reply || reply.error().code == Errc::unsupported ? std::nullopt : std::optional(node);
}

// Of InventoryCheck::review_losses().
meta::ShardMachine::Reads reads_of_losses(const Losses& losses, SegmentId after) {
  std::vector<SegmentId> page;
  for (auto at = losses.all().upper_bound(after); at != losses.all().end() && page.size() < kSegmentsPerRound;
       ++at)
    page.push_back(at->first);
  return reads_of_segments(std::move(page));
}

struct AuditedPage {
  std::vector<SegmentRecord> records;
  bool is_index_wrong = false;
};
AuditedPage audit_page(const meta::ReadContext& state, SegmentId after) {
  AuditedPage page{load_segments(state, after, kSegmentsPerRound)};
  page.is_index_wrong = std::ranges::any_of(
      page.records, [&state](const SegmentRecord& record) { return index_misses(state, record); });
  return page;
}
}  // namespace

bool needs_protection(const SegmentRecord& record) {
  if (record.live_bytes <= 0 && CFS_MUTANT(data_repair_waits_for_references)) return false;
  return record.state == SegmentState::sealed && record.may_be_needed();
}

Task<void> InventoryCheck::run() {
  runtime::Env& env = background_.env;
  runtime::Instant audit_at = env.now() + kAuditEvery, compare_at = env.now() + kCompareEvery;
  while (!background_.stopping) {
    co_await round();
    if (env.now() >= audit_at) {
      audit_at = env.now() + kAuditEvery;
      co_await audit();
    }
    if (env.now() >= compare_at) {
      compare_at = env.now() + kCompareEvery;
      Differences differences = co_await find_differences(&background_, shard_, nodes_up());
      for (const NodeId node : co_await check_differences(std::move(differences))) checked_.erase(node);
    }
    co_await runtime::sleep_until_round(env.executor(), kInventoryRound);
  }
}

void InventoryCheck::summarize(const StorageSummary& op, StorageSummaryReply& reply) const {
  for (std::size_t i = 0; i < op.up.size() && i < op.incarnations.size(); ++i) {
    const auto known = checked_.find(op.up[i]);
    if (known == checked_.end() || known->second.incarnation != op.incarnations[i] ||
        std::ranges::count(doubts_, op.up[i], &std::pair<SegmentId, NodeId>::second) != 0)
      reply.unchecked.push_back(op.up[i]);
  }
}

std::optional<SegmentRecord> InventoryCheck::load(SegmentId segment) const {
  const meta::ReadContext* state = background_.state(shard_);
  return state == nullptr ? std::nullopt : state->load<SegmentRecord>(segment_key(segment));
}

Task<void> InventoryCheck::round() {
  co_await background_.warm(shard_, reads_of_losses(losses_, reviewed_));
  review_losses();
  co_await check_pending();
  if (!doubts_.empty() || !nodes_due(background_.watch.incarnations()).empty())
    co_await background_.warm(shard_, meta::reads_by(read_open_segments, SIZE_MAX));
  const Starts starts = background_.watch.incarnations();
  const std::set<NodeId> due = nodes_due(starts);
  if (due.empty() && doubts_.empty()) co_return;
  watch_open_segments(starts, !due.empty());
  if (due.empty()) co_return;
  std::map<NodeId, NodeCheck> checks;
  for (const NodeId node : due) {
    NodeCheck& check = checks[node] = {starts.at(node), background_.watch.seen_starting(node)};
    const auto known = checked_.find(node);
    if (known == checked_.end() || known->second.started != check.started)
      check.again = background_.env.now() + kCheckAgainAfter;
  }
  const std::set<NodeId> answered = co_await check_table(due);
  for (const auto& [node, check] : checks)
    if (answered.contains(node))
      checked_[node] = check;
    else
      checked_.erase(node);
}

std::set<NodeId> InventoryCheck::nodes_due(const Starts& starts) const {
  std::set<NodeId> due;
  for (const NodeId node : starts | std::views::keys) {
    const auto known = checked_.find(node);
    if (known == checked_.end() || known->second.started != background_.watch.seen_starting(node) ||
        (known->second.again && *known->second.again <= background_.env.now()))
      due.insert(node);
  }
  return due;
}

// Some strips of an open segment may be written already, and a check of the table does not see them.
void InventoryCheck::watch_open_segments(const Starts& starts, bool checks_nodes) {
  const meta::ReadContext* state = background_.state(shard_);
  if (state == nullptr) return;
  std::vector<SegmentId> open;
  state->scan(kOpenSegmentPrefix, kOpenSegmentPrefix, [&](std::string_view key, std::string_view) {
    if (const auto id = parse_segment_key(key)) open.push_back(*id);
    return true;
  });
  std::set<std::pair<SegmentId, NodeId>> doubts;
  for (const SegmentId id : open) {
    if (checks_nodes && !CFS_MUTANT(data_repair_trusts_late_seal)) pending_.insert(id);
    const SegmentRecord record = load(id).value_or(SegmentRecord());
    for (const NodeId node : record.journals)
      if (is_in_doubt(record, node, starts)) doubts.emplace(id, node);
  }
  // A segment that was sealed a moment ago stays in doubt until its strips have been checked.
  for (const auto& doubt : doubts_)
    if (pending_.contains(doubt.first) && !std::ranges::binary_search(open, doubt.first))
      doubts.insert(doubt);
  doubts_ = std::move(doubts);
}

bool InventoryCheck::is_in_doubt(const SegmentRecord& open, NodeId journal, const Starts& starts) const {
  // With a journal down the segment counts as weak anyway, and may stay open for long.
  if (!std::ranges::all_of(open.journals, [&](NodeId node) { return starts.contains(node); }) ||
      CFS_MUTANT(data_restarted_journal_trusted))
    return false;
  // A segment that is younger than the node's start has lost nothing. So a mere change of the leader raises
  // no doubt.
  const runtime::Duration runs = background_.env.now() - background_.watch.seen_starting(journal);
  if (later(open.granted, runs) > later(background_.wall(), kClocksDiffer)) return false;
  const auto known = checked_.find(journal);
  return known == checked_.end() || known->second.incarnation != starts.at(journal) ||
         doubts_.contains({open.id, journal});
}

// Forgets the losses of deleted segments. If another task has moved a strip, the loss may remain.
void InventoryCheck::review_losses() {
  std::vector<std::pair<SegmentId, u32>> page;
  const auto& all = losses_.all();
  for (auto at = all.upper_bound(reviewed_); at != all.end() && page.size() < kSegmentsPerRound; ++at)
    page.emplace_back(at->first, at->second.generation);
  reviewed_ = page.size() < kSegmentsPerRound ? SegmentId{} : page.back().first;
  for (const auto& [segment, generation] : page) {
    const std::optional<SegmentRecord> record = load(segment);
    if (!record || !needs_protection(*record))
      losses_.forget(segment);
    else if (record->generation != generation)
      pending_.insert(segment);
  }
}

Task<void> InventoryCheck::check_pending() {
  const auto count = static_cast<std::ptrdiff_t>(std::min(pending_.size(), kSegmentsPerRound));
  std::vector<SegmentId> first(pending_.begin(), std::next(pending_.begin(), count));
  co_await background_.warm(shard_, reads_of_segments(std::move(first)));
  std::vector<SegmentRecord> records;
  std::erase_if(pending_, [&](SegmentId segment) {
    if (records.size() == kSegmentsPerRound) return false;
    std::optional<SegmentRecord> record = load(segment);
    if (record && record->state == SegmentState::open) return false;
    if (record && needs_protection(*record)) records.push_back(std::move(*record));
    return true;
  });
  if (!records.empty()) co_await check(std::move(records));
}

// Returns the nodes that answered for the whole table.
Task<std::set<NodeId>> InventoryCheck::check_table(std::set<NodeId> nodes) {
  const auto leave_out = [&nodes](const std::set<NodeId>& silent) {
    for (const NodeId node : silent) nodes.erase(node);
  };
  // A strip that has come back with its disk makes no difference in the sums.
  for (SegmentId after{}; losses_.all().upper_bound(after) != losses_.all().end();) {
    co_await background_.warm(shard_, reads_of_losses(losses_, after));
    std::vector<SegmentRecord> records;
    auto at = losses_.all().upper_bound(after);
    for (std::size_t count = 0; at != losses_.all().end() && count < kSegmentsPerRound; ++at, ++count)
      if (auto record = load(after = at->first); record && needs_protection(*record))
        records.push_back(std::move(*record));
    leave_out(co_await ask_holders(std::move(records), nodes));
  }
  Differences differences = co_await find_differences(&background_, shard_, nodes);
  const std::set<NodeId> without_sums = differences.without_sums;
  // Below that level, nodes sweep everything by themselves after an outage.
  if (const meta::ReadContext* state = background_.state(shard_);
      state != nullptr && meta::level_of(*state) >= meta::kNodeScaleLevel)
    for (const NodeId node : without_sums) differences.of_node[node] = {segments_of(shard_)};
  leave_out(co_await check_differences(std::move(differences)));
  if (!without_sums.empty()) {
    CFS_PROBE(data_table_listed, "a whole segment table is listed for a node without sums");
    leave_out(co_await check_ranges(std::vector(1, SegmentWalk::kAll), without_sums));
  }
  co_return nodes;
}

// Returns the nodes that did not answer. The sweeps come first, because repair may need their space.
Task<std::set<NodeId>> InventoryCheck::check_differences(Differences differences) {
  std::vector<Task<std::optional<NodeId>>> calls;
  std::set<NodeId> holders, silent = std::move(differences.silent);
  for (auto& [node, ranges] : differences.of_node) {
    if (silent.contains(node)) continue;
    if (!differences.without_sums.contains(node)) holders.insert(node);
    if (!CFS_MUTANT(data_differences_not_swept))
      calls.push_back(ask_to_sweep(&background_.nodes, node, SweepStrips(std::move(ranges))));
  }
  if (!calls.empty())
    for (const auto node : co_await runtime::join_all(background_.env.executor(), std::move(calls)))
      if (node) silent.insert(*node);
  if (!holders.empty())
    silent.merge(co_await check_ranges(std::move(differences.ranges), std::move(holders)));
  co_return silent;
}

// Returns those of `nodes` that did not answer for all of them.
Task<std::set<NodeId>> InventoryCheck::check_ranges(std::vector<store::SegmentIds> ranges,
                                                    std::set<NodeId> nodes) {
  std::set<NodeId> silent;
  SegmentWalk walk(background_, shard_, std::move(ranges));
  while (!nodes.empty()) {
    if (!co_await walk.next()) break;
    std::erase_if(walk.segments, std::not_fn(needs_protection));
    for (const NodeId node : co_await ask_holders(std::move(walk.segments), nodes))
      silent.insert(nodes.extract(node));
    while (losses_.all().size() >= kLossesMax + retry_.size() && !background_.stopping) {
      co_await runtime::sleep_until_round(background_.env.executor(), kInventoryRound);
      co_await background_.warm(shard_, reads_of_losses(losses_, reviewed_));
      review_losses();
      co_await check_pending();
    }
  }
  if (!walk.saw_all()) silent.merge(nodes);
  co_return silent;
}

// One page at a time, so that an idle cluster reads the same number of rows at any size.
Task<void> InventoryCheck::audit() {
  // A worker's snapshot serves as well as the current state, so the page is read only once.
  const auto page = std::make_shared<std::optional<AuditedPage>>();
  meta::ShardMachine::Reads reads = [page, after = audited_](const meta::ReadContext& rows) {
    *page = audit_page(rows, after);
  };
  co_await background_.warm(shard_, std::move(reads));
  const meta::ReadContext* state = background_.state(shard_);
  if (state == nullptr) co_return;
  auto [records, is_index_wrong] = *page ? std::move(**page) : audit_page(*state, audited_);
  audited_ = records.size() < kSegmentsPerRound ? SegmentId{} : records.back().id;
  if (is_index_wrong) {
    log::error("data", "the segment index is wrong, and is built again", {log::kv("shard", shard_)});
    const IndexSegments discard{.discard = true};
    runtime::report_outcome("segment_index", co_await background_.router.call(shard_, discard).result(),
                            shard_);
  }
  std::erase_if(records, std::not_fn(needs_protection));
  co_await check(std::move(records));
}

std::set<NodeId> InventoryCheck::nodes_up() const {
  std::set<NodeId> up;
  for (const NodeId node : background_.watch.incarnations() | std::views::keys) up.insert(node);
  return up;
}

Task<void> InventoryCheck::check(std::vector<SegmentRecord> records) {
  for (const NodeId node : co_await ask_holders(std::move(records), nodes_up())) checked_.erase(node);
}

// Returns those of `nodes` that did not answer. What was known of their strips, and of other nodes', stays.
Task<std::set<NodeId>> InventoryCheck::ask_holders(std::vector<SegmentRecord> records,
                                                   std::set<NodeId> nodes) {
  std::map<NodeId, ShardHolds> requests;
  std::map<NodeId, std::vector<std::pair<std::size_t, unsigned>>> places;  // record and strip, as asked
  for (std::size_t r = 0; r < records.size(); ++r)
    for (unsigned i = 0; i < records[r].nodes.size(); ++i)
      if (const NodeId node = records[r].nodes[i]; nodes.contains(node)) {
        requests[node].keys.push_back(records[r].key_of(i));
        places[node].emplace_back(r, i);
      }
  std::vector<Task<HolderAnswer>> calls;
  calls.reserve(requests.size());
  for (auto& [node, request] : requests)
    calls.push_back(ask_holder(&background_.nodes, node, std::move(request)));
  std::set<NodeId> silent;
  std::vector<ShardMask> held(records.size()), absent(records.size());
  for (const HolderAnswer& answer :
       co_await runtime::join_all(background_.env.executor(), std::move(calls))) {
    if (!answer.held) silent.insert(answer.node);
    if (!answer.held || CFS_MUTANT(data_repair_skips_missing)) continue;
    for (std::size_t n = 0; n < answer.held->size(); ++n) {
      const auto [r, i] = places[answer.node][n];
      ((*answer.held)[n] != 0 ? held : absent)[r] |= ShardMask{1} << i;
    }
  }
  std::vector<SegmentId> lossy;
  for (std::size_t r = 0; r < records.size(); ++r)
    if (absent[r] != 0 || losses_.all().contains(records[r].id)) lossy.push_back(records[r].id);
  co_await background_.warm(shard_, reads_of_segments(std::move(lossy)));
  for (std::size_t r = 0; r < records.size(); ++r) {
    const SegmentRecord& record = records[r];
    const ShardMask lies = losses_.lies(record);
    const ShardMask lost = (losses_.lost(record) & ~held[r]) | absent[r] | lies;
    if (lost == 0 && !losses_.all().contains(record.id)) continue;
    // A strip of a segment that has moved meanwhile may be rightly gone, and the loss may be of a holder that
    // was not asked.
    const std::optional<SegmentRecord> now = load(record.id);
    if (!now || now->generation != record.generation || now->state != SegmentState::sealed) {
      pending_.insert(record.id);
      continue;
    }
    if (losses_.all().contains(record.id) && losses_.lost(record) == 0) pending_.insert(record.id);
    losses_.set(record, lost, lies, wanted_of(*background_.state(shard_), record.id));
  }
  co_return silent;
}

}  // namespace claudefs::data
