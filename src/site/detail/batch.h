// Merges the objects of one reply into the volume, with whatever else of both sites they depend on.
#pragma once

#include "site/detail/apply.h"
#include "site/detail/transfers.h"
#include "site/merge.h"

namespace claudefs::site {

class Batch {
 public:
  using Fetch = std::function<Task<Result<Pull::Reply>>(Pull)>;
  using NextPage =
      std::function<Task<Result<std::optional<Pull::Reply>>>()>;  // of the queues; nothing at their end
  // `source` as in Record.
  Batch(Replica& replica, Transfers& transfers, Fetch fetch, NextPage next_page, u64 source)
      : replica_(replica),
        transfers_(transfers),
        fetch_(std::move(fetch)),
        next_page_(std::move(next_page)),
        source_(source) {}

  void add(Pull::Reply reply);
  // `urgent`: a file is replaced again and again, so an empty successor does not wait to be written.
  Task<Result<void>> run(bool urgent);
  std::string path_of(ObjectId id) const;

  std::map<ObjectId, Offer> offers;
  Failures deferred;        // these must come again
  std::set<ObjectId> busy;  // those of them that the other site keeps writing
  std::set<ObjectId> applied;
  std::map<ObjectId, WaitingChange> too_large;  // at the other site

 private:
  enum class Next : u8 { done, again, fetch, wait };
  struct Explored {
    std::set<ObjectId> ids, directories;
    std::set<Place> places;
  };
  Task<Result<Next>> step();
  Task<Result<bool>> extend();
  std::set<ObjectId> find_superseded();
  void choose_version(ObjectId id, const View& view, bool is_superseded);
  void merge_view(const View& view);
  std::set<Place> places_met_by(ObjectId id) const;
  Task<Result<bool>> explore(View* view, Explored* explored);
  bool plan_fetch();
  bool defer_dependents();
  void defer_arrivals();
  std::map<Place, ObjectId> vacated() const;
  bool needs_content(ObjectId id) const;
  Result<void> check_allowed(ObjectId id, const View& view) const;
  bool harms_open_file(ObjectId id) const;
  Task<Result<bool>> protect_open_files(const View* view, std::set<ObjectId>* checked);
  Payer payer_of(ObjectId id, const View& view) const;
  const View::Node* predecessor_of(ObjectId id, const View& view) const;
  u64 growth_of(ObjectId id, const View& view) const;
  Task<Result<bool>> make_room(const View* view, Failures* failures);
  Result<Draft> draft_of(ObjectId id, const View& view);
  bool is_kept_version(ObjectId id) const;
  Task<Result<Next>> apply(View* view, std::map<ObjectId, Draft> drafts);
  Task<Result<void>> return_newer(const View* view);

  Replica& replica_;
  Transfers& transfers_;
  Fetch fetch_;
  NextPage next_page_;
  const u64 source_;
  bool urgent_ = false, waited_ = false, is_extended_ = false;
  bool finds_new_parties_ = false;  // the planned fetch asks for an object for the first time
  int fruitless_ = 0, fetches_ = 0;
  Tree local_, remote_;
  Merged merged_;
  std::vector<ObjectId> changed_;
  Pull request_;
  std::map<Place, ObjectId> deleted_at_;  // local files that the merge deletes
  std::set<ObjectId> confirmed_, started_;
  std::set<ObjectId> dependents_;    // deferred only because another object is
  std::set<ObjectId> needing_room_;  // their predecessors are deleted before they arrive
  std::set<Place> asked_places_, unstable_places_;
  std::set<Place> superseded_places_;  // last names of files that were deleted during their transfer
};

}  // namespace claudefs::site
