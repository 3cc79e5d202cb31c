#include "site/detail/view.h"

#include <fmt/format.h>

#include "meta/acl.h"
#include "meta/names.h"
#include "runtime/backoff.h"

namespace claudefs::site {
namespace {

constexpr int kReadAttempts = 6;
constexpr u32 kLinearAttempts = 4;  // earlier releases try only these

// True for a directory that has not been renamed since it was made.
bool merges_by_name(const meta::InodeState& state) {
  if (state.inode.type != FileType::directory) return false;
  auto changes = state.tracking.changes;
  return changes[meta::Aspect::name].at == changes[meta::Aspect::content].at;
}

bool has_all_names(const meta::InodeState& state) {
  const meta::Inode& inode = state.inode;
  const bool is_tree = inode.type == FileType::directory;
  return state.names.size() == (!is_tree                                                ? inode.nlink
                                : inode.parent == InodeId{} || inode.parent == inode.id ? 0
                                                                                        : 1);
}

}  // namespace

const View::Node* View::find_linked(ObjectId id) const {
  const auto found = nodes.find(id);
  return found != nodes.end() && found->second.is_linked() ? &found->second : nullptr;
}

// A name is mostly in the shard of its inode or of the parent, but can be in any.
Task<Result<void>> View::find_other_names(States* states, bool everywhere) {
  std::map<ShardId, std::set<InodeId>> wanted;
  for (const auto& [key, state] : *states) {
    if (has_all_names(state)) continue;
    if (state.inode.type == FileType::directory) wanted[state.inode.parent.shard()].insert(key.inode);
    for (u16 shard = 0; everywhere && shard < replica_.shard_count; ++shard)
      wanted[ShardId{shard}].insert(key.inode);
  }
  std::map<ShardId, Replica::Answers<meta::ReadLinks>> found;
  std::vector<Task<Result<void>>> calls;
  for (const auto& [shard, inodes] : wanted)
    calls.push_back(replica_.query_shard(
        shard, meta::ReadLinks{replica_.volume.id, {inodes.begin(), inodes.end()}}, &found[shard]));
  co_await run_all(&replica_.env, std::move(calls));
  for (auto& [key, state] : *states) {
    if (has_all_names(state)) continue;
    state.names.clear();
    for (const auto& [shard, links] : found)
      if (const auto its = links.find(key.inode); its != links.end())
        std::ranges::copy(its->second, std::back_inserter(state.names));
  }
  co_return Result<void>();
}

Task<Result<View::States>> View::read_states(std::set<meta::LocalId> locals) {
  States stable;
  runtime::Backoff backoff(4ms, 64ms);
  for (int attempt = 0; attempt < kReadAttempts && !locals.empty(); ++attempt) {
    if (attempt != 0) co_await replica_.env.executor().sleep(backoff.next());
    States states = co_await replica_.query<meta::ReadInodeStates>(locals, with_data_);
    // Names that were read later than the inode count only if it was not renamed in between.
    std::set<meta::LocalId> scattered;
    for (auto& [key, state] : states) {
      if (state.has_too_many_xattrs()) with_many_xattrs_.insert(state.local);
      state.unstable &= !state.has_too_many_xattrs();
      if (!has_all_names(state)) scattered.insert(key);
    }
    co_await find_other_names(&states, false);
    co_await find_other_names(&states, true);
    for (auto& [key, again] : co_await replica_.query<meta::ReadInodeStates>(scattered)) {
      meta::Tracking first = states[key].tracking;
      states[key].unstable |=
          (again.unstable && !again.has_too_many_xattrs()) || again.inode.born != states[key].inode.born ||
          again.tracking.changes[meta::Aspect::name].at != first.changes[meta::Aspect::name].at;
    }
    for (auto& [key, state] : states) {
      if (state.unstable || !has_all_names(state)) continue;
      locals.erase(key);
      stable.emplace(state.local, std::move(state));
    }
  }
  skipped.merge(locals);
  co_return stable;
}

Task<Result<View::States>> View::read_with_ancestors(std::set<meta::LocalId> locals) {
  States all;
  for (std::set<meta::LocalId> asked;;) {
    std::erase_if(locals, [&](const meta::LocalId& local) {
      return ids.contains(local) || skipped.contains(local) || !asked.insert(local).second;
    });
    if (locals.empty()) co_return all;
    States level = co_await read_states(std::exchange(locals, std::set<meta::LocalId>()));
    std::erase_if(level,
                  [&](const auto& each) { return ids.contains(each.first) || skipped.contains(each.first); });
    for (const auto& [local, state] : level)
      for (const meta::LocalName& name : state.names) locals.insert(name.directory);
    all.merge(level);
  }
}

// Nothing while one of its directories has no id.
std::optional<View::Node> View::place_node(const meta::InodeState& state) const {
  Node node;
  for (const meta::LocalName& name : state.names) {
    const auto parent = linked_.find(name.directory.inode);
    if (parent == linked_.end() ||
        (name.directory.born != meta::Time{} && nodes.at(parent->second).state.local != name.directory))
      return std::nullopt;
    node.names[{parent->second, name.name}] = name;
  }
  node.state = state;
  return node;
}

ObjectId View::unique_id(const Node& node, u32 attempt) const {
  const meta::LocalId local = node.state.local;
  ObjectId id = derive_id(fmt::format("{} {} {}", replica_.settings.seed, attempt, wire::encode_text(local)));
  id.low =
      (id.low >> 16) * replica_.shard_count + local.inode.shard().value;  // its record is beside the inode
  return id;
}

ObjectId View::first_candidate_id(const Node& node) const {
  if (node.state.local.inode == replica_.volume.root) return kRootObject;
  if (node.state.tracking.id) return *node.state.tracking.id;
  return merges_by_name(node.state) ? directory_id(node.names.begin()->first, 0) : unique_id(node, 0);
}

Task<Result<void>> View::load_records(std::set<ObjectId> wanted) {
  std::erase_if(wanted, [&](ObjectId id) { return stored_.contains(id); });
  for (const auto& [id, row] : co_await replica_.read_records(std::move(wanted)))
    stored_[id] = co_await decode_record(row);
  co_return Result<void>();
}

Task<Result<bool>> View::may_take(ObjectId id, const Node* node) {
  const std::set<ObjectId> wanted{id};
  if (!stored_.contains(id)) co_await load_records(wanted);
  const Record& record = stored_.at(id);
  const meta::LocalId owner = record.local;
  if (owner == node->state.local || owner == meta::LocalId{}) co_return true;
  // A file that returns from the trash must not pass for the version that has replaced it.
  if (node->state.inode.type != FileType::directory || find_linked(id) != nullptr) co_return false;
  // Other sites would keep the deleted directory for the new one, with their buckets and quotas on it. So
  // only the id of one that the agent has failed to make is free.
  const bool reuses = CFS_MUTANT(site_reuses_directory_id);
  if (!record.object.empty() && !reuses) co_return false;
  // To other sites, a directory that takes the id of one in another place would look moved.
  const std::map<std::string, Place> last = names_of(record.object.empty() ? record.intended : record.object);
  if (!last.empty() && !node->names.contains(last.begin()->second)) co_return false;
  const std::set<meta::LocalId> owners{owner};
  const meta::InodeState other = (co_await replica_.query<meta::ReadInodeStates>(owners)).at(owner);
  co_return !other.unstable && other.inode.nlink == 0 && (other.tracking.changes.empty() || reuses);
}

// Each directory that has had a name uses up one of its ids. Sites with the same records find the same free
// one.
Task<Result<ObjectId>> View::find_shared_id(const Node* node) {
  const Place place = node->names.begin()->first;
  u32 taken = 0, free = 0;
  while (!co_await may_take(directory_id(place, free), node))
    taken = std::exchange(free, free < kLinearAttempts ? free + 1 : 2 * free);
  while (free - taken > 1) {
    const u32 middle = taken + (free - taken) / 2;
    const bool is_free = co_await may_take(directory_id(place, middle), node);
    (is_free ? free : taken) = middle;
  }
  co_return directory_id(place, free);
}

// An id that no other existing inode has.
Task<Result<std::optional<ObjectId>>> View::identify(const Node* node) {
  const ObjectId first = first_candidate_id(*node);
  if (!node->is_linked())
    co_return stored_.at(first).local == node->state.local ? std::optional(first) : std::nullopt;
  if (co_await may_take(first, node)) co_return first;
  if (merges_by_name(node->state)) co_return co_await find_shared_id(node);
  for (u32 attempt = 1;; ++attempt)
    if (co_await may_take(unique_id(*node, attempt), node)) co_return unique_id(*node, attempt);
}

Task<Result<void>> View::use_snapshot(ObjectId id, Node* node) {
  meta::Inode& inode = node->state.inode;
  const meta::ReadSnapshot read{{replica_.volume.id, snapshot_}, {}, meta::GetAttributes{inode.id}};
  const Result<Buffer> reply =
      co_await replica_.router
          .call_raw(inode.id.shard(), read.kKind, cluster::RequestId(), wire::encode(read))
          .result();
  if (!reply) co_return Result<void>();  // the file is newer
  const meta::Inode then = (co_await wire::decode<meta::InodeReply>(*reply)).inode;
  if (then.nlink == 0) co_return Result<void>();
  std::tie(inode.data_version, inode.size, inode.modified) =
      std::tie(then.data_version, then.size, then.modified);
  node->state.data.reset();
  from_snapshot.insert(id);
  co_return Result<void>();
}

void View::note_too_large(ObjectId id, const Node& node, std::string reason) {
  std::string path;
  for (const Node* at = &node; !at->names.empty(); at = &nodes.at(at->names.begin()->first.parent))
    path.insert(0, "/" + at->names.begin()->first.name);
  too_large[id] = {path.empty() ? "/" : printable(path), std::move(reason)};
  too_large_ids[node.state.local] = id;
}

void View::admit(ObjectId id, Node node) {
  const meta::LocalId local = node.state.local;
  Record& stored = stored_.at(id);
  Record before = stored;
  if (before.local != local) before.intended.clear();
  before.local = local;
  node.record = before;
  const bool has_many_xattrs = node.is_linked() && with_many_xattrs_.contains(local);
  if (has_many_xattrs) {
    note_too_large(id, node, "its extended attributes take over 2 MiB; remove some");
    for (const auto& [key, field] : before.object)
      if (key.starts_with(kXattr) && !field.value.empty() && !meta::is_acl_name(key.substr(1)))
        node.state.xattrs.emplace(key.substr(1), field.value.substr(1));
  }
  std::set<Place> places;
  for (const auto& [place, name] : node.names) places.insert(place);
  const bool yields = id == kRootObject && replica_.settings.joined && stored.object.empty() &&
                      node.state.tracking.changes.empty();
  capture(id, node.record, node.state, places, yields ? Author{replica_.author.id} : replica_.author,
          yields ? Hlc{} : replica_.now());
  // An inode must have its id before any site hears of it, or its deletion would leave no trace.
  const ShardId shard = replica_.shard_of(id);
  if (node.is_linked() && node.state.tracking.id != id)
    (shard == local.inode.shard() ? records_ : bindings_)[local.inode.shard()].bindings.push_back(
        {local, id});
  Result<std::string> row;
  if (node.record != stored && !node.record.object.empty())
    row = encode_record(node.record, replica_.level >= meta::kSiteGuardsLevel);
  if (is_for_older_site && !fits_into_row(node.record.object)) row = encode_record(node.record, false);
  if (!row) note_too_large(id, node, row.error().text);
  if (!row || (has_many_xattrs && node.state.inode.type != FileType::directory)) {
    if (before != stored) records_[shard].records[id] = wire::encode_text(before);  // so that its id finds it
    stored = std::move(before);
    unstable.insert(id);
    skipped.insert(local);
    return;
  }
  if (node.record != stored) records_[shard].records[id] = std::move(*row);
  stored = node.record;
  if (stored.object.empty()) return;
  if (node.is_linked()) linked_[local.inode] = id;
  ids[local] = id;
  nodes[id] = std::move(node);
}

Task<Result<void>> View::save() {
  co_await replica_.store(std::exchange(bindings_, decltype(bindings_)()));
  co_return co_await replica_.store(std::exchange(records_, decltype(records_)())).result();
}

Task<Result<void>> View::add_inodes(std::set<meta::LocalId> locals) {
  States states = co_await read_with_ancestors(std::move(locals));
  std::erase_if(states,
                [](const auto& each) { return each.second.inode.nlink == 0 && !each.second.tracking.id; });
  // From the root down, because a place has its parent's id.
  for (;;) {
    std::vector<Node> level;
    std::set<ObjectId> candidates;
    for (const auto& [local, state] : states)
      if (std::optional<Node> node = place_node(state))
        candidates.insert(first_candidate_id(level.emplace_back(std::move(*node))));
    if (level.empty()) break;
    co_await load_records(std::move(candidates));
    for (Node& node : level) {
      states.erase(node.state.local);
      const std::optional<ObjectId> id = co_await identify(&node);
      if (!id) continue;
      if (snapshot_ != meta::SnapshotId{} && node.state.inode.type == FileType::regular)
        co_await use_snapshot(*id, &node);
      admit(*id, std::move(node));
    }
  }
  for (const auto& [local, state] : states) skipped.insert(local);
  co_return co_await save().result();
}

Task<Result<void>> View::add_objects(std::set<ObjectId> wanted) {
  std::erase_if(wanted,
                [&](ObjectId id) { return nodes.contains(id) || (id.high % 2 == 0 && id != kRootObject); });
  co_await load_records(wanted);
  std::set<meta::LocalId> locals;
  if (wanted.contains(kRootObject)) locals.insert({replica_.volume.root});
  for (const ObjectId id : wanted)
    if (stored_.at(id).local != meta::LocalId{}) locals.insert(stored_.at(id).local);
  co_await add_inodes(std::move(locals));
  for (const ObjectId id : wanted) {
    const Record& record = stored_.at(id);
    if (nodes.contains(id)) continue;
    if (id == kRootObject || skipped.contains(record.local))
      unstable.insert(id);
    else if (!record.object.empty() &&
             !exists(record.object))  // one that vanished untracked was lost, not deleted

      admit(id, {.state = {record.local}});  // its inode is long gone
  }
  co_return co_await save().result();
}

Task<Result<meta::LocalName>> View::locate(meta::Inode directory, std::string name) {
  if (is_split(directory) && !fragments_.contains(directory.id))
    fragments_[directory.id] =
        (co_await replica_.fragments(directory.id).result()).value_or(meta::FragmentMap());
  const InodeId holder = is_split(directory)
                             ? holder_of(directory.id, fragments_[directory.id], meta::cookie_of(name))
                             : directory.id;
  co_return meta::LocalName{holder, {directory.id, directory.born}, std::move(name)};
}

Task<Result<std::set<Place>>> View::add_occupants(std::set<Place> places) {
  std::set<ObjectId> parents;
  for (const Place& place : places) parents.insert(place.parent);
  co_await add_objects(std::move(parents));
  std::erase_if(places, [&](const Place& place) {
    return find_linked(place.parent) == nullptr && !unstable.contains(place.parent);
  });
  for (int attempt = 0; attempt < kReadAttempts / 2 && !places.empty(); ++attempt) {
    std::map<meta::LocalName, Place> located;
    std::set<meta::LocalName> names;
    for (const Place& place : places)
      if (const Node* parent = find_linked(place.parent)) {
        const meta::LocalName name = co_await locate(parent->state.inode, place.name);
        names.insert(name);
        located[name] = place;
      }
    const auto entries = co_await replica_.query<meta::ReadEntries>(std::move(names));
    std::set<meta::LocalId> occupants;
    for (const auto& [name, inode] : entries)
      if (inode && *inode != InodeId{} && !linked_.contains(*inode)) occupants.insert({*inode});
    co_await add_inodes(std::move(occupants));
    for (const auto& [name, inode] : entries)
      if (inode && (*inode == InodeId{} ||
                    (linked_.contains(*inode) && nodes.at(linked_[*inode]).names.contains(located[name]))))
        places.erase(located[name]);
  }
  co_return places;
}

}  // namespace claudefs::site
