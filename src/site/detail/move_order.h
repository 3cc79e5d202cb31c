// Orders the name changes of a batch so that each is valid when it runs. Pure.
#pragma once

#include <deque>

#include "site/object.h"

namespace claudefs::site {

class MoveOrder {
 public:
  struct Step {
    ObjectId id;
    std::optional<Place> from, to;
    std::optional<ObjectId> replaces;
    std::size_t move = 0;
    bool follows = false;  // a file that takes the name that the previous step leaves
  };

  // For each object that matters, also those that stay. One that is not `ready` holds up what depends on it.
  void add(ObjectId id, bool is_directory, const std::set<Place>& now, const std::set<Place>& wanted,
           bool ready);
  // Chains of up to `max_chain` steps, which can run together. Before the next call, report the first step
  // of each chain, and those others that were tried.
  std::vector<Step> next(std::size_t max_chain);
  void report(const Step& step, bool succeeded);
  std::set<ObjectId> unfinished() const;

 private:
  struct Move {
    ObjectId id;
    bool is_directory = false, failed = false;
    std::size_t index = 0;
    std::optional<Place> from, to;
    bool is_done() const { return from == to; }
  };
  struct Occupant {
    ObjectId id;
    Move* leaves = nullptr;
  };
  // nullptr: nothing; the move itself: something that will not change.
  const Move* blocker_of(const Move& move) const;
  bool replaces(const Move& arriving, const Move* leaving) const;
  std::vector<Step> park() const;
  const Move* follower_of(const Move& move) const;
  void consider(std::size_t index, std::size_t max_chain, std::vector<Step>& steps);
  void wake_waiters_of(const Move* move);

  std::deque<Move> moves_;
  std::map<Place, Occupant> occupants_;
  std::map<Place, const Move*> arrivals_;
  std::map<ObjectId, ObjectId> parents_{{kRootObject, kRootObject}};  // of existing directories
  std::map<ObjectId, const Move*> directory_moves_;
  std::map<const Move*, std::vector<std::size_t>> waiters_;
  std::set<std::size_t> woken_;
};

}  // namespace claudefs::site
