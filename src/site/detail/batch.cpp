#include "site/detail/batch.h"

#include "base/log.h"

namespace claudefs::site {
namespace {

constexpr int kMaxFruitlessRounds = 8;
constexpr u32 kChildrenAtOnce = 128;
constexpr u64 kMaxStampAhead = u64{120'000} << 16;

Error still_changing() { return {Errc::conflict, "it is still being changed"}; }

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
  unstable_places_.insert(reply.unstable_places.begin(), reply.unstable_places.end());
}

std::string Batch::path_of(ObjectId id) const {
  const std::map<std::string, Place> names = names_of(offers.at(id).object);
  return names.empty() ? "/" : printable(site::path_of(merged_.tree, names.begin()->second));
}

void Batch::merge_view(const View& view) {
  local_.clear();
  remote_.clear();
  for (const auto& [id, node] : view.nodes) local_[id] = node.record.object;
  for (const ObjectId id : view.unstable) deferred.try_emplace(id, still_changing());
  for (const auto& [id, offer] : offers) {
    const Object& own = object_of(local_, id);
    if (exists(own) && exists(offer.object) && content_of(own).type != content_of(offer.object).type)
      deferred[id] = {Errc::corrupt, "it has another type at the other site"};
    if (deferred.contains(id)) continue;
    Object& theirs = remote_[id] = offer.object;
    const Transfers::Transfer* transfer = transfers_.find(id);
    if (transfer == nullptr) continue;
    const Object& older = transfer->offer.object;
    const View::Node* const node = view.find_linked(id);
    const meta::Inode base = node != nullptr ? node->state.inode : meta::Inode{};
    const bool is_outrun =
        transfer->outcome && !*transfer->outcome && transfer->outcome->error().code == Errc::conflict;
    if (is_outrun) busy.insert(id);
    if (is_outrun || !exists(theirs) || older.at(kContent).stamp <= field_of(own, kContent).stamp ||
        base.id != transfer->base.inode || base.data_version != transfer->base.data_version) {
      transfers_.remove(id, false);
    } else if (older.at(kContent).value != theirs.at(kContent).value) {
      // The version that is under way comes first, or a file that keeps changing would never arrive.
      for (const char* key : {kContent, kMtime}) theirs[key] = field_of(older, key);
    }
  }
  merged_ = merge(local_, remote_, replica_.author);
  changed_.clear();
  for (const auto& [id, object] : merged_.tree) {
    const auto node = view.nodes.find(id);
    if (node == view.nodes.end() ? exists(object) && !view.unstable.contains(id)
                                 : !has_same_stamps(object, local_.at(id)) ||
                                       (remote_.contains(id) && !node->second.record.intended.empty()))
      changed_.push_back(id);
  }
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
Task<bool> Batch::explore(View* view, Explored* explored) {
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
  std::set<Place> places;
  for (const auto& [place, id] : vacated()) places.insert(place);
  if (fruitless_ > kMaxFruitlessRounds ||
      (std::ranges::includes(confirmed_, ids) && std::ranges::includes(asked_places_, places)))
    return false;
  // What an object turns out to have left may have a successor.
  for (const ObjectId id : ids) places.merge(places_of(object_of(remote_, id)));
  request_ = {.ids = {ids.begin(), ids.end()}, .places = {places.begin(), places.end()}};
  confirmed_.merge(ids);
  asked_places_.merge(places);
  return true;
}

// No conflict is decided, and no file makes way, for an object that is not applied now.
bool Batch::defer_dependents() {
  const std::size_t before = deferred.size();
  const Error waits{Errc::conflict, "it waits for another change"};
  const auto is_open = [&](ObjectId id) {
    return deferred.contains(id) || merged_.torn.contains(id) || !confirmed_.contains(id);
  };
  for (const std::set<ObjectId>& parties : merged_.disputes)
    if (std::ranges::any_of(parties, is_open))
      for (const ObjectId id : parties) deferred.try_emplace(id, waits);
  std::set<Place> wanted = unstable_places_;
  for (const auto& [id, why] : deferred)
    if (offers.contains(id)) wanted.merge(places_of(offers.at(id).object));
  for (const auto& [place, id] : vacated())
    if (wanted.contains(place) || !asked_places_.contains(place)) deferred.try_emplace(id, waits);
  return deferred.size() != before;
}

bool Batch::needs_content(ObjectId id) const {
  const Object& object = merged_.tree.at(id);
  return content_of(object).type == FileType::regular && !merged_.copies.contains(id) &&
         field_of(object_of(local_, id), kContent).value != object.at(kContent).value;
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
  const ShardId shard = node != nullptr ? base.id.shard() : replica_.shard_of(id);
  transfers_.start(id, offer, base, field_of(object_of(local_, id), kContent).value, shard);
  started_.insert(id);
  return fail(under_way);
}

// The other site may have lost what it once had, if it was restored from a backup.
Task<void> Batch::return_newer(const View* view) {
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

Task<Batch::Next> Batch::apply(View* view, std::map<ObjectId, Draft> drafts) {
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
    // Over a quota, the content is kept for the next attempt.
    if (can_list && target.content && (!failed || failures.at(id).code != Errc::quota_exceeded))
      transfers_.remove(id, !failed);
  }
  if (!lists && can_list) {
    for (const auto& [id, theirs] : remote_)
      if (!has_same_stamps(theirs, offers.at(id).object)) failures.try_emplace(id, still_changing());
    deferred.merge(failures);
    co_return Next::done;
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

Task<Batch::Next> Batch::step() {
  const auto alone = co_await replica_.mutex.lock();
  View view(replica_);
  Explored explored;
  std::set<ObjectId> ids;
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
      if (!needs_content(id)) continue;
      if (Result<Draft> draft = draft_of(id, view))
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
    if (!defer_dependents() && deferred.size() == before)
      co_return co_await apply(&view, std::move(drafts)).result();
  }
}

Task<void> Batch::run(bool urgent) {
  urgent_ = urgent;
  for (Next next{}; !offers.empty() && (next = co_await step()) != Next::done;) {
    if (next == Next::fetch) add(co_await fetch_(request_));
    if (next != Next::wait) continue;
    co_await transfers_.wait(started_, replica_.env.now() + (urgent ? 20s : 2s));
    waited_ = true;
  }
  std::erase_if(deferred, [&](const auto& each) { return !offers.contains(each.first); });
  co_return Result<void>();
}

}  // namespace claudefs::site
