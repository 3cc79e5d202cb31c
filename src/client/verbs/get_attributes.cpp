#include "base/mutant.h"
#include "base/probe.h"
#include "client/detail/state.h"
#include "meta/fragment_attributes.h"

namespace claudefs::client {

// Number of rounds after which it answers with what it has: a program that asks all the time must not hold up
// the writers.
constexpr int kRounds = 16;
constexpr runtime::Duration kBusyDirectoryFor = std::chrono::seconds(1);

namespace {

using FragmentReply = Result<meta::FragmentAttributesReply>;

Task<void> ask_fragment(State* state, InodeId fragment, FragmentReply* out) {
  if (const Inode* known = state->leases.attributes(fragment)) {
    *out = meta::FragmentAttributesReply{{*known}};
    co_return;
  }
  const u64 started = state->leases.now();
  meta::of_fragment::GetAttributes get;
  get.inode = fragment;
  *out = co_await state->session.ask(fragment.shard(), std::move(get)).result();
  if (!*out) co_return;
  state->session.server_clock().saw((*out)->inode.changed);
  state->leases.learn_attributes(started, (*out)->inode);
}

void note_shown(State& state, InodeId directory, meta::Time changed) {
  const meta::Time* const last = state.directories.last_shown.peek(directory);
  state.directories.last_shown.put(directory, last == nullptr ? changed : std::max(*last, changed), 1);
}

Inode show_split(State& state, const Inode& directory) {
  note_shown(state, directory.id, directory.changed);
  return state.files.present(directory);
}

// A time that is not later than the last one would hide a change, and one that was set is not an entry's.
std::optional<Inode> estimate_from(State& state, InodeId directory, const FragmentReply& reply) {
  if (!reply || !reply->is_changing || reply->inode.modified != reply->inode.changed) return std::nullopt;
  const meta::Time* const last = state.directories.last_shown.peek(directory);
  if (last == nullptr || reply->inode.changed <= *last) return std::nullopt;
  Inode out = reply->inode;
  out.id = directory;
  out.parent = {};
  out.flags = (out.flags & ~u32{meta::kIsFragment}) | meta::kIsSplit;
  out.size *= state.names.fragments().of(directory).size() + 1;
  out.nlink = 1;
  return show_split(state, out);
}

// Linux asks twice before each create, which must not cost a request to every fragment. While a change is
// under way, the exact times would be outdated at once, so any fragment that has one can stand for the
// directory. Asks up to half of the fragments without a lease, in rounds that double.
Task<std::optional<Inode>> estimate_busy_directory(State* state, InodeId directory) {
  std::vector<InodeId> unknown;
  for (const meta::Fragment& fragment : state->names.fragments().of(directory))
    if (state->leases.attributes(fragment.inode) == nullptr) unknown.push_back(fragment.inode);
  std::size_t left = unknown.size() / 2;
  std::size_t next = left == 0 ? 0 : state->env.random().between(0, unknown.size() - 1);
  for (std::size_t count = 1; left != 0; left -= count, count = std::min(2 * count, left)) {
    std::vector<FragmentReply> replies(count);
    std::vector<Task<void>> questions;
    questions.reserve(count);
    for (FragmentReply& reply : replies)
      questions.push_back(ask_fragment(state, unknown[next++ % unknown.size()], &reply));
    co_await runtime::join_all(state->env.executor(), std::move(questions));
    for (const FragmentReply& reply : replies)
      if (std::optional<Inode> estimate = estimate_from(*state, directory, reply)) co_return estimate;
  }
  co_return std::nullopt;
}

// Asks for all fragments of a split directory at once. Returns nothing if some have changed meanwhile or are
// gone: then ask again. After kRounds rounds, merges the answers as they are.
Task<Result<std::optional<Inode>>> ask_fragments(State& state, InodeId directory, int round) {
  if (round > 2) co_await state.env.executor().sleep(round * std::chrono::milliseconds(2));
  meta::ReadFragments::Reply all = co_await state.names.ask_fragments(directory);
  std::vector<FragmentReply> replies(all.fragments.size());
  std::vector<Task<void>> questions;
  for (std::size_t i = 0; i < replies.size(); ++i)
    questions.push_back(ask_fragment(&state, all.fragments[i].inode, &replies[i]));
  co_await runtime::join_all(state.env.executor(), std::move(questions));
  // No process of this mount has shown a later time, so the next round may estimate.
  note_shown(state, directory, all.inode.changed);
  for (const FragmentReply& reply : replies)
    if (reply) note_shown(state, directory, reply->inode.changed);
  if (round < kRounds) {
    if (all.fragments.empty()) co_return std::optional<Inode>();
    if (std::optional<Inode> merged = state.leases.merged(directory)) co_return merged;
    CFS_PROBE(client_split_directory_asked_again, "a split directory changes while it is asked for");
    // Linux asks before each create. In a directory that many clients fill, all rounds would fail each time.
    const runtime::Instant* busy_until = state.directories.busy_until.find(directory);
    if (busy_until == nullptr || state.env.now() >= *busy_until) co_return std::optional<Inode>();
  }
  state.directories.busy_until.put(directory, state.env.now() + kBusyDirectoryFor, 1);
  for (const FragmentReply& reply : replies) {
    if (!reply && reply.error().code == Errc::stale && round < 2 * kRounds) co_return std::optional<Inode>();
    if (!reply) co_return fail(reply.error());
    merge_fragment(all.inode, reply->inode);
  }
  co_return std::optional<Inode>(std::move(all.inode));
}

// Linux asks for a directory's attributes after each change in it. Then leases cover all but one fragment.
Task<bool> ask_changed_fragment(State* state, InodeId directory) {
  std::vector<InodeId> unknown = state->leases.parts_of(directory);
  std::erase_if(unknown,
                [&](InodeId part) { return part == directory || state->leases.attributes(part) != nullptr; });
  if (unknown.size() != 1) co_return false;
  FragmentReply reply;
  co_await ask_fragment(state, unknown.front(), &reply);
  co_return true;
}

Task<Result<Inode>> exact_or_estimated(State& state, InodeId inode, bool may_estimate) {
  const PendingQueries::Query query(state.queries, inode);
  for (int round = 1;; ++round) {
    co_await state.leases.settled(inode);
    if (const Inode* known = state.leases.attributes(inode)) {
      state.scans.on_cached(ScanKind::stat, inode);
      ++state.leases.counts().answered_here;
      co_return state.files.present(*known);
    }
    if (const std::optional<Inode> known = state.leases.merged(inode)) {
      ++state.leases.counts().answered_here;
      co_return show_split(state, *known);
    }
    if (may_estimate && state.names.fragments().is_split(inode))
      if (std::optional<Inode> estimate = co_await estimate_busy_directory(&state, inode))
        co_return *estimate;
    if (round == 1 && state.names.fragments().is_split(inode) && co_await ask_changed_fragment(&state, inode))
      continue;
    if (round == 1 && co_await state.prefetch.on_attribute_miss(inode)) continue;
    // The caller may be using a write lease, whose recall it would wait for.
    if (round == 1 && state.slices.is_due(inode) && state.leases.granted(inode) != LeaseMode::write)
      co_await state.slices.acquire(inode);
    const u64 started = state.leases.now();
    const Result<meta::InodeReply> reply = co_await state.reader.fetch_attributes(inode).result();
    if (reply && state.queries.asked_since(inode, started) && round < kRounds) continue;
    if (reply && is_split(reply->inode)) {
      state.leases.learn_attributes(started, reply->inode);
      const std::optional<Inode> merged = co_await ask_fragments(state, inode, round);
      if (!merged) continue;
      co_return show_split(state, *merged);
    }
    if (reply) co_return state.files.learn(started, reply->inode);
    const auto removed = state.directories.removed.find(inode);
    if (reply.error().code != Errc::stale || removed == state.directories.removed.end())
      co_return fail(reply.error());
    co_return removed->second;
  }
}

}  // namespace

Task<Result<Inode>> FileSystem::get_attributes(InodeId inode) {
  return exact_or_estimated(*state_, inode, state_->directories.may_estimate && !is_in_snapshot(inode));
}

Task<Result<Inode>> FileSystem::get_exact_attributes(InodeId inode) {
  return exact_or_estimated(*state_, inode, false);
}

Task<Result<bool>> FileSystem::may_have_set_id(InodeId inode) {
  State& state = *state_;
  const FilePtr file = state.files.find(inode);
  if (file == nullptr) co_return true;
  if (CFS_MUTANT(client_believes_old_set_id)) co_return (file->attributes.mode & 06000) != 0;
  if (state.leases.knows_no_set_id(inode)) co_return false;
  if (co_await state.range_leases.acquire(file)) co_return (file->attributes.mode & 06000) != 0;
  // The caller is about to write and needs the write lease anyway. Under it the bits are known.
  LeaseCache::Use use = co_await state.write_leases.get(file->id());
  if (state.leases.knows_no_set_id(inode)) co_return false;
  // The question below may wait for a recall, and a recall waits for the Use.
  use.release();
  // Other clients write to the file too, so no lease covers the bits.
  const Inode now = co_await get_attributes(inode);
  co_return (now.mode & 06000) != 0;
}

}  // namespace claudefs::client
