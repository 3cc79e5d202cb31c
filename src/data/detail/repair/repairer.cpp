#include "data/detail/repair/repairer.h"

#include <algorithm>
#include <bit>
#include <functional>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "data/detail/index/placement.h"
#include "data/detail/index/promises.h"
#include "data/detail/index/wanted.h"
#include "data/messages.h"
#include "runtime/rounds.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr runtime::Duration kBetweenPasses = 1500ms;
constexpr runtime::Duration kVerifyEvery = 5min;
// A shard that was moved to a node before it lost its disk may enter the table after the node is back.
constexpr runtime::Duration kVerifyAfterReturn = 30s;
constexpr runtime::Duration kRepairAskAgain = 2s;  // for holders that did not answer
constexpr runtime::Duration kRepairRetryAfter = 30s;
// After that time it looks through the table again, because other segments may be in more danger.
constexpr runtime::Duration kWorkTime = 5s;
constexpr runtime::Duration kClocksDiffer = 1s;  // status warns of more
constexpr std::size_t kJobsAtOnce = 8;
constexpr std::size_t kJobsMost = 65536;  // in one pass

struct Repairer::LedShard {
  LedShard(Repairer& of, ShardId id)
      : repairer(of), shard(id), wake(of.background_.env.executor()), rate(of.background_.env) {
    repairer.led_[shard] = this;
  }
  LedShard(const LedShard&) = delete;
  LedShard& operator=(const LedShard&) = delete;
  ~LedShard() {
    const auto it = repairer.led_.find(shard);
    if (it != repairer.led_.end() && it->second == this) repairer.led_.erase(it);
  }

  Repairer& repairer;
  const ShardId shard;
  runtime::Condition wake;
  Survey survey;
  bool surveyed = false;
  Losses losses;
  Wants wants;                     // of the segments that this pass looks at
  cluster::Racks racks;            // as known when the pass began
  std::map<NodeId, u64> verified;  // in which of its starts a node was last checked
  std::set<SegmentId> unverified;  // were open at that check, and some of their shards perhaps written
  Doubts doubts;
  // Members that have lagged since a node came back. A moment's lag at other times is no cause for alarm.
  std::vector<NodeId> behind;
  u64 returns_seen = ~u64{0};
  runtime::Instant verify_at{};
  RetryTimes<SegmentId> retry;
  std::vector<ReportBadCopy> reported;
  u64 waiting_bytes = 0;
  RateMeter rate;
};

Task<void> Repairer::run(ShardId shard) {
  LedShard led(*this, shard);
  while (!background_.stopping) {
    co_await look_at_reported(led);
    co_await pass(led);
    const runtime::Instant next = runtime::next_round(background_.env.now(), kBetweenPasses);
    while (led.reported.empty() && background_.env.now() < next && !background_.stopping)
      (void)co_await led.wake.wait_until(next);
  }
}

static bool names(const SegmentRecord& record, const ReportBadCopy& bad) {
  return record.state == SegmentState::sealed && bad.index < record.nodes.size() &&
         record.key_of(bad.index).generation == bad.generation;
}

bool Repairer::report(ShardId shard, const ReportBadCopy& bad) {
  const auto it = led_.find(shard);
  const meta::ReadContext* state = background_.state(shard);
  if (it == led_.end() || state == nullptr) return true;
  const auto record = state->load<SegmentRecord>(segment_key(bad.segment));
  if (!record || record->state == SegmentState::away) return false;
  if (record->state != SegmentState::sealed) return true;  // a repair writes shards before the table has them
  if (!names(*record, bad)) return false;
  constexpr std::size_t kReportsMost = 4096;
  if (it->second->reported.size() < kReportsMost) it->second->reported.push_back(bad);
  it->second->wake.notify_all();
  return true;
}

