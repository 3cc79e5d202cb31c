#include "site/detail/move_order.h"

#include "site/detail/record.h"

namespace claudefs::site {

void MoveOrder::add(ObjectId id, bool is_directory, const std::set<Place>& now, const std::set<Place>& wanted,
                    bool ready) {
  std::vector<Place> gone, added;
  std::ranges::set_difference(now, wanted, std::back_inserter(gone));
  std::ranges::set_difference(wanted, now, std::back_inserter(added));
  for (const Place& place : now) occupants_[place] = {id};
  if (is_directory && !now.empty()) parents_[id] = now.begin()->parent;
  for (std::size_t i = 0; i < std::max(gone.size(), added.size()); ++i) {
    Move& move = moves_.emplace_back(Move{id, is_directory, !ready, moves_.size()});
    if (i < gone.size()) occupants_[move.from.emplace(gone[i])].leaves = &move;
    if (i < added.size()) arrivals_[move.to.emplace(added[i])] = &move;
    if (is_directory) directory_moves_[id] = &move;
  }
}

// In one step, so that the name is never missing.
bool MoveOrder::replaces(const Move& arriving, const Move* leaving) const {
  return leaving != nullptr && !leaving->failed && !leaving->to && !leaving->is_directory &&
         !arriving.is_directory && !CFS_MUTANT(site_replaces_in_two_steps);
}

const MoveOrder::Move* MoveOrder::blocker_of(const Move& move) const {
  const auto or_self = [&](const Move* other) { return other != nullptr ? other : &move; };
  const auto pending = [&](ObjectId directory) -> const Move* {
    const auto found = directory_moves_.find(directory);
    return found == directory_moves_.end() || found->second->is_done() ? nullptr : found->second;
  };
  if (move.failed) return &move;
  if (!move.to) {
    if (const auto child = occupants_.lower_bound({move.id});
        child != occupants_.end() && child->first.parent == move.id)
      return or_self(child->second.leaves);
    const auto arrival = arrivals_.find(*move.from);
    return arrival != arrivals_.end() && replaces(*arrival->second, &move) ? arrival->second : nullptr;
  }
  if (!parents_.contains(move.to->parent)) return or_self(pending(move.to->parent));
  if (const auto there = occupants_.find(*move.to);
      there != occupants_.end() && !replaces(move, there->second.leaves))
    return or_self(there->second.leaves);
  if (!move.is_directory || !move.from) return nullptr;
  // When no directory above the target has still to move, this cannot make a cycle.
  std::size_t depth = 0;
  for (ObjectId above = move.to->parent; above != kRootObject; above = parents_.at(above)) {
    if (!parents_.contains(above) || ++depth > parents_.size()) return &move;
    if (const Move* other = pending(above)) return other;
  }
  return nullptr;
}

// Moves that wait for each other, as in a swap: one gets a temporary name.
std::vector<MoveOrder::Step> MoveOrder::park() const {
  std::vector<Step> steps;
  std::set<const Move*> visited, parked;
  for (const Move& start : moves_) {
    std::vector<const Move*> chain;
    const Move* at = &start;
    for (; at != nullptr && !at->is_done() && visited.insert(at).second; at = blocker_of(*at))
      chain.push_back(at);
    const auto waiter = std::find_if(std::ranges::find(chain, at), chain.end(), [&](const Move* move) {
      return move->to && blocker_of(*move)->from == move->to;
    });
    if (waiter != chain.end()) parked.insert(blocker_of(**waiter));
  }
  for (std::size_t i = 0; i < moves_.size(); ++i)
    if (const Move& move = moves_[i]; parked.contains(&move))
      steps.push_back(
          {move.id,
           move.from,
           Place{move.from->parent, parked_prefix(move.id) + id_text(directory_id(*move.from, 0))},
           {},
           i});
  return steps;
}

const MoveOrder::Move* MoveOrder::follower_of(const Move& move) const {
  const auto arrival =
      move.from && move.to && !move.is_directory ? arrivals_.find(*move.from) : arrivals_.end();
  if (arrival == arrivals_.end()) return nullptr;
  const Move& next = *arrival->second;
  return !next.is_directory && !next.is_done() && blocker_of(next) == &move ? &next : nullptr;
}

void MoveOrder::consider(std::size_t index, std::size_t max_chain, std::vector<Step>& steps) {
  const Move& move = moves_[index];
  if (move.is_done()) return;
  if (const Move* blocker = blocker_of(move)) return waiters_[blocker].push_back(index);
  Step& step = steps.emplace_back(Step{move.id, move.from, move.to, {}, index});
  if (move.to && occupants_.contains(*move.to)) step.replaces = occupants_.at(*move.to).id;
  for (const Move* next = &move; --max_chain != 0 && (next = follower_of(*next)) != nullptr;)
    steps.push_back({next->id, next->from, next->to, {}, next->index, true});
}

void MoveOrder::wake_waiters_of(const Move* move) {
  if (const auto waiting = waiters_.extract(move))
    woken_.insert(waiting.mapped().begin(), waiting.mapped().end());
}

// A long chain of renames takes many calls, so all moves are scanned only when no woken one can run.
std::vector<MoveOrder::Step> MoveOrder::next(std::size_t max_chain) {
  CFS_CHECK(max_chain != 0);
  std::vector<Step> steps;
  for (const std::size_t index : std::exchange(woken_, {})) consider(index, max_chain, steps);
  if (!steps.empty()) return steps;
  waiters_.clear();
  for (std::size_t index = 0; index < moves_.size(); ++index) consider(index, max_chain, steps);
  return steps.empty() ? park() : steps;
}

void MoveOrder::report(const Step& step, bool succeeded) {
  Move& move = moves_[step.move];
  CFS_CHECK(!move.failed && move.from == step.from);
  move.failed = !succeeded;
  if (!succeeded) return;
  wake_waiters_of(&move);
  if (step.replaces) {
    Move* const replaced = occupants_.at(*step.to).leaves;
    replaced->from.reset();
    wake_waiters_of(replaced);
  }
  if (step.from) occupants_.erase(*step.from);
  move.from = step.to;
  if (step.to) occupants_[*step.to] = {move.id, move.is_done() ? nullptr : &move};
  if (step.to && move.is_directory) parents_[move.id] = step.to->parent;
  if (!step.to) parents_.erase(move.id);
}

std::set<ObjectId> MoveOrder::unfinished() const {
  std::set<ObjectId> ids;
  for (const Move& move : moves_)
    if (!move.is_done()) ids.insert(move.id);
  return ids;
}

}  // namespace claudefs::site
