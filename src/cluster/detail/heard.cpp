#include "cluster/detail/heard.h"

#include <algorithm>

#include "base/mutant.h"

namespace claudefs::cluster::detail {

using runtime::Duration;
using runtime::Instant;

namespace {
// Whoever does not hear a node directly learns of its use of space this late at most.
constexpr Duration kFiguresFor = std::chrono::seconds(10);
constexpr std::size_t kNewsBytesMost = 256u << 10;

// What a node says of itself without what changes all the time.
Buffer lasting(Heartbeat beat) {
  NodeStats& stats = beat.stats;
  for (u64* amount : {&stats.raw_total, &stats.raw_used, &stats.journal_bytes, &stats.shard_bytes,
                      &stats.shard_bytes_max, &stats.metadata_bytes, &stats.resident_bytes})
    *amount = 0;
  beat.beat = beat.figures = 0;
  return wire::encode(beat);
}
}  // namespace

Heard::Heard(runtime::Env& env, NodeId self, std::vector<std::vector<NodeId>> first_members,
             const MembershipOptions& options)
    : env_(env), self_(self), options_(options), began_(env.now()), leaders_(std::move(first_members)) {}

void Heard::set_nodes(const std::vector<NodeId>& nodes) {
  std::vector<Member> members;
  order_.clear();
  for (const NodeId node : nodes) {
    Member* known = member(node);
    members.push_back(known != nullptr ? std::move(*known) : Member{.node = node});
    if (node != self_) order_.insert(order_.begin() + env_.random().between(0, order_.size()), node);
  }
  std::ranges::sort(members, {}, &Member::node);
  members_ = std::move(members);
  turns_ = {};
}

Heartbeat Heard::begin(Heartbeat own) {
  const i64 clock = env_.wall_now().ns / 1'000'000;
  own_beat_ = std::max(own_beat_ + 1, static_cast<u64>(std::max<i64>(clock, 0)));
  own.from = self_;
  Buffer now_lasting = lasting(own);
  if (now_lasting != own_lasting_ || env_.now() - own_figures_at_ >= kFiguresFor) {
    own_lasting_ = std::move(now_lasting);
    own_figures_ = own_beat_;
    own_figures_at_ = env_.now();
  }
  own.beat = own_beat_;
  own.figures = own_figures_;
  if (Member* me = member(self_)) take(*me, own, wire::encode(own));
  return own;
}

void Heard::go_on_after(u64 beat) {
  if (beat <= own_beat_ || CFS_MUTANT(cluster_beats_begin_anew)) return;
  own_beat_ = beat;
  own_lasting_ = {};  // the figures that the others have are of another process
}

// An older release speaks to every node itself. Its beat is 0, and nobody passes it on.
void Heard::hear(const Heartbeat& beat, const Buffer& as_sent) {
  Member* sender = member(beat.from);
  if (sender == nullptr) return;
  if (beat.beat != 0) {
    note(*sender, beat.beat, true);
    return learn(*sender, beat, as_sent);
  }
  Heartbeat counted = beat;
  counted.beat = sender->beat;
  sender->at = env_.now();
  take(*sender, std::move(counted), {});
  sender->passes_on = false;
}

// What others say first of a node only tells where its beats stand. It may have died a moment ago.
void Heard::note(Member& member, u64 beat, bool from_itself) {
  if (beat <= member.beat && !CFS_MUTANT(cluster_old_sign_counts)) return;
  if (from_itself || member.beat != 0) member.at = env_.now();
  member.beat = std::max(member.beat, beat);
}

void Heard::learn(Member& member, const Heartbeat& beat, const Buffer& as_sent) {
  if (beat.beat <= member.said.beat) return;
  take(member, beat, Buffer::copy_of(as_sent));
  member.passes_on = true;
}

void Heard::hear(const Heartbeat& beat, const SignsOfLife& signs) {
  if (CFS_MUTANT(cluster_signs_ignored)) return;
  auto member = members_.begin();
  for (const SignsOfLife::Sign& sign : signs.signs) {
    while (member != members_.end() && member->node < sign.node) ++member;
    if (member == members_.end()) return;
    // Before anybody counts on a node, its figures must be here.
    if (member->node != sign.node || sign.node == self_ || member->said.beat == 0) continue;
    note(*member, beat.beat - static_cast<u64>(sign.behind), false);
  }
}

void Heard::hear(const std::vector<Buffer>& news) {
  for (const Buffer& each : news) {
    const Result<Heartbeat> beat = wire::decode<Heartbeat>(each);
    Member* of = beat && beat->from != self_ && beat->beat != 0 ? member(beat->from) : nullptr;
    if (of == nullptr) continue;
    if (of->beat != 0) note(*of, beat->beat, false);
    learn(*of, *beat, each);
  }
}

SignsOfLife Heard::signs_for(const Heartbeat& own) const {
  SignsOfLife out;
  for (const Member& member : members_)
    if (member.node != self_ && has_news(member))
      out.signs.push_back(
          {member.node, static_cast<i64>(own.beat - member.beat), member.beat - member.said.figures});
  return out;
}

std::vector<Buffer> Heard::news_for(const Heartbeat& beat, const SignsOfLife& signs) const {
  std::vector<Buffer> out;
  std::size_t bytes = 0;
  auto sign = signs.signs.begin();
  for (const Member& member : members_) {
    while (sign != signs.signs.end() && sign->node < member.node) ++sign;
    const bool is_known = sign != signs.signs.end() && sign->node == member.node;
    const u64 figures = is_known ? beat.beat - static_cast<u64>(sign->behind) - sign->figures : 0;
    if (member.node == beat.from || figures >= member.said.figures || !has_news(member)) continue;
    bytes += member.as_sent.size();
    if (bytes > kNewsBytesMost) break;  // the rest comes with the next answers
    out.push_back(member.as_sent);
  }
  return out;
}

void Heard::take(Member& member, Heartbeat beat, Buffer as_sent) {
  leaders_.take(member.said, beat, [this](NodeId node) { return state_of(node) == NodeState::up; });
  member.said = std::move(beat);
  member.as_sent = std::move(as_sent);
}

bool Heard::has_news(const Member& member) const {
  return member.passes_on && member.said.beat != 0 && state_of(member) == NodeState::up;
}

NodeState Heard::state_of(const Member& member) const {
  if (member.node == self_) return NodeState::up;
  if (env_.now() - member.at.value_or(began_) > options_.down_after) return NodeState::down;
  return member.at ? NodeState::up : NodeState::unknown;
}
NodeState Heard::state_of(NodeId node) const {
  if (node == self_) return NodeState::up;  // perhaps it is not on the list yet
  const Member* member = find(node);
  return member == nullptr ? NodeState::down : state_of(*member);
}

const Heard::Member* Heard::find(NodeId node) const {
  const auto at = std::ranges::lower_bound(members_, node, {}, &Member::node);
  return at == members_.end() || at->node != node ? nullptr : &*at;
}
Heard::Member* Heard::member(NodeId node) { return const_cast<Member*>(find(node)); }

std::vector<NodeId> Heard::next(Listeners group) {
  const bool all = group == Listeners::of_older_release;
  std::size_t& turn = turns_[static_cast<std::size_t>(group)];
  std::vector<NodeId> out;
  for (std::size_t seen = 0; seen < order_.size() && (all || out.size() < options_.spoken_to); ++seen) {
    const Member& member = *find(order_[turn]);
    turn = (turn + 1) % order_.size();
    if (listeners(member) == group) out.push_back(member.node);
  }
  return out;
}

Heard::Listeners Heard::listeners(const Member& member) const {
  if (!member.passes_on && !CFS_MUTANT(cluster_older_release_waits)) return Listeners::of_older_release;
  return state_of(member) == NodeState::up ? Listeners::up : Listeners::absent;
}

}  // namespace claudefs::cluster::detail