void Repairer::summarize(ShardId shard, const StorageSummary& op, StorageSummaryReply& reply) {
  const auto it = led_.find(shard);
  if (it == led_.end() || !it->second->surveyed) {
    reply.unchecked = op.up;
    return;
  }
  LedShard& led = *it->second;
  led.survey.judge(op, reply);
  led.losses.judge(op, reply);
  reply.repair_bytes = led.waiting_bytes;
  reply.repaired_bytes = led.rate.total();
  reply.repair_rate = led.rate.per_second();
  for (std::size_t i = 0; i < op.up.size() && i < op.incarnations.size(); ++i) {
    const auto known = led.verified.find(op.up[i]);
    if (known == led.verified.end() || known->second != op.incarnations[i] ||
        std::ranges::count(led.doubts, op.up[i], &Doubts::value_type::second) != 0)
      reply.unchecked.push_back(op.up[i]);
  }
  for (const NodeId node : background_.lagging(shard))
    if (std::ranges::count(led.behind, node) != 0 && std::ranges::count(op.up, node) != 0 &&
        !CFS_MUTANT(data_metadata_counts_as_back,
                    "data: a node counts as whole before it has its metadata again"))
      reply.behind.push_back(node);
}

// --- one pass over the table ---

static bool is_cared_for(const SegmentRecord& record) {
  if (record.live_bytes <= 0 &&
      CFS_MUTANT(data_repair_waits_for_references,
                 "data: a segment is not repaired while its references are on their way"))
    return false;
  return record.state == SegmentState::sealed && record.may_be_needed();
}

// `starts`: in which of its starts each node is that is up.
void Repairer::add_doubts(const LedShard& led, const SegmentRecord& open, const std::map<NodeId, u64>& starts,
                          Doubts& doubts) const {
  // With a journal away the segment counts as weak anyway, and may stay open for long.
  if (!std::ranges::all_of(open.journals, [&](NodeId node) { return starts.contains(node); }) ||
      CFS_MUTANT(data_restarted_journal_trusted,
                 "data: a node that came back empty counts as a journal's copy"))
    return;
  for (const NodeId node : open.journals) {
    // A segment that is younger than the node's start has lost nothing. So a mere change of the leader raises
    // no doubt.
    const runtime::Duration runs = background_.env.now() - background_.watch.seen_starting(node);
    if (later(open.granted, runs) > later(background_.wall(), kClocksDiffer)) continue;
    const auto known = led.verified.find(node);
    if (known == led.verified.end() || known->second != starts.at(node) ||
        led.doubts.contains({open.id, node}))
      doubts.emplace(open.id, node);
  }
}

Task<void> Repairer::pass(LedShard& led) {
  const bool returned = led.returns_seen != background_.watch.returns();
  const bool verifying = returned || background_.env.now() >= led.verify_at;
  const std::map<NodeId, u64> incarnations = background_.watch.incarnations();
  led.returns_seen = background_.watch.returns();
  if (verifying) led.verify_at = background_.env.now() + (returned ? kVerifyAfterReturn : kVerifyEvery);
  background_.forget_past(led.retry);
  std::vector<NodeId> behind = background_.lagging(led.shard);
  if (!returned)
    std::erase_if(behind, [&](NodeId node) { return std::ranges::count(led.behind, node) == 0; });
  led.behind = std::move(behind);

  Survey survey;
  std::vector<Job> jobs;
  std::set<NodeId> silent;
  std::set<SegmentId> lossy, unverified;
  Doubts doubts;
  SegmentWalk walk(background_, led.shard);
  while (co_await walk.next()) {
    std::vector<SegmentRecord>& records = walk.segments;
    led.wants = load_wants(background_.state(led.shard), records);
    led.racks = background_.nodes.racks();
    std::vector<SegmentRecord> to_verify;
    for (const SegmentRecord& record : records) {
      survey.add(record, wanted_in(led.wants, record.id));
      if (record.state == SegmentState::open) add_doubts(led, record, incarnations, doubts);
      if (!verifying && !led.unverified.contains(record.id)) continue;
      if (is_cared_for(record)) to_verify.push_back(record);
      if (record.state == SegmentState::open &&
          !CFS_MUTANT(data_repair_trusts_late_seal,
                      "data: shards that enter the table after a check count as there"))
        unverified.insert(record.id);
    }
    if (!to_verify.empty()) silent.merge(co_await verify(led, std::move(to_verify)));
    std::erase_if(records, std::not_fn(is_cared_for));
    for (const SegmentRecord& record : records) {
      if (led.losses.lost(record) != 0) lossy.insert(record.id);
      add_job(led, record, jobs);
    }
  }
  if (!walk.saw_all()) co_return;
  led.losses.keep_only(lossy);  // the others are not needed any more, or were laid out anew
  led.survey = std::move(survey);
  led.surveyed = true;
  led.unverified = std::move(unverified);
  led.doubts = std::move(doubts);
  if (verifying) led.verified = incarnations;
  for (const NodeId node : silent) led.verified.erase(node);
  if (!silent.empty()) led.verify_at = background_.env.now() + kRepairAskAgain;
  co_await work_off(led, std::move(jobs));
}

