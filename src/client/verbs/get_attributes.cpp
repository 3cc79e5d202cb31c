#include "base/mutant.h"
#include "base/probe.h"
#include "client/detail/state.h"

namespace claudefs::client {

// Number of rounds after which it answers with what it has: a program that asks all the time must not hold up
// the writers.
constexpr int kRounds = 16;
constexpr runtime::Duration kBusyDirectoryFor = std::chrono::seconds(1);

namespace {

Task<void> ask_fragment(State* state, InodeId fragment, Result<meta::InodeReply>* out) {
  if (const Inode* known = state->leases.attributes(fragment)) {
    *out = meta::InodeReply{*known};
    co_return;
  }
  const u64 started = state->leases.now();
  *out = co_await state->session.ask(fragment.shard(), meta::GetAttributes(fragment)).result();
  if (!*out) co_return;
  state->leases.learn_attributes(started, (*out)->inode);
  state->shared.note_attributes((*out)->inode);
}

// Asks for all fragments of a split directory at once. Returns nothing if some have changed meanwhile or are
// gone: then ask again. After kRounds rounds, merges the answers as they are.
Task<Result<std::optional<Inode>>> ask_fragments(State& state, InodeId directory, int round) {
  if (round > 2) co_await state.env.executor().sleep(round * std::chrono::milliseconds(2));
  meta::ReadFragments::Reply all = co_await state.names.ask_fragments(directory);
  std::vector<Result<meta::InodeReply>> replies(all.fragments.size());
  std::vector<Task<void>> questions;
  for (std::size_t i = 0; i < replies.size(); ++i)
    questions.push_back(ask_fragment(&state, all.fragments[i].inode, &replies[i]));
  co_await runtime::join_all(state.env.executor(), std::move(questions));
  if (round < kRounds) {
    if (all.fragments.empty()) co_return std::optional<Inode>();
    if (std::optional<Inode> merged = state.leases.merged(directory)) co_return merged;
    CFS_PROBE(client_split_directory_asked_again, "a split directory changes while it is asked for");
    // Linux asks before each create. In a directory that many clients fill, all rounds would fail each time.
    const runtime::Instant* busy_until = state.directories.busy_until.find(directory);
    if (busy_until == nullptr || state.env.now() >= *busy_until) co_return std::optional<Inode>();
  }
  state.directories.busy_until.put(directory, state.env.now() + kBusyDirectoryFor, 1);
  for (const Result<meta::InodeReply>& reply : replies) {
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
  Result<meta::InodeReply> reply;
  co_await ask_fragment(state, unknown.front(), &reply);
  co_return true;
}

Task<Result<Inode>> exact_or_estimated(State& state, InodeId inode, bool may_estimate) {
  const KernelTrust::Question question(state.kernel, inode);
  for (int round = 1;; ++round) {
    if (const std::optional<Inode> estimate = may_estimate ? state.shared.estimate(inode) : std::nullopt) {
      ++state.leases.counts().answered_here;
      co_return state.files.present(*estimate);
    }
    if (state.shared.owes_time(inode)) co_await state.shared.time_committed(inode);
    co_await state.leases.settled(inode);
    if (const Inode* known = state.leases.attributes(inode)) {
      state.scans.on_cached(ScanKind::stat, inode);
      ++state.leases.counts().answered_here;
      co_return state.files.present(*known);
    }
    if (const std::optional<Inode> known = state.leases.merged(inode)) {
      state.shared.note_attributes(*known);
      ++state.leases.counts().answered_here;
      co_return state.files.present(*known);
    }
    if (may_estimate && co_await state.shared.join(inode)) continue;
    if (round == 1 && state.names.fragments().is_split(inode) && co_await ask_changed_fragment(&state, inode))
      continue;
    if (round == 1 && co_await state.prefetch.on_attribute_miss(inode)) continue;
    meta::GetAttributes get;
    get.inode = inode;
    const u64 started = state.leases.now();
    const Result<meta::InodeReply> reply = co_await state.session.ask(inode.shard(), std::move(get)).result();
    if (reply && state.kernel.asked_since(inode, started) && round < kRounds) continue;
    if (reply) state.shared.note_attributes(reply->inode);
    if (reply && is_split(reply->inode)) {
      state.leases.learn_attributes(started, reply->inode);
      if (may_estimate && co_await state.shared.join(inode)) continue;
      const std::optional<Inode> merged = co_await ask_fragments(state, inode, round);
      if (!merged) continue;
      state.shared.note_attributes(*merged);
      co_return state.files.present(*merged);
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
  const bool may_estimate =
      meta::may_be_directory(inode) && state_->shared.is_enabled() && !is_in_snapshot(inode);
  return exact_or_estimated(*state_, inode, may_estimate);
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
