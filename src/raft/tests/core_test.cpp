// Single cases for rules that only a rare history would break.
#include <gtest/gtest.h>

#include <algorithm>
#include <random>

#include "raft/core.h"
#include "raft/detail/witnesses.h"
#include "wire/codec.h"

namespace claudefs::raft {
namespace {

using namespace std::chrono_literals;

constexpr NodeId kSelf{1}, kA{2}, kB{3};
constexpr Instant kStart{10'000'000'000};

CoreOptions options() {
  CoreOptions made;
  made.self = kSelf;
  return made;
}

Recovered recovered(HardState hard, std::vector<u64> terms = {}) {
  Recovered made;
  made.hard_state = hard;
  made.configuration = Configuration::of({kSelf, kA, kB});
  for (u64 i = 0; i < terms.size(); ++i) made.log.append_evicted(LogIndex{i + 1}, Term{terms[i]});
  return made;
}

Message message(MessageKind kind, NodeId from, u64 term, u64 index = 0, u64 log_term = 0) {
  Message made;
  made.kind = kind;
  made.from = from;
  made.to = kSelf;
  made.term = Term{term};
  made.index = LogIndex{index};
  made.log_term = Term{log_term};
  return made;
}

bool grants(Core& core) {
  bool granted = false;
  while (core.wants_persist()) {
    for (const Message& sent : core.take_persist().messages)
      if (sent.kind == MessageKind::vote_reply) granted = !sent.reject;
    core.persisted();
  }
  return granted;
}

TEST(Core, AVoteIsDurableBeforeItsReplyAndBindsAfterARestart) {
  Core core(options(), recovered({}), kStart);
  core.step(message(MessageKind::vote, kA, 5), kStart);
  EXPECT_TRUE(core.take(kStart).messages.empty());
  Persist batch = core.take_persist();
  ASSERT_TRUE(batch.hard_state.has_value());
  EXPECT_EQ(*batch.hard_state, (HardState{Term{5}, kA}));
  ASSERT_EQ(batch.messages.size(), 1u);
  EXPECT_FALSE(batch.messages[0].reject);

  const Instant later = kStart + 600ms;
  Core again(options(), recovered(*batch.hard_state), kStart);
  again.step(message(MessageKind::vote, kB, 5), later);
  EXPECT_FALSE(grants(again));
}

TEST(Core, TheOnlyVoterLeadsWhenItsTermIsDurable) {
  Recovered made = recovered({Term{3}, NodeId{}});
  made.configuration = Configuration::of({kSelf});
  made.configuration.learners = {kA};
  Core core(options(), std::move(made), kStart);
  core.tick(kStart + 2s);
  EXPECT_TRUE(core.take(kStart + 2s).messages.empty());
  EXPECT_EQ(core.take_persist().hard_state, (HardState{Term{4}, kSelf}));
  core.tick(kStart + 9s);  // its disk is slow
  EXPECT_TRUE(core.take(kStart + 9s).messages.empty());
  EXPECT_FALSE(core.is_leader());
  core.persisted();
  EXPECT_TRUE(core.has_output(kStart + 9s));
  EXPECT_FALSE(core.take(kStart + 9s).messages.empty());
  EXPECT_TRUE(core.is_leader());
  EXPECT_EQ(core.term(), Term{4});
}

// It may have waited in the connection of a blocked reactor.
TEST(Core, AnAcknowledgementFromBeforeALossDoesNotCount) {
  Core core(options(), recovered({}), kStart);
  const Instant now = kStart + 2s;
  core.tick(now);
  core.step(message(MessageKind::pre_vote_reply, kA, 1), now);
  grants(core);
  core.step(message(MessageKind::vote_reply, kA, 1), now);
  ASSERT_TRUE(core.is_leader());
  const auto acknowledge_append = [&] {
    Message reply = message(MessageKind::append_reply, kA, 1, 1);
    for (const Message& sent : core.take(now).messages)
      if (sent.to == kA && sent.kind == MessageKind::append) reply.stamp = sent.stamp;
    return reply;
  };
  const Message late = acknowledge_append();
  ASSERT_NE(late.stamp, 0u);
  core.peer_forgot(kA, now);
  core.step(late, now);
  EXPECT_EQ(core.match_of(kA), LogIndex{});
  core.step(acknowledge_append(), now);
  EXPECT_EQ(core.match_of(kA), LogIndex{1});
}

TEST(Core, AConfigurationEndsWithItsEntry) {
  Core core(options(), recovered({Term{4}, NodeId{}}, {4}), kStart);
  Message change = message(MessageKind::append, kA, 4, 1, 4);
  Configuration more = Configuration::of({kSelf, kA, kB});
  more.learners = {NodeId{9}};
  change.entries.push_back({LogIndex{2}, Term{4}, EntryKind::configuration, wire::encode(more)});
  core.step(change, kStart);
  ASSERT_EQ(core.configuration(), more);
  Message other = message(MessageKind::append, kB, 5, 1, 4);
  other.entries.push_back({LogIndex{2}, Term{5}, EntryKind::command, Buffer::copy_of("other")});
  core.step(other, kStart);
  EXPECT_EQ(core.configuration(), Configuration::of({kSelf, kA, kB}));
}

TEST(Core, AfterARestartNoVoteWhileALeaseMayHold) {
  Core core(options(), recovered({Term{5}, NodeId{}}), kStart);
  core.step(message(MessageKind::vote, kA, 6), kStart + 400ms);
  EXPECT_FALSE(grants(core));
  EXPECT_EQ(core.term(), Term{5});
  core.step(message(MessageKind::vote, kA, 6), kStart + 500ms);
  EXPECT_TRUE(grants(core));
}

TEST(Core, WhoHearsALeaderDoesNotDeposeItUnlessByTransfer) {
  Core core(options(), recovered({}), kStart);
  core.step(message(MessageKind::heartbeat, kA, 5), kStart);
  (void)grants(core);
  core.step(message(MessageKind::vote, kB, 6), kStart + 400ms);
  EXPECT_FALSE(grants(core));
  Message forced = message(MessageKind::vote, kB, 6);
  forced.force = true;
  core.step(forced, kStart + 1ms);
  EXPECT_TRUE(grants(core));
}

// The paper's figure 8: an entry of an earlier term is not committed just because a majority has it.
TEST(Core, EntriesOfEarlierTermsCommitOnlyBeneathOneOfOurs) {
  Core core(options(), recovered({Term{3}, NodeId{}}, {1, 2}), kStart);
  core.tick(kStart + 2s);
  core.step(message(MessageKind::pre_vote_reply, kA, 4), kStart + 2s);
  core.step(message(MessageKind::vote_reply, kA, 4), kStart + 2s);
  ASSERT_TRUE(core.is_leader());
  (void)grants(core);
  core.step(message(MessageKind::append_reply, kA, 4, 2), kStart + 2s);
  EXPECT_EQ(core.commit(), LogIndex{0});
  core.step(message(MessageKind::append_reply, kA, 4, 3), kStart + 2s);
  EXPECT_EQ(core.commit(), LogIndex{3});
}

// A leader whose follower kA answers heartbeats at once, and appends only when the test says so.
class SlowFollower {
 public:
  SlowFollower() {
    core.tick(now);
    core.step(message(MessageKind::pre_vote_reply, kA, 4), now);
    core.step(message(MessageKind::vote_reply, kA, 4), now);
  }
  void wait(runtime::Duration time) {
    for (const Instant end = now + time; now < end; now = now + 50ms) {
      core.tick(now);
      (void)grants(core);
      for (const Message& sent : core.take(now).messages) {
        if (sent.to != kA) continue;
        for (const Entry& entry : sent.entries) entries.push_back(entry.index.value);
        if (sent.kind == MessageKind::append && sent.entries.empty()) asked_for = sent.index.value;
        if (sent.kind != MessageKind::heartbeat) continue;
        Message reply = message(MessageKind::heartbeat_reply, kA, 4);
        reply.stamp = sent.stamp;
        core.step(reply, now);
      }
    }
  }
  void acknowledge(u64 index) { core.step(message(MessageKind::append_reply, kA, 4, index), now); }
  void propose(int count) {
    for (int i = 0; i < count; ++i) EXPECT_TRUE(core.propose(Buffer::copy_of("command"), now));
  }

  Core core{options(), recovered({Term{3}, NodeId{}}), kStart};
  Instant now = kStart + 2s;
  std::vector<u64> entries;      // that were sent to kA, in order
  std::optional<u64> asked_for;  // by the last append without entries
};

TEST(Core, SlowEntriesTravelOnce) {
  SlowFollower slow;
  slow.wait(2s);
  EXPECT_EQ(slow.asked_for, 0u);
  slow.acknowledge(1);
  slow.propose(3);
  slow.wait(3s);
  EXPECT_EQ(slow.asked_for, 4u);
  slow.acknowledge(4);
  slow.wait(1s);
  EXPECT_EQ(slow.entries, (std::vector<u64>{1, 2, 3, 4}));
  EXPECT_EQ(slow.core.commit(), LogIndex{4});
}

TEST(Core, LostEntriesTravelOnceMore) {
  SlowFollower slow;
  slow.wait(50ms);
  slow.acknowledge(1);
  slow.propose(3);
  slow.wait(1s);
  ASSERT_EQ(slow.asked_for, 4u);
  Message lacks = message(MessageKind::append_reply, kA, 4, 4);
  lacks.reject = true;
  lacks.hint_index = LogIndex{2};
  lacks.hint_term = Term{4};
  slow.core.step(lacks, slow.now);
  slow.wait(2s);
  EXPECT_EQ(slow.entries, (std::vector<u64>{1, 2, 3, 4, 3, 4}));
}

// Returns the quiescent leader of a group of three. Its messages are still in its outputs.
Core silent_leader() {
  CoreOptions made = options();
  made.quiesce_after = 1s;
  Core core(made, recovered({Term{3}, NodeId{}}), kStart);
  core.tick(kStart + 2s);
  core.step(message(MessageKind::pre_vote_reply, kA, 4), kStart + 2s);
  core.step(message(MessageKind::vote_reply, kA, 4), kStart + 2s);
  for (NodeId node : {kA, kB}) {
    (void)grants(core);
    core.step(message(MessageKind::append_reply, node, 4, 1), kStart + 2s);
  }
  core.applied(LogIndex{1});
  for (Instant now = kStart + 2s; now < kStart + 4s; now = now + 50ms) {
    core.tick(now);
    for (const Message& sent : core.take(now).messages) {
      const bool asks = sent.kind == MessageKind::quiet;
      if (!asks && sent.kind != MessageKind::heartbeat) continue;
      Message reply = message(asks ? MessageKind::quiet_reply : MessageKind::heartbeat_reply, sent.to, 4);
      reply.stamp = sent.stamp;
      core.step(reply, now);
    }
  }
  return core;
}

TEST(Core, ASilentLeaderSaysNothingAndItsLeaseRunsOut) {
  Core core = silent_leader();
  ASSERT_TRUE(core.is_quiescent());
  const Instant later = kStart + 10s;
  core.tick(later);
  EXPECT_FALSE(core.has_output(later));
  EXPECT_TRUE(core.is_leader());
  EXPECT_FALSE(core.holds_lease(later));
  // Its first read asks a quorum and starts the heartbeats again.
  EXPECT_TRUE(core.read(1, later));
  Ready ready = core.take(later);
  EXPECT_TRUE(ready.reads.empty());
  ASSERT_EQ(ready.messages.size(), 2u);
  Message reply = message(MessageKind::heartbeat_reply, kA, 4);
  reply.stamp = ready.messages[0].stamp;
  core.step(reply, later + 1ms);
  EXPECT_EQ(core.take(later + 1ms).reads.size(), 1u);
  EXPECT_TRUE(core.holds_lease(later + 1ms));
  EXPECT_FALSE(core.is_quiescent());
}

TEST(Core, LateAnswersDoNotWakeASilentLeaderAndAVoteDoes) {
  Core core = silent_leader();
  core.step(message(MessageKind::heartbeat_reply, kA, 4), kStart + 9s);
  EXPECT_TRUE(core.is_quiescent());
  core.step(message(MessageKind::pre_vote, kB, 5, 1, 4), kStart + 9s);
  EXPECT_FALSE(core.is_quiescent());
  EXPECT_TRUE(core.is_leader());
}

TEST(Core, ASilentFollowerStandsOnlyWhenItsLeadersNodeIsLost) {
  Core core(options(), recovered({Term{4}, NodeId{}}, {4}), kStart);
  Message quiet = message(MessageKind::quiet, kA, 4, 1, 4);
  quiet.commit = LogIndex{1};
  core.step(quiet, kStart);
  EXPECT_FALSE(core.is_quiescent()) << "not applied yet";
  core.applied(LogIndex{1});
  core.step(quiet, kStart);
  ASSERT_TRUE(core.is_quiescent());
  core.tick(kStart + 60s);
  EXPECT_FALSE(core.wants_persist());
  core.leader_node_heard(kStart + 59s);
  core.wake(kStart + 60s);
  core.tick(kStart + 59s + 400ms);
  EXPECT_FALSE(core.wants_persist());
  core.tick(kStart + 60s);
  EXPECT_TRUE(core.wants_persist()) << "pre-votes";
}

TEST(Core, ARolledBackReplicaDoesNotVoteBeforeItAskedTheOthers) {
  Core core(options(), recovered({Term{4}, NodeId{}}, {4, 4, 4}), kStart);
  Message beat = message(MessageKind::heartbeat, kA, 4);
  beat.hint_index = LogIndex{5};
  beat.hint_term = Term{4};  // this replica once acknowledged that entry
  core.step(beat, kStart);
  EXPECT_TRUE(core.doubts());
  core.step(message(MessageKind::vote, kB, 5, 4, 4), kStart + 600ms);
  EXPECT_FALSE(grants(core));
  core.rejoin({Term{6}, {Term{4}, LogIndex{7}}, Configuration::of({kSelf, kA, kB})}, kStart + 600ms);
  EXPECT_FALSE(core.doubts());
  core.step(message(MessageKind::vote, kB, 7, 6, 4), kStart + 1200ms);
  EXPECT_FALSE(grants(core));
  core.step(message(MessageKind::vote, kA, 8, 7, 4), kStart + 1200ms);
  EXPECT_TRUE(grants(core));
}

// The voter may have lost its disk too, and given its vote in that term to another candidate.
TEST(Core, AVoteCountsOnlyForTheStartThatAskedForIt) {
  const auto campaign = [](Core& core) {
    core.tick(kStart + 2s);
    core.step(message(MessageKind::pre_vote_reply, kA, 4), kStart + 2s);
    const std::vector<Message> sent = core.take_persist().messages;
    core.persisted();
    Message request = sent.back();
    std::swap(request.from, request.to);
    Core voter(options(), recovered({}), kStart);
    voter.step(request, kStart + 2s);
    Message reply = voter.take_persist().messages.at(0);
    std::swap(reply.from, reply.to);
    return reply;
  };
  Core earlier(options(), recovered({Term{3}, NodeId{}}), kStart);
  const Message late = campaign(earlier);
  CoreOptions restarted = options();
  ++restarted.seed;
  Core core(restarted, recovered({Term{3}, NodeId{}}), kStart);
  const Message own = campaign(core);
  core.step(late, kStart + 2s);
  EXPECT_FALSE(core.is_leader());
  core.step(own, kStart + 2s);
  EXPECT_TRUE(core.is_leader());
}

// Nodes 1 and 2 have lost their disks. Together they may have committed the new configuration, or have
// overwritten the joint one.
TEST(Core, EachHalfOfAJointConfigurationNeedsItsWitnesses) {
  const std::vector<NodeId> five{kSelf, kA, kB, NodeId{4}, NodeId{5}}, three{kSelf, kA, kB};
  const auto is_blocked = [&](const Configuration& members) {
    std::map<NodeId, Stand> told{{kA, {}}};
    for (const NodeId node : {kB, NodeId{4}, NodeId{5}})
      told[node] = {Term{2}, {Term{2}, LogIndex{9}}, members};
    return !blocking_amnesiacs(told, {kA}, kSelf).empty();
  };
  EXPECT_FALSE(is_blocked({five, {}, {}}));
  EXPECT_TRUE(is_blocked({three, {}, {NodeId{4}, NodeId{5}}}));
  EXPECT_TRUE(is_blocked({three, five, {}}));
  EXPECT_TRUE(is_blocked({five, three, {}}));
}

// Wins the election of term 4, of three members.
void lead(Core& core) {
  core.tick(kStart + 2s);
  core.step(message(MessageKind::pre_vote_reply, kA, 4), kStart + 2s);
  core.step(message(MessageKind::vote_reply, kA, 4), kStart + 2s);
  ASSERT_TRUE(core.is_leader());
  (void)grants(core);
}

// Another entry is committed first, not the joint configuration. So the new configuration must not follow
// yet.
TEST(Core, TheNewConfigurationFollowsWhenTheJointOneIsCommitted) {
  Core core(options(), recovered({Term{3}, NodeId{}}), kStart);
  lead(core);
  core.step(message(MessageKind::append_reply, kA, 4, 1), kStart + 2s);
  core.applied(LogIndex{1});
  ASSERT_TRUE(core.propose(Buffer::copy_of("a command"), kStart + 2s));
  ASSERT_EQ(core.change_members({kSelf, kA}, {}, kStart + 2s), LogIndex{3});
  (void)grants(core);
  core.step(message(MessageKind::append_reply, kA, 4, 2), kStart + 2s);
  EXPECT_EQ(core.commit(), LogIndex{2});
  EXPECT_EQ(core.configuration().outgoing.size(), 3u);
  core.step(message(MessageKind::append_reply, kA, 4, 3), kStart + 2s);
  EXPECT_EQ(core.commit(), LogIndex{3});
  EXPECT_TRUE(core.configuration().outgoing.empty());
  EXPECT_EQ(core.log().last(), LogIndex{4});
}

// Only this replica has the entry that removes it, and the entry may be committed. So no other replica can
// win an election.
TEST(Core, WhoLeavesStandsUntilThatIsCommitted) {
  Recovered made = recovered({Term{4}, NodeId{}}, {4, 4});
  made.changes[LogIndex{1}] = Configuration{{kA}, {kSelf, kA}, {}};
  made.changes[LogIndex{2}] = Configuration{{kA}, {}, {}};
  Core core(options(), std::move(made), kStart);
  core.tick(kStart + 5s);
  ASSERT_TRUE(core.wants_persist());
  ASSERT_EQ(core.take_persist().messages.size(), 1u) << "a pre-vote is asked of the one that stays";
  core.persisted();
  core.step(message(MessageKind::pre_vote_reply, kA, 5), kStart + 5s);
  EXPECT_EQ(core.term(), Term{5}) << "it stands";
  (void)grants(core);
  Message beat = message(MessageKind::append, kA, 6, 2, 4);
  beat.commit = LogIndex{2};
  core.step(beat, kStart + 5s);
  (void)grants(core);
  core.tick(kStart + 10s);
  EXPECT_TRUE(core.wants_persist()) << "it asks whether it is out";
  (void)grants(core);
  core.step(message(MessageKind::pre_vote_reply, kA, 7), kStart + 10s);
  EXPECT_EQ(core.term(), Term{6}) << "it does not stand any more";

  Message dismissal = message(MessageKind::dismiss, kA, 6, 2, 4);
  dismissal.entries.push_back(
      {LogIndex{2}, Term{4}, EntryKind::configuration, wire::encode(Configuration::of({kA}))});
  core.step(dismissal, kStart + 10s);
  EXPECT_TRUE(core.is_dismissed());
  EXPECT_EQ(core.hard_state().term, Term{6});
  (void)grants(core);
  core.tick(kStart + 20s);
  EXPECT_FALSE(core.wants_persist()) << "it is out and knows it";
}

// The leader had said so before it made the replica a member again. Others count on what this has
// acknowledged since.
TEST(Core, ALateDismissalTakesNothingBack) {
  Core core(options(), recovered({Term{4}, NodeId{}}, {4, 4, 4}), kStart);
  Message dismissal = message(MessageKind::dismiss, kA, 4, 2, 4);
  dismissal.entries.push_back(
      {LogIndex{2}, Term{4}, EntryKind::configuration, wire::encode(Configuration::of({kA, kB}))});
  core.step(dismissal, kStart);
  EXPECT_FALSE(core.needs_snapshot());
  EXPECT_EQ(core.log().start(), LogIndex{});
}

// Only what is committed is told to a stranger.
TEST(Core, AStrangerIsDismissedWhenTheMembersAreCommitted) {
  Core core(options(), recovered({Term{3}, NodeId{}}), kStart);
  lead(core);
  const auto dismisses = [&] {
    (void)core.take(kStart + 2s);
    core.step(message(MessageKind::pre_vote, NodeId{9}, 5), kStart + 2s);
    return std::ranges::any_of(core.take(kStart + 2s).messages,
                               [](const Message& sent) { return sent.kind == MessageKind::dismiss; });
  };
  EXPECT_FALSE(dismisses());
  core.step(message(MessageKind::append_reply, kA, 4, 1), kStart + 2s);
  EXPECT_TRUE(dismisses());
}

// A snapshot was installed, but the log does not show that yet. The members that the log names may be
// outdated.
TEST(Core, WhoDoesNotKnowTheMembersDoesNotStand) {
  Recovered made = recovered({Term{4}, NodeId{}}, {4, 4});
  made.applied = LogIndex{9};
  made.applied_term = Term{4};
  Core core(options(), std::move(made), kStart);
  EXPECT_TRUE(core.needs_snapshot());
  Persist batch = core.take_persist();
  ASSERT_TRUE(batch.start.has_value());
  core.persisted();
  core.tick(kStart + 5s);
  EXPECT_FALSE(core.wants_persist());
  // The same holds after another crash.
  Recovered again = recovered({Term{4}, NodeId{}});
  again.log = EntryLog(batch.start->index, batch.start->term);
  again.configuration = batch.start->configuration;
  again.applied = LogIndex{9};
  again.applied_term = Term{4};
  EXPECT_TRUE(Core(options(), again, kStart).needs_snapshot());
  core.rejoin({Term{5}, {Term{4}, LogIndex{9}}, Configuration::of({kSelf, kA})}, kStart + 6s);
  EXPECT_FALSE(core.needs_snapshot());
  EXPECT_EQ(core.configuration().voters.size(), 2u);
}

// The longest log is that of a voter whose snapshot was cut off, so it names no members.
TEST(Core, UnknownMembersDoNotMeanThatAnEmptyReplicaHasLeft) {
  Core core(options(), recovered({}), kStart);
  core.rejoin({Term{5}, {Term{4}, LogIndex{9}}, {}}, kStart);
  grants(core);
  EXPECT_FALSE(core.remembers());
  EXPECT_EQ(core.log().start(), LogIndex{});
  core.rejoin({Term{5}, {Term{4}, LogIndex{9}}, Configuration::of({kA, kB})}, kStart);
  grants(core);
  EXPECT_TRUE(core.remembers());
}

TEST(Core, AReplicaWithoutStateOrMembersIsNotWhole) {
  Recovered made = recovered({Term{4}, NodeId{}});
  made.log = EntryLog(LogIndex{9}, Term{4});
  made.configuration = {};
  Core core(options(), std::move(made), kStart);
  core.rejoin({Term{4}, {Term{4}, LogIndex{9}}, {}}, kStart);
  grants(core);
  EXPECT_FALSE(core.remembers());
}

// Messages that a peer with a damaged disk, or a foreign program, might send: gaps between indices, terms
// that fall.
Message drawn_message(std::mt19937_64& random) {
  const auto draw = [&](u64 below) { return random() % below; };
  Message made =
      message(static_cast<MessageKind>(1 + draw(11)), draw(2) == 0 ? kA : kB, 1 + draw(8), draw(12), draw(8));
  made.commit = LogIndex{draw(14)};
  made.stamp = draw(1'000'000'000'000);
  made.reject = draw(2) == 0;
  made.force = draw(8) == 0;
  made.wants_snapshot = draw(8) == 0;
  made.hint_index = LogIndex{draw(14)};
  made.hint_term = Term{draw(8)};
  const bool orderly = draw(2) == 0;
  for (u64 i = 0, count = draw(4); i < count; ++i) {
    Entry entry;
    entry.index = orderly ? LogIndex{made.index.value + 1 + i} : LogIndex{draw(16)};
    entry.term = orderly ? std::max(made.log_term, Term{made.term.value}) : Term{draw(9)};
    made.entries.push_back(entry);
  }
  return made;
}

TEST(Core, NothingAPeerSaysAbortsIt) {
  for (u64 seed = 1; seed <= 400; ++seed) {
    std::mt19937_64 random(seed);
    CoreOptions made = options();
    made.seed = seed;
    made.quiesce_after = 1s;
    // The record of the term may be lost too.
    Core core(made, recovered({Term{random() % 4}, NodeId{}}, {1, 1, 2, 3}), kStart);
    Instant now = kStart;
    for (int step = 0; step < 300; ++step) {
      now = now + std::chrono::milliseconds(random() % 300);
      core.step(drawn_message(random), now);
      if (random() % 8 == 0) core.tick(now);
      if (random() % 16 == 0) (void)core.propose(Buffer{}, now);
      if (random() % 16 == 0) (void)core.read(random(), now);
      if (random() % 64 == 0) core.cannot_apply(now);
      if (random() % 64 == 0 && core.needs_snapshot())
        core.snapshot_installed({core.log_end().index, core.log_end().term, core.configuration()}, now);
      for (const Ready::Fetch& fetch : core.take(now).fetches) core.fetched(fetch.peer, {}, now);
      if (random() % 4 != 0 && core.wants_persist()) {
        (void)core.take_persist();
        core.persisted();
      }
      if (core.apply_limit() > core.applied_index()) core.applied(core.apply_limit());
      ASSERT_GE(core.log_end().index, core.commit());
    }
  }
}

TEST(Core, EntriesThatDoNotFollowAreNotTaken) {
  Core core(options(), recovered({Term{3}, NodeId{}}, {1, 3}), kStart);
  Message append = message(MessageKind::append, kA, 4, 2, 3);
  append.entries = {Entry{LogIndex{3}, Term{4}, EntryKind::noop, {}},
                    Entry{LogIndex{5}, Term{4}, EntryKind::noop, {}}};
  core.step(append, kStart);
  EXPECT_EQ(core.log_end(), (LogEnd{Term{3}, LogIndex{2}}));
  append.entries = {Entry{LogIndex{3}, Term{2}, EntryKind::noop, {}}};
  core.step(append, kStart);
  EXPECT_EQ(core.log_end(), (LogEnd{Term{3}, LogIndex{2}}));
  append.entries = {Entry{LogIndex{3}, Term{4}, EntryKind::noop, {}}};
  core.step(append, kStart);
  EXPECT_EQ(core.log_end(), (LogEnd{Term{4}, LogIndex{3}}));
}

TEST(Configuration, JointConsensusNeedsBothMajorities) {
  Configuration joint = Configuration::of({kSelf, kA, kB});
  joint.outgoing = {NodeId{7}, NodeId{8}, NodeId{9}};
  const auto agree = [&](std::vector<NodeId> who) {
    return joint.quorum([&](NodeId node) { return std::find(who.begin(), who.end(), node) != who.end(); });
  };
  EXPECT_FALSE(agree({kSelf, kA, kB, NodeId{7}}));
  EXPECT_TRUE(agree({kSelf, kB, NodeId{7}, NodeId{9}}));
  EXPECT_FALSE(agree({NodeId{7}, NodeId{8}, NodeId{9}}));
  EXPECT_EQ(Configuration::of({kSelf, kA}).quorum_value([](NodeId n) { return u64{n.value}; }), 1u);
  EXPECT_FALSE(Configuration{}.quorum([](NodeId) { return true; }));
}

TEST(Stand, OfEqualLogsTheOneThatNamesMembersCounts) {
  const Stand lost{Term{2}, {Term{2}, LogIndex{9}}, {}};
  const Stand whole{Term{2}, lost.end, Configuration::of({NodeId{1}, NodeId{2}, NodeId{3}})};
  EXPECT_EQ(newest_of({{NodeId{1}, lost}, {NodeId{2}, whole}}), whole);
  EXPECT_EQ(newest_of({{NodeId{1}, whole}, {NodeId{2}, lost}}), whole);
}

TEST(Stand, ALongerLogWithoutMembersCountsOnlyIfItMayBeAVoters) {
  const Stand voter{Term{2}, {Term{2}, LogIndex{5}}, Configuration::of({NodeId{1}, NodeId{2}, NodeId{3}})};
  const Stand longer{Term{2}, {Term{2}, LogIndex{9}}, {}};
  EXPECT_EQ(newest_of({{NodeId{2}, voter}, {NodeId{4}, longer}}), voter);
  EXPECT_EQ(newest_of({{NodeId{2}, voter}, {NodeId{3}, longer}}), longer);
  EXPECT_EQ(newest_of({{NodeId{4}, longer}}), longer);
}

TEST(EntryLog, RestartsAndBacksUp) {
  EntryLog log;
  for (u64 i = 1; i <= 9; ++i) log.append(Entry{LogIndex{i}, Term{(i + 2) / 3}, EntryKind::command, {}});
  EXPECT_EQ(log.last_not_above(LogIndex{9}, Term{2}), LogIndex{6});
  log.restart_at(LogIndex{4}, Term{2});
  EXPECT_EQ(log.term_at(LogIndex{4}), Term{2});
  EXPECT_EQ(log.term_at(LogIndex{5}), Term{2});
  EXPECT_EQ(log.term_at(LogIndex{7}), Term{3});
  EXPECT_FALSE(log.term_at(LogIndex{3}).has_value());
  EXPECT_LT(log.last_not_above(LogIndex{9}, Term{1}), log.start());
  log.restart_at(LogIndex{9}, Term{3});
  EXPECT_EQ(log.last(), LogIndex{9});
  log.restart_at(LogIndex{20}, Term{5});
  EXPECT_EQ(log.last(), LogIndex{20});
  EXPECT_EQ(log.last_term(), Term{5});
}

}  // namespace
}  // namespace claudefs::raft