void Repairer::add_job(const LedShard& led, const SegmentRecord& record, std::vector<Job>& jobs) const {
  if (jobs.size() < kJobsMost && !led.retry.contains(record.id) && worth_it(led, record))
    jobs.push_back({record, wanted_in(led.wants, record.id), spare(led, record), missing(led, record),
                    led.losses.lies(record)});
}

Task<void> Repairer::look_at_reported(LedShard& led) {
  std::map<SegmentId, ShardMask> lies;
  std::vector<SegmentRecord> records;
  for (const ReportBadCopy& bad : std::exchange(led.reported, {})) {
    const meta::ReadContext* state = background_.state(led.shard);
    if (state == nullptr) co_return;
    const auto record = state->load<SegmentRecord>(segment_key(bad.segment));
    if (!record || !names(*record, bad)) continue;
    if (!lies.contains(record->id)) records.push_back(*record);
    lies[record->id] |= bad.lies ? ShardMask{1} << bad.index : 0;
  }
  if (records.empty()) co_return;
  led.wants = load_wants(background_.state(led.shard), records);
  led.racks = background_.nodes.racks();
  (void)co_await verify(led, records);
  std::vector<Job> jobs;
  for (const SegmentRecord& record : records) {
    led.losses.set(record, led.losses.lost(record) | lies[record.id],
                   led.losses.lies(record) | lies[record.id], wanted_in(led.wants, record.id));
    led.retry.erase(record.id);
    add_job(led, record, jobs);
  }
  co_await work_off(led, std::move(jobs));
}

// Repairs the most endangered segments first, for a limited time.
Task<void> Repairer::work_off(LedShard& led, std::vector<Job> jobs) {
  std::ranges::sort(jobs, {}, [](const Job& job) { return std::pair(job.spare, job.record.id); });
  led.waiting_bytes = 0;
  for (const Job& job : jobs) led.waiting_bytes += job.record.length;
  const runtime::Instant until = background_.env.now() + kWorkTime;
  for (std::size_t at = 0; at < jobs.size(); at += kJobsAtOnce) {
    if (background_.stopping || !led.reported.empty() || background_.env.now() > until ||
        led.returns_seen != background_.watch.returns())
      co_return;
    std::vector<Task<bool>> repairs;
    const std::size_t end = std::min(jobs.size(), at + kJobsAtOnce);
    for (std::size_t i = at; i < end; ++i) repairs.push_back(repair(led, jobs[i]));
    const std::vector<bool> done = co_await runtime::join_all(background_.env.executor(), std::move(repairs));
    for (std::size_t i = at; i < end; ++i) {
      led.waiting_bytes -= jobs[i].record.length;
      if (!done[i - at]) led.retry[jobs[i].record.id] = background_.env.now() + kRepairRetryAfter;
    }
  }
}

// --- what holders hold ---

