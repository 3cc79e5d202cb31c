// Merges the objects of one reply into the volume, with whatever else of both sites they depend on.
#pragma once

#include "site/detail/apply.h"
#include "site/detail/transfers.h"
#include "site/merge.h"

namespace claudefs::site {

class Batch {
 public:
  using Fetch = std::function<Task<Pull::Reply>(Pull)>;
  // `source` as in Record.
  Batch(Replica& replica, Transfers& transfers, Fetch fetch, u64 source)
      : replica_(replica), transfers_(transfers), fetch_(std::move(fetch)), source_(source) {}

  void add(Pull::Reply reply);
  // `urgent`: a file is replaced again and again, so this waits longer for the successor that it has.
  Task<void> run(bool urgent);
  std::string path_of(ObjectId id) const;

  std::map<ObjectId, Offer> offers;
  Failures deferred;        // these must come again
  std::set<ObjectId> busy;  // those of them that the other site keeps writing
  std::set<ObjectId> applied;

 private:
  enum class Next : u8 { done, again, fetch, wait };
  struct Explored {
    std::set<ObjectId> ids, directories;
    std::set<Place> places;
  };
  Task<Next> step();
  void merge_view(const View& view);
  std::set<Place> places_met_by(ObjectId id) const;
  Task<bool> explore(View* view, Explored* explored);
  bool plan_fetch();
  bool defer_dependents();
  std::map<Place, ObjectId> vacated() const;
  bool needs_content(ObjectId id) const;
  Result<Draft> draft_of(ObjectId id, const View& view);
  bool is_kept_version(ObjectId id) const;
  Task<Next> apply(View* view, std::map<ObjectId, Draft> drafts);
  Task<void> return_newer(const View* view);

  Replica& replica_;
  Transfers& transfers_;
  Fetch fetch_;
  const u64 source_;
  bool urgent_ = false, waited_ = false;
  int fruitless_ = 0;
  Tree local_, remote_;
  Merged merged_;
  std::vector<ObjectId> changed_;
  Pull request_;
  std::set<ObjectId> confirmed_, started_;
  std::set<Place> asked_places_, unstable_places_;
};

}  // namespace claudefs::site
