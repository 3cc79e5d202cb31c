#include "site/detail/batch.h"

#include "base/log.h"
#include "meta/retention.h"

namespace claudefs::site {
namespace {

constexpr int kMaxFruitlessRounds = 8;
// In a chain of renames, each fetch reveals only the next link.
constexpr int kSuccessorFetches = 2, kFetchesBeforeExtension = 3, kMaxFetches = 32;
constexpr std::size_t kMaxExtendedBatch = 128 * kMaxBatch, kExtensionFactor = 4;
constexpr u32 kChildrenAtOnce = 128;
constexpr u64 kMaxStampAhead = u64{120'000} << 16;

Error still_changing() { return {Errc::conflict, "it is still being changed"}; }
Error waits_for_another() { return {Errc::conflict, "it waits for another change"}; }
Error too_large_here(const View& view, ObjectId id) {
  return {Errc::too_big, "at the receiving site, " + view.too_large.at(id).reason};
}

}  // namespace

void Batch::add(Pull::Reply reply) {
  bool is_news = false;
  for (auto& [id, offer] : reply.offers) {
    is_news |=
        !offers.contains(id) && local_.contains(id) && places_of(offer.object) != places_of(local_.at(id));
    if (const Result<void> valid = check_object(id, offer.object); !valid) deferred[id] = valid.error();
    for (const auto& [key, field] : offer.object)
      if (field.stamp.time.value > replica_.now().value + kMaxStampAhead)
        deferred[id] = {Errc::out_of_range,
                        "its change is dated in the future; check the clocks of all sites"};
    offers[id] = std::move(offer);
  }
  if (!is_news) ++fruitless_;
  for (const ObjectId id : reply.unstable) deferred.try_emplace(id, still_changing());
  if (reply.too_large) too_large.merge(*reply.too_large);
  unstable_places_.insert(reply.unstable_places.begin(), reply.unstable_places.end());
}

std::string Batch::path_of(ObjectId id) const {
  const std::map<std::string, Place> names = names_of(offers.at(id).object);
  return names.empty() ? "/" : printable(site::path_of(merged_.tree, names.begin()->second));
}

// Files that were replaced during their transfer by another that takes about as long. They arrive first, or a
// name that is replaced faster than the link carries its files would never get a newer one.
std::set<ObjectId> Batch::find_superseded() {
  std::map<Place, ObjectId> gone;
  for (const auto& [id, offer] : offers) {
    const Transfers::Transfer* transfer = exists(offer.object) ? nullptr : transfers_.find(id);
    if (transfer == nullptr || transfer->refusal || exists(object_of(local_, id))) continue;
    for (const auto& [key, place] : names_of(offer.object)) gone[place] = id;
  }
  std::set<ObjectId> superseded;
  if (gone.empty()) return superseded;
  const auto arrived = [](const Object& names, const Object& content) {
    return std::max(latest_name_stamp(names), field_of(content, kContent).stamp);
  };
  for (const auto& [id, own] : local_)
    for (const Place& place : places_of(own))
      if (const auto at = gone.find(place);
          at != gone.end() && arrived(own, own) > arrived(offers.at(at->second).object,
                                                          transfers_.find(at->second)->offer.object))
        gone.erase(at);  // a later version is here already
  for (const auto& [place, id] : gone) superseded_places_.insert(place);
  for (const auto& [successor, offer] : offers)
    for (const Place& place : places_of(offer.object)) {
      if (!gone.contains(place) || exists(object_of(local_, successor))) continue;
      const Transfers::Transfer& transfer = *transfers_.find(gone.at(place));
      const u64 size = content_of(offer.object).size;
      if (size <= meta::kInlineMax || (transfer.size - std::min(transfer.size, transfer.done)) / 2 > size)
        continue;
      superseded.insert(gone.at(place));
      deferred.try_emplace(successor, Error{Errc::busy, "an earlier version is being transferred"});
    }
  return superseded;
}

// The version that is under way comes first, or a file that keeps changing would never arrive.
void Batch::choose_version(ObjectId id, const View& view, bool is_superseded) {
  const Transfers::Transfer* transfer = transfers_.find(id);
  if (transfer == nullptr) return;
  Object& theirs = remote_.at(id);
  const Object& older = transfer->offer.object;
  const auto is_undecided = [&](const auto& name) {
    return superseded_places_.contains(name.second) && !asked_places_.contains(name.second);
  };
  if (!exists(theirs) && !is_superseded && std::ranges::any_of(names_of(theirs), is_undecided)) return;
  const View::Node* const node = view.find_linked(id);
  const meta::Inode base = node != nullptr ? node->state.inode : meta::Inode{};
  const bool is_outrun =
      transfer->outcome && !*transfer->outcome && transfer->outcome->error().code == Errc::conflict;
  const bool may_fit_now = transfer->refusal && content_of(theirs).size < transfer->size;
  if (is_outrun) busy.insert(id);
  if (is_outrun || may_fit_now || (!exists(theirs) && !is_superseded) ||
      older.at(kContent).stamp <= field_of(object_of(local_, id), kContent).stamp ||
      base.id != transfer->base.inode || base.data_version != transfer->base.data_version) {
    transfers_.remove(id, false);
  } else if (older.at(kContent).value != theirs.at(kContent).value) {
    for (const char* key : {kContent, kMtime}) theirs[key] = field_of(older, key);
  }
}

void Batch::merge_view(const View& view) {
  local_.clear();
  remote_.clear();
  std::set<ObjectId> under_quota;
  const View::Node* const root = view.find_linked(kRootObject);
  for (const auto& [id, node] : view.nodes) {
    local_[id] = node.record.object;
    const meta::Inode& inode = node.state.inode;
    if (root != nullptr && inode.type == FileType::directory &&
        inode.quota_directory != root->state.inode.quota_directory)
      under_quota.insert(id);
  }
  for (const ObjectId id : view.unstable)
    deferred.try_emplace(id, view.too_large.contains(id) ? too_large_here(view, id) : still_changing());
  const std::set<ObjectId> superseded = find_superseded();
  for (const auto& [id, offer] : offers) {
    const Object& own = object_of(local_, id);
    if (exists(own) && exists(offer.object) && content_of(own).type != content_of(offer.object).type)
      deferred[id] = {Errc::corrupt, "it has another type at the other site"};
    if (deferred.contains(id)) continue;
    remote_[id] = offer.object;
    choose_version(id, view, superseded.contains(id));
  }
  merged_ = merge(local_, remote_, replica_.author, under_quota);
  changed_.clear();
  for (const auto& [id, object] : merged_.tree) {
    const auto node = view.nodes.find(id);
    if (node == view.nodes.end() ? exists(object) && !view.unstable.contains(id)
                                 : !has_same_stamps(object, local_.at(id)) ||
                                       (remote_.contains(id) && !node->second.record.intended.empty()))
      changed_.push_back(id);
  }
  deleted_at_.clear();
  for (const ObjectId id : changed_)
    if (const Object& own = object_of(local_, id); !is_directory(own) && !exists(merged_.tree.at(id)))
      for (const Place& place : places_of(own)) deleted_at_[place] = id;
}

// Its merged names, the databases whose journal it is, and the journals of the content that it replaces.
std::set<Place> Batch::places_met_by(ObjectId id) const {
  const Object &own = object_of(local_, id), &merged = merged_.tree.at(id);
  std::set<Place> places = places_of(merged);
  for (const Place& place : places_of(merged))
    if (std::optional<Place> database = database_of(place)) places.insert(std::move(*database));
  if (content_of(own).type != FileType::regular || own.at(kContent).value == merged.at(kContent).value)
    return places;
  for (const Place& place : places_of(own))
    for (const std::string_view suffix : kJournalSuffixes)
      if (place.name.size() + suffix.size() <= meta::kNameMax)
        places.insert({place.parent, place.name + std::string(suffix)});
  return places;
}

// Reads what the merged objects meet here: parents, occupants of their names, children of deleted
// directories.
Task<Result<bool>> Batch::explore(View* view, Explored* explored) {
  const std::size_t before = view->nodes.size() + view->unstable.size();
  std::set<ObjectId> ids;
  std::set<Place> places;
  std::set<meta::LocalId> children;
  for (const ObjectId id : changed_) {
    if (explored->ids.insert(id).second) ids.insert(id);
    const View::Node* const node = view->find_linked(id);
    for (const Place& place : places_met_by(id))
      if ((node == nullptr || !node->names.contains(place)) && explored->places.insert(place).second)
        places.insert(place);
    if (node == nullptr || !is_directory(node->record.object) || exists(merged_.tree.at(id))) continue;
    if (view->nodes.size() + children.size() > 4 * kMaxBatch || !explored->directories.insert(id).second)
      continue;
    const Result<Replica::Listing> listing =
        co_await replica_.list(node->state.inode.id, 0, kChildrenAtOnce).result();
    if (listing)
      for (const meta::Dentry& entry : listing->entries) children.insert({entry.inode});
  }
  co_await view->add_objects(std::move(ids));
  co_await view->add_occupants(std::move(places));
  co_await view->add_inodes(std::move(children));
  co_return view->nodes.size() + view->unstable.size() != before;
}

// Names that files leave, and that nothing in this batch takes.
std::map<Place, ObjectId> Batch::vacated() const {
  std::map<Place, ObjectId> places;
  for (const ObjectId id : changed_)
    if (const Object& own = object_of(local_, id); !is_directory(own))
      for (const Place& place : places_of(own))
        if (exists(object_of(merged_.tree, place.parent))) places[place] = id;
  if (places.empty()) return places;
  for (const auto& [id, object] : merged_.tree)
    for (const Place& place : places_of(object)) places.erase(place);
  return places;
}

// The parties of all disputes are fetched together, so that the other site's agent changes none in between.
bool Batch::plan_fetch() {
  std::set<ObjectId> ids;
  for (const std::set<ObjectId>& parties : merged_.disputes) ids.insert(parties.begin(), parties.end());
  for (const ObjectId id : changed_)
    for (const Place& place : places_of(merged_.tree.at(id)))
      if (!merged_.tree.contains(place.parent)) ids.insert(place.parent);
  std::set<Place> places = superseded_places_;
  for (const auto& [place, id] : vacated())
    if (deleted_at_.contains(place) || fetches_ < kSuccessorFetches) places.insert(place);
  if (fruitless_ > kMaxFruitlessRounds || fetches_ >= kMaxFetches ||
      (std::ranges::includes(confirmed_, ids) && std::ranges::includes(asked_places_, places)))
    return false;
  // What an object turns out to have left may have a successor.
  for (const ObjectId id : ids) places.merge(places_of(object_of(remote_, id)));
  request_ = {.ids = {ids.begin(), ids.end()}, .places = {places.begin(), places.end()}};
  finds_new_parties_ = !merged_.disputes.empty() && !std::ranges::includes(confirmed_, ids);
  confirmed_.merge(ids);
  asked_places_.merge(places);
  return true;
}

// No conflict is decided, and no file makes way, for an object that is not applied now.
bool Batch::defer_dependents() {
  const std::size_t before = deferred.size();
  const auto defer = [&](ObjectId id, const Error& why) {
    if (deferred.try_emplace(id, why).second) dependents_.insert(id);
  };
  const auto is_open = [&](ObjectId id) {
    return deferred.contains(id) || merged_.torn.contains(id) || !confirmed_.contains(id);
  };
  for (const std::set<ObjectId>& parties : merged_.disputes) {
    if (std::ranges::none_of(parties, is_open)) continue;
    Error why = waits_for_another();
    for (const ObjectId id : parties)
      if (deferred.contains(id) && is_refusal(deferred.at(id)))
        why.text = "it waits for the file that has its name: " + deferred.at(id).text;
    for (const ObjectId id : parties) defer(id, why);
  }
  // A rename does not wait for the next one of a chain, or its last link would hold back all others.
  std::set<Place> wanted = unstable_places_, wanted_by_chain;
  for (const auto& [id, why] : deferred)
    if (offers.contains(id) && !needing_room_.contains(id))
      (dependents_.contains(id) && exists(object_of(local_, id)) ? wanted_by_chain : wanted)
          .merge(places_of(offers.at(id).object));
  for (const auto& [place, id] : vacated()) {
    const bool may_have_successor = wanted_by_chain.contains(place) || !asked_places_.contains(place);
    if (wanted.contains(place) ||
        (deleted_at_.contains(place) ? may_have_successor
                                     : !asked_places_.contains(place) && fetches_ < kSuccessorFetches))
      defer(id, waits_for_another());
  }
  defer_arrivals();
  return deferred.size() != before;
}

// What is deferred keeps its names. Further merges would find the objects that want them one at a time.
void Batch::defer_arrivals() {
  std::vector<ObjectId> staying;
  for (const ObjectId id : changed_)
    if (deferred.contains(id)) staying.push_back(id);
  if (staying.empty()) return;
  std::map<Place, ObjectId> arrivals;
  for (const ObjectId id : changed_)
    for (const Place& place : places_of(merged_.tree.at(id))) arrivals[place] = id;
  for (std::size_t i = 0; i < staying.size(); ++i)
    for (const Place& place : places_of(object_of(local_, staying[i]))) {
      const auto arrival = arrivals.find(place);
      if (arrival == arrivals.end() || !deferred.try_emplace(arrival->second, waits_for_another()).second)
        continue;
      dependents_.insert(arrival->second);
      staying.push_back(arrival->second);
    }
}

bool Batch::needs_content(ObjectId id) const {
  const Object& object = merged_.tree.at(id);
  return content_of(object).type == FileType::regular && !merged_.copies.contains(id) &&
         field_of(object_of(local_, id), kContent).value != object.at(kContent).value;
}

// Finds refusals that are known before any content is fetched.
Result<void> Batch::check_allowed(ObjectId id, const View& view) const {
  if (view.too_large.contains(id)) return fail(too_large_here(view, id));
  if (!needs_content(id)) return {};
  if (const View::Node* node = view.find_linked(id))
    return meta::is_protected(node->state.inode) ? meta::write_protected(node->state.inode) : Result<void>();
  if (const View::Node* old = predecessor_of(id, view);
      old != nullptr && meta::is_protected(old->state.inode))
    return meta::write_protected(old->state.inode);
  for (const Place& place : places_of(merged_.tree.at(id)))
    if (const View::Node* parent = view.find_linked(place.parent);
        parent != nullptr && meta::is_immutable(parent->state.inode))
      return fail(Errc::not_permitted, "its directory is immutable; root ends that with `chattr -i`");
  return {};
}

bool Batch::harms_open_file(ObjectId id) const {
  const Object &own = object_of(local_, id), &merged = merged_.tree.at(id);
  if (content_of(own).type != FileType::regular) return false;
  const auto visible_names = [](const Object& object) {
    return std::ranges::count_if(places_of(object),
                                 [](const Place& place) { return place.parent != conflict_directory_id(); });
  };
  return own.at(kContent).value != merged.at(kContent).value || visible_names(merged) < visible_names(own);
}

// Defers the changes of files that are in use here. Returns true if it has defended one, which outdates the
// view.
Task<Result<bool>> Batch::protect_open_files(const View* view, std::set<ObjectId>* checked) {
  std::set<meta::LocalId> files;
  for (const ObjectId id : changed_)
    if (view->find_linked(id) != nullptr && harms_open_file(id) && checked->insert(id).second)
      files.insert(view->nodes.at(id).state.local);
  std::map<ShardId, meta::StoreRecords> defended;
  for (const auto& [local, use] : co_await replica_.find_uses(std::move(files))) {
    const ObjectId id = view->ids.at(local);
    Record record = view->nodes.at(id).record;
    if (use == meta::FileUse::writing &&
        defend_open_file(record, merged_.tree.at(id), replica_.author, replica_.now())) {
      defended[replica_.shard_of(id)].records[id] = wire::encode_text(record);
      defended[local.inode.shard()].bindings.push_back({local, id, true});
    } else if (use == meta::FileUse::unknown) {
      deferred[id] = {Errc::busy, "a new leader does not know yet whether it is open"};
    } else if (use != meta::FileUse::none) {
      deferred[id] = {Errc::locked, "it is open for writing or locked at the receiving site"};
    }
  }
  if (defended.empty()) co_return false;
  co_await replica_.store(std::move(defended));
  co_return true;
}

Payer Batch::payer_of(ObjectId id, const View& view) const {
  const Object& object = merged_.tree.at(id);
  // A new directory inherits the quota of the one above.
  const View::Node* known = view.find_linked(id);
  for (std::set<ObjectId> visited; known == nullptr && visited.insert(id).second;) {
    const std::set<Place> places = places_of(object_of(merged_.tree, id));
    if (!places.empty()) known = view.find_linked(id = places.begin()->parent);
  }
  return {number_of(object, kOwner), number_of(object, kGroup),
          known != nullptr ? known->state.inode.quota_directory : InodeId{}};
}

// The local file that it replaces.
const View::Node* Batch::predecessor_of(ObjectId id, const View& view) const {
  for (const Place& place : places_of(merged_.tree.at(id)))
    if (deleted_at_.contains(place)) return view.find_linked(deleted_at_.at(place));
  return nullptr;
}

u64 Batch::growth_of(ObjectId id, const View& view) const {
  const View::Node* const old =
      view.find_linked(id) != nullptr ? view.find_linked(id) : predecessor_of(id, view);
  const u64 size = content_of(merged_.tree.at(id)).size;
  return size - std::min(size, old != nullptr ? old->state.inode.size : 0);
}

// A file and its successor may not fit into a quota together. Returns true if a predecessor is to go first.
Task<Result<bool>> Batch::make_room(const View* view, Failures* failures) {
  std::vector<ObjectId> leaving;
  for (auto& [id, why] : *failures) {
    const View::Node* const old = why.code == Errc::quota_exceeded && view->find_linked(id) == nullptr
                                      ? predecessor_of(id, *view)
                                      : nullptr;
    if (old == nullptr) continue;
    const u64 size = content_of(merged_.tree.at(id)).size;
    if (!(co_await fits_only_in_place_of(&replica_, old->state.inode, payer_of(id, *view), size).result())
             .value_or(false))
      continue;
    why = {Errc::busy, "the file that it replaces is deleted first, because of a quota"};
    needing_room_.insert(id);
    leaving.push_back(view->ids.at(old->state.local));
  }
  for (const ObjectId id : leaving) failures->erase(id);
  co_return !leaving.empty();
}

// Starts a transfer if it takes one.
Result<Draft> Batch::draft_of(ObjectId id, const View& view) {
  const View::Node* const node = view.find_linked(id);
  const meta::Inode base = node != nullptr ? node->state.inode : meta::Inode{};
  const u64 size = content_of(merged_.tree.at(id)).size;
  const Offer none, &offer = remote_.contains(id) ? offers.at(id) : none;
  const Error under_way{Errc::busy, "its content is being transferred"};
  if (const Transfers::Transfer* transfer = transfers_.find(id)) {
    TRY(transfer->outcome.value_or(fail(under_way)));
    return transfer->draft;
  }
  if (offer.unsettled && !(urgent_ && size == 0)) {
    busy.insert(id);
    return fail(still_changing());
  }
  if (size == 0 || (offer.data && offer.data->size() == size)) {
    Draft draft{base};
    if (base.size != 0) draft.delta.holes.push_back({0, base.size});
    if (size != 0) draft.delta.extents.push_back({0, size, meta::InlineData{*offer.data}});
    return draft;
  }
  if (waited_ || !remote_.contains(id)) return fail(still_changing());
  TRY(transfers_.check_quota(payer_of(id, view), growth_of(id, view)));
  const ShardId shard = node != nullptr ? base.id.shard() : replica_.shard_of(id);
  transfers_.start(id, offer, base, field_of(object_of(local_, id), kContent).value, shard);
  started_.insert(id);
  return fail(under_way);
}

// The other site may have lost what it once had, if it was restored from a backup.
Task<Result<void>> Batch::return_newer(const View* view) {
  std::map<ShardId, meta::StoreRecords> changes;
  for (const auto& [id, theirs] : remote_) {
    const auto node = view->nodes.find(id);
    if (node == view->nodes.end() || has_same_stamps(theirs, merged_.tree.at(id))) continue;
    changes[node->second.record.local.inode.shard()].bindings.push_back(
        {node->second.record.local, id, true});
  }
  return replica_.store(std::move(changes));
}

bool Batch::is_kept_version(ObjectId id) const {
  const std::set<Place> places = places_of(merged_.tree.at(id));
  return merged_.copies.contains(id) ||
         (merged_.losers.contains(id) && !places.empty() && places.begin()->parent != kRootObject);
}

Task<Result<Batch::Next>> Batch::apply(View* view, std::map<ObjectId, Draft> drafts) {
  // A losing version is safe before anything replaces it.
  const auto is_first = [&](ObjectId id) { return merged_.first.contains(id); };
  const bool lists = std::ranges::any_of(changed_, is_first);
  bool can_list = !lists || ++fruitless_ <= 2 * kMaxFruitlessRounds;
  for (const ObjectId id : merged_.first) can_list &= !view->unstable.contains(id);
  // A conflict is listed before its version is kept. A retry may find another conflict, and would leave that
  // version unlisted.
  const bool has_unlisted = !merged_.conflicts.empty();
  std::map<ObjectId, Target> targets;
  for (const ObjectId id : changed_) {
    if (has_unlisted && is_kept_version(id)) continue;
    if (!can_list || (lists && !is_first(id)) || (needs_content(id) && !drafts.contains(id))) continue;
    const Object& object = merged_.tree.at(id);
    Target& target = targets[id] = {object, has_same_stamps(object, object_of(remote_, id)) ? source_ : 0};
    if (drafts.contains(id)) target.content = drafts.at(id);
    if (merged_.copies.contains(id))
      can_list = (co_await target.content.emplace()
                      .copy(&replica_, view->nodes.at(merged_.copies.at(id)).state.inode)
                      .result())
                     .has_value();
  }
  if (!lists) co_await return_newer(view);
  Failures failures;
  if (can_list && !targets.empty()) failures = co_await apply_targets(&replica_, view, targets);
  for (const auto& [id, target] : targets) {
    const bool failed = !can_list || failures.contains(id);
    if (!failed) applied.insert(id);
    if (failed && merged_.copies.contains(id)) (void)co_await target.content->abandon(&replica_).result();
    if (!can_list || !target.content) continue;
    if (failed && is_refusal(failures.at(id)))
      co_await transfers_.note_refusal(id, failures.at(id), payer_of(id, *view), growth_of(id, *view));
    else
      transfers_.remove(id, !failed);
  }
  if (!lists && can_list) {
    const bool makes_room = co_await make_room(view, &failures);
    for (const auto& [id, theirs] : remote_)
      if (!has_same_stamps(theirs, offers.at(id).object)) failures.try_emplace(id, still_changing());
    deferred.merge(failures);
    co_return makes_room ? Next::again : Next::done;
  }
  if (can_list && failures.empty()) {
    for (const Conflict& conflict : merged_.conflicts)
      log::warn("site", "conflict; see `claudefs conflict list`",
                {log::kv("volume", replica_.volume.name), log::kv("path", printable(conflict.path))});
    co_return Next::again;
  }
  const Error why = failures.empty() ? still_changing() : failures.begin()->second;
  const std::size_t before = deferred.size();
  for (const ObjectId id : merged_.losers) deferred.try_emplace(id, why);
  co_return deferred.size() != before ? Result<Next>(Next::again) : fail(why);
}

Task<Result<Batch::Next>> Batch::step() {
  const auto alone = co_await replica_.mutex.lock();
  View view(replica_);
  Explored explored;
  std::set<ObjectId> ids, checked;
  for (const auto& [id, offer] : offers) {
    ids.insert(id);
    for (const Place& place : places_of(offer.object)) ids.insert(place.parent);
  }
  co_await view.add_objects(std::move(ids));
  for (;;) {
    merge_view(view);
    if (co_await explore(&view, &explored)) continue;
    std::map<ObjectId, Draft> drafts;
    Failures missing;
    for (const ObjectId id : changed_) {
      if (const Result<void> allowed = check_allowed(id, view); !allowed)
        missing[id] = allowed.error();
      else if (!needs_content(id))
        continue;
      else if (Result<Draft> draft = draft_of(id, view))
        drafts[id] = std::move(*draft);
      else
        missing[id] = draft.error();
    }
    if (plan_fetch()) co_return Next::fetch;
    if (!started_.empty() && !waited_) co_return Next::wait;
    u64 inline_bytes = 0;
    for (const auto& [id, draft] : drafts)
      if (transfers_.find(id) == nullptr) inline_bytes += content_of(merged_.tree.at(id)).size;
    const auto space = co_await replica_.reserve(inline_bytes).result();
    for (const auto& [id, draft] : drafts)
      if (!space && transfers_.find(id) == nullptr && !draft.delta.extents.empty())
        missing[id] = space.error();
    const std::size_t before = deferred.size();
    deferred.merge(missing);
    if (defer_dependents() || deferred.size() != before) continue;
    const std::size_t stable = deferred.size();
    if (co_await protect_open_files(&view, &checked)) co_return Next::again;
    if (deferred.size() == stable) co_return co_await apply(&view, std::move(drafts)).result();
  }
}

// The rest of a chain is somewhere in the queues. Each step goes over the whole batch, so it grows
// geometrically, which keeps the time linear in the length of the chain.
Task<Result<bool>> Batch::extend() {
  const std::size_t before = offers.size();
  const int fruitless = fruitless_;
  while (offers.size() < std::min(kExtensionFactor * before, kMaxExtendedBatch)) {
    std::optional<Pull::Reply> page = co_await next_page_();
    if (!page) break;
    const std::size_t known = offers.size();
    add(std::move(*page));
    if (offers.size() == known) break;
  }
  fruitless_ = fruitless;
  if (offers.size() == before) co_return false;
  confirmed_.clear();
  asked_places_.clear();
  fetches_ = 0;
  is_extended_ = true;
  co_return true;
}

Task<Result<void>> Batch::run(bool urgent) {
  urgent_ = urgent;
  while (!offers.empty()) {
    const Next next = co_await step();
    if (next == Next::done) break;
    if (next == Next::fetch) {
      const bool is_chain = fetches_++ >= (is_extended_ ? 1 : kFetchesBeforeExtension) && finds_new_parties_;
      if (is_chain && co_await extend()) continue;
      add(co_await fetch_(request_));
    }
    if (next != Next::wait) continue;
    co_await transfers_.wait(started_, replica_.env.now() + 2s);
    waited_ = true;
  }
  std::erase_if(deferred, [&](const auto& each) { return !offers.contains(each.first); });
  co_return Result<void>();
}

}  // namespace claudefs::site