namespace {
struct HolderAnswer {
  NodeId node{};
  std::optional<std::vector<u8>> held;  // nothing: no answer
};
Task<HolderAnswer> ask_holder(Nodes& nodes, NodeId node, ShardHolds message) {
  const std::size_t count = message.keys.size();
  auto reply = co_await nodes.call(node, std::move(message), 10s).result();
  HolderAnswer answer{node, std::nullopt};
  if (reply && reply->message.held.size() == count) answer.held = std::move(reply->message.held);
  co_return answer;
}
}  // namespace

// False if the segment was moved or removed meanwhile. Then its old shards are rightly gone.
bool Repairer::is_current(const LedShard& led, const SegmentRecord& record) const {
  const meta::ReadContext* state = background_.state(led.shard);
  const auto now = state == nullptr ? std::nullopt : state->load<SegmentRecord>(segment_key(record.id));
  return now && now->state == SegmentState::sealed && now->generation == record.generation;
}

// Updates `led.losses` for these records. Returns the nodes that are up but did not answer.
Task<std::set<NodeId>> Repairer::verify(LedShard& led, std::vector<SegmentRecord> records) {
  std::map<NodeId, ShardHolds> asks;
  std::map<NodeId, std::vector<std::pair<std::size_t, unsigned>>> places;  // record and shard, as asked
  for (std::size_t r = 0; r < records.size(); ++r)
    for (unsigned i = 0; i < records[r].nodes.size(); ++i) {
      const NodeId node = records[r].nodes[i];
      if (!background_.watch.incarnations().contains(node)) continue;
      asks[node].keys.push_back(records[r].key_of(i));
      places[node].emplace_back(r, i);
    }
  std::vector<Task<HolderAnswer>> calls;
  for (auto& [node, ask] : asks) calls.push_back(ask_holder(background_.nodes, node, std::move(ask)));
  const std::vector<HolderAnswer> answers =
      co_await runtime::join_all(background_.env.executor(), std::move(calls));
  std::set<NodeId> silent;
  std::vector<ShardMask> lost(records.size());
  for (const SegmentRecord& record : records) lost[&record - records.data()] = led.losses.lies(record);
  for (const HolderAnswer& answer : answers) {
    if (!answer.held) silent.insert(answer.node);
    for (std::size_t n = 0; n < places[answer.node].size(); ++n) {
      const auto [r, i] = places[answer.node][n];
      const ShardMask bit = ShardMask{1} << i;
      if (answer.held && CFS_MUTANT(data_repair_skips_missing, "data: lost shards are never noticed"))
        continue;
      // For a node that did not answer, keep what was known.
      if (answer.held ? (*answer.held)[n] == 0 : (led.losses.lost(records[r]) & bit) != 0) lost[r] |= bit;
    }
  }
  for (std::size_t r = 0; r < records.size(); ++r)
    if (lost[r] == 0 || is_current(led, records[r]))
      led.losses.set(records[r], lost[r], led.losses.lies(records[r]), wanted_in(led.wants, records[r].id));
  co_return silent;
}

// The shards that are lost or lie on a node that cannot be counted on.
ShardMask Repairer::missing(const LedShard& led, const SegmentRecord& record) const {
  ShardMask out = led.losses.lost(record);
  for (std::size_t i = 0; i < record.nodes.size(); ++i)
    if (background_.watch.gone(record.nodes[i], background_.env.now()) ||
        background_.watch.faulty(record.nodes[i]))
      out |= ShardMask{1} << i;
  return out;
}

// How many more failures the segment survives as it is.
int Repairer::spare(const LedShard& led, const SegmentRecord& record) const {
  const int living = static_cast<int>(record.nodes.size()) - std::popcount(missing(led, record));
  return living - record.layout.data_shards;
}

// True if fewer shards of the segment could share a rack, on the nodes that take data now. Once laid out
// anew, the segment is as good as these nodes allow, so this does not repeat for ever.
bool Repairer::is_badly_spread(const LedShard& led, const SegmentRecord& record) const {
  const std::size_t most = cluster::most_in_a_rack(record.nodes, led.racks);
  if (most <= 1) return false;
  const std::vector<NodeId> writable = background_.nodes.writable();
  return writable.size() >= record.nodes.size() &&
         most > cluster::most_in_a_rack(cluster::spread_over_racks(writable, record.nodes.size(), led.racks),
                                        led.racks);
}

// True if it helps to write the segment anew: it would survive more failures, get the wider layout that is
// asked for, lie in more racks, get back a shard that was lost, or leave a node that is being drained.
bool Repairer::worth_it(const LedShard& led, const SegmentRecord& record) const {
  const std::optional<Layout> widest = widest_layout(
      wanted_in(led.wants, record.id), background_.nodes.writable().size(), background_.nodes.total());
  if (!widest) return false;
  const auto drains = [this](NodeId node) { return background_.watch.drains(node); };
  return widest->parity_shards > spare(led, record) || is_weaker(record.layout, *widest) ||
         is_badly_spread(led, record) || led.losses.lost(record) != 0 ||
         std::ranges::any_of(record.nodes, drains);
}

// --- repair ---

// Chooses the holders of the missing shards, by their places, in case only these are made: the node that lost
// the shard if it is there, else another. Nothing if that would not give the segment all that it should have.
std::optional<std::vector<NodeId>> Repairer::new_holders(const LedShard& led, const Job& job) const {
  const Nodes& nodes = background_.nodes;
  SegmentRecord record = job.record;
  std::vector<NodeId> others = nodes.writable();
  const std::optional<Layout> widest = widest_layout(job.wanted, others.size(), nodes.total());
  if (job.missing == 0 || job.lies != 0 || (widest && is_weaker(record.layout, *widest))) return std::nullopt;
  std::erase_if(others, [&](NodeId node) { return std::ranges::count(record.nodes, node) != 0; });
  std::vector<NodeId*> homeless;
  for (std::size_t i = 0; i < record.nodes.size(); ++i) {
    NodeId& holder = record.nodes[i];
    if ((job.missing >> i & 1) != 0 && !nodes.writable(holder)) homeless.push_back(&holder);
  }
  if (others.size() < homeless.size()) return std::nullopt;
  const std::vector<NodeId> chosen =
      choose_nodes(record.id, std::move(others), homeless.size(), nodes.sizes(), nodes.racks());
  for (std::size_t i = 0; i < homeless.size(); ++i) *homeless[i] = chosen[i];
  if (is_badly_spread(led, record)) return std::nullopt;
  for (std::size_t i = 0; i < record.nodes.size(); ++i)
    if ((job.missing >> i & 1) == 0) record.nodes[i] = {};
  return record.nodes;
}

// Returns true if the segment was repaired, here or by somebody else.
Task<bool> Repairer::repair(LedShard& led, Job job) {
  using Outcome = Rebuilder::Outcome;
  const auto permit = co_await permits_.acquire();
  const SegmentRecord& record = job.record;
  Nodes& nodes = background_.nodes;
  Outcome outcome = Outcome::failed;
  if (std::optional<std::vector<NodeId>> holders = new_holders(led, job))
    outcome = co_await rebuilder_.replace(record, std::move(*holders), job.missing);
  if (outcome == Outcome::failed) {
    const std::vector<NodeId> candidates = nodes.writable();
    const std::optional<Layout> layout = widest_layout(job.wanted, candidates.size(), nodes.total());
    if (!layout) co_return false;
    std::vector<NodeId> chosen =
        choose_nodes(record.id, candidates, shards_of(*layout), nodes.sizes(), nodes.racks());
    outcome = co_await rebuilder_.lay_out(record, job.lies, *layout, std::move(chosen));
  }
  if (outcome == Outcome::done) {
    led.losses.forget(record.id);
    led.rate.add(record.length);
  }
  co_return outcome != Outcome::failed;
}

}  // namespace claudefs::data
