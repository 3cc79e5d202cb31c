#include "site/detail/apply.h"

#include "meta/acl.h"
#include "meta/hlc.h"
#include "meta/names.h"
#include "meta/pin.h"
#include "meta/retention.h"
#include "site/detail/move_order.h"
#include "site/detail/name_changes.h"
#include "site/detail/s3_versions.h"

namespace claudefs::site {
namespace {

constexpr std::size_t kItemsPerCommand = 128, kBytesPerCommand = 512 << 10, kConcurrentCommands = 64;

class Applier {
 public:
  Applier(Replica& replica, View& view, std::map<ObjectId, Target> targets)
      : replica_(replica),
        view_(view),
        targets_(std::move(targets)),
        intent_(replica.env.random().between(1, UINT64_MAX - 1)),
        commands_(replica.env.executor(), kConcurrentCommands) {
    for (const auto& [id, node] : view.nodes)
      if (node.is_linked()) inodes_[id] = node.state.inode;
    for (const auto& [id, target] : targets_)
      if (exists(target.object))
        (inodes_.contains(id)          ? updated_
         : is_directory(target.object) ? new_directories_
                                       : new_files_)
            .push_back(id);
  }

  Task<Result<Failures>> run() {
    co_await choose_directory_ids();
    co_await write_inodes(new_files_);
    co_await store_intents();
    co_await write_inodes(updated_);
    co_await allow_superseding();
    co_await change_names();
    co_await write_inodes(new_directories_);
    // Adopts what has happened, as it would after a crash.
    std::set<ObjectId> ids;
    for (const auto& [id, target] : targets_) ids.insert(id);
    co_await View(replica_).add_objects(std::move(ids));
    co_return std::move(failures_);
  }

 private:
  struct Command {
    ShardId shard;
    meta::WriteInodes op;
    std::vector<std::size_t> indexes;
    std::size_t bytes = 0;
  };
  struct Commands {
    void add(ShardId shard, const meta::InodeWrite& item) {
      const std::size_t bytes = wire::encode(item).size();
      Command*& last = open[shard];
      if (last == nullptr || last->indexes.size() == kItemsPerCommand ||
          last->bytes + bytes > kBytesPerCommand)
        last = &all.emplace_back(Command{shard});
      last->op.items.push_back(item);
      last->indexes.push_back(results.size());
      last->bytes += bytes;
      results.emplace_back();
    }
    std::deque<Command> all;
    std::map<ShardId, Command*> open;
    std::vector<Result<meta::Inode>> results;
  };

  Task<Result<void>> send(Command command, Commands* of) {
    auto turn = co_await commands_.acquire();
    const auto reply = co_await replica_.command(command.shard, command.op).result();
    turn.release();
    if (replica_.failure) co_return fail(*replica_.failure);
    std::vector<Task<Result<void>>> singles;
    for (std::size_t i = 0; i < command.indexes.size(); ++i) {
      const std::size_t index = command.indexes[i];
      if (reply)
        of->results[index] = reply->inodes.at(i);
      else if (command.indexes.size() > 1)
        singles.push_back(send(Command{command.shard, {{command.op.items[i]}}, {index}}, of));
      else
        of->results[index] = fail(reply.error());
    }
    co_return co_await run_all(&replica_.env, std::move(singles)).result();
  }

  Task<Result<void>> send_all(Commands* commands) {
    std::vector<Task<Result<void>>> calls;
    for (Command& command : commands->all) calls.push_back(send(std::move(command), commands));
    return run_all(&replica_.env, std::move(calls));
  }

  meta::Inode new_inode(const Object& object) const {
    const Content content = content_of(object);
    return {.type = content.type,
            .mode = static_cast<u16>(number_of(object, kMode)),
            .uid = number_of(object, kOwner),
            .gid = number_of(object, kGroup),
            .rdev = content.rdev,
            .modified = parse_value<meta::Time>(field_of(object, kMtime).value),
            .volume = replica_.volume.id,
            .target = content.target};
  }

  const meta::Inode* parent_of(ObjectId id) const {
    const std::set<Place> places = places_of(targets_.at(id).object);
    const auto parent = places.empty() ? inodes_.end() : inodes_.find(places.begin()->parent);
    return parent == inodes_.end() ? nullptr : &parent->second;
  }

  // Their records must name them before they exist.
  Task<Result<void>> choose_directory_ids() {
    std::set<meta::LocalId> chosen;
    for (bool more = true; std::exchange(more, false);)
      for (const ObjectId id : new_directories_) {
        const meta::Inode* parent = inodes_.contains(id) ? nullptr : parent_of(id);
        if (parent == nullptr) continue;
        meta::Inode& inode = inodes_[id] = new_inode(targets_.at(id).object);
        inode.id = meta::directory_id(parent->id, places_of(targets_.at(id).object).begin()->name, 0,
                                      replica_.shard_count);
        inode.born = meta::time_of(Hlc{replica_.now().value + replica_.env.random().between(0, UINT16_MAX)});
        inode.quota_directory = parent->quota_directory;
        inode.flags = parent->flags & meta::kIsPinned;
        chosen.insert({inode.id});
        more = true;
      }
    const auto present = co_await replica_.query<meta::ReadInodeStates>(std::move(chosen));
    for (const ObjectId id : new_directories_) {
      if (!inodes_.contains(id)) continue;
      InodeId& inode = inodes_[id].id;
      if (const meta::InodeState& other = present.at({inode}); other.unstable || other.inode.nlink != 0)
        inode = meta::directory_id(inode, std::to_string(intent_), 0, replica_.shard_count);
    }
    for (const auto* ids : {&new_directories_, &new_files_})
      for (const ObjectId id : *ids)
        if (parent_of(id) == nullptr) failures_[id] = {Errc::conflict, "its directory has not arrived yet"};
    co_return Result<void>();
  }

  // Nothing if the inode is as wanted.
  std::optional<meta::InodeWrite> plan_write(ObjectId id) const {
    const Target& target = targets_.at(id);
    const View::Node* const node = view_.find_linked(id);
    const meta::Inode wanted = new_inode(target.object);
    meta::InodeWrite write{wanted, id, intent_, node != nullptr ? node->state.at : Hlc{UINT64_MAX}};
    if (inodes_.contains(id))
      write.inode = inodes_.at(id);
    else if (target.content && target.content->base.id != InodeId{})
      write.inode = target.content->base;
    else
      write.inode.quota_directory = parent_of(id)->quota_directory;
    meta::SetAttributes& set = write.attributes;
    if (write.inode.uid != wanted.uid) set.uid = wanted.uid;
    if (write.inode.gid != wanted.gid) set.gid = wanted.gid;
    const bool changes_owner = set.uid || set.gid;  // which clears set-id bits and capabilities
    if (write.inode.mode != wanted.mode || (changes_owner && wanted.type != FileType::symlink))
      set.mode = wanted.mode;
    if (write.inode.modified != wanted.modified && wanted.type != FileType::directory)
      set.modified = wanted.modified;
    write.inode.mode = wanted.mode;
    for (const auto& [key, field] : target.object) {
      if (!key.starts_with(kXattr)) continue;
      const std::string name = key.substr(1),
                        present = node != nullptr ? field_of(node->record.object, key).value : "";
      if (field.value != present || (changes_owner && name == meta::kCapability))
        write.xattrs[name] = field.value.empty() ? std::nullopt : std::optional(field.value.substr(1));
    }
    if (node == nullptr && wanted.type == FileType::regular && (parent_of(id)->flags & meta::kIsPinned) != 0)
      write.xattrs[std::string(meta::kPinXattr)] = meta::kPinValue;
    if (target.content) {
      write.content = target.content->delta;
      write.staged_generation = target.content->generation;
      write.inode.size = content_of(target.object).size;
    }
    const bool is_needed = !inodes_.contains(id) || write.content || changes_owner || set.mode ||
                           set.modified || !write.xattrs.empty();
    return is_needed ? std::optional(std::move(write)) : std::nullopt;
  }

  // Its fragments must follow, which takes a transaction for each change.
  Task<Result<meta::Inode>> write_split_directory(meta::InodeWrite write) {
    const InodeId inode = write.attributes.inode = write.inode.id;
    for (const auto& [name, value] : write.xattrs) {
      auto step = value
                      ? replica_.command(inode.shard(), meta::SetXattr(inode, name, Buffer::copy_of(*value)))
                      : replica_.command(inode.shard(), meta::RemoveXattr(inode, name));
      co_await std::move(step);
    }
    if (write.xattrs.contains(std::string(meta::kAccessAcl))) write.attributes.mode = write.inode.mode;
    co_await replica_.command(inode.shard(), write.attributes);
    co_return write.inode;
  }

  Task<Result<void>> write_inodes(std::vector<ObjectId> ids) {
    Commands commands;
    std::vector<ObjectId> sent;
    for (const ObjectId id : ids) {
      const std::optional<meta::InodeWrite> write = failures_.contains(id) ? std::nullopt : plan_write(id);
      if (!write) continue;
      commands.add((write->inode.id != InodeId{} ? write->inode.id : parent_of(id)->id).shard(), *write);
      sent.push_back(id);
    }
    co_await send_all(&commands);
    for (std::size_t i = 0; i < sent.size(); ++i) {
      Result<meta::Inode>& result = commands.results[i];
      if (!result && result.error().code == Errc::cross_device)
        result = co_await write_split_directory(*plan_write(sent[i])).result();
      if (!result) failures_[sent[i]] = result.error();
      // Without new content, the version that was observed stays the precondition of a removal.
      if (result && (!inodes_.contains(sent[i]) || targets_.at(sent[i]).content)) inodes_[sent[i]] = *result;
    }
    co_return Result<void>();
  }

  Task<Result<void>> store_intents() {
    std::map<ShardId, meta::StoreRecords> changes;
    for (const auto& [id, target] : targets_) {
      if (failures_.contains(id)) continue;
      Record record = view_.nodes.contains(id) ? view_.nodes.at(id).record : Record{};
      const bool is_new = view_.find_linked(id) == nullptr && inodes_.contains(id);
      if (is_new) record.local = {inodes_[id].id, inodes_[id].born};
      record.intended = target.object;
      record.intent = intent_;
      record.intent_source = target.source;
      Result<std::string> row = encode_record(record, replica_.level >= meta::kSiteGuardsLevel);
      if (!row) {
        failures_[id] = row.error();
        continue;
      }
      changes[replica_.shard_of(id)].records[id] = std::move(*row);
      // Other sites must also hear of new stamps on the same values. Any other change queues itself when it
      // succeeds. Queued after a refusal, the old version would make the other site send the new one at once.
      const View::Node* const node = view_.find_linked(id);
      const bool changes_inode =
          node != nullptr && (places_of(node->record.object) != places_of(target.object) || plan_write(id));
      if (!is_new || is_directory(target.object) || !record.object.empty())
        changes[record.local.inode.shard()].bindings.push_back({record.local, id, !changes_inode});
    }
    return replica_.store(std::move(changes));
  }

  // S3 supersedes a retained version by moving it into the history. As a gateway does, this lets its names
  // change while one is left.
  Task<Result<void>> allow_superseding() {
    const auto find = [this](ObjectId id) -> const Object& {
      static const Object kUnknown;
      if (targets_.contains(id)) return targets_.at(id).object;
      return view_.nodes.contains(id) ? view_.nodes.at(id).record.object : kUnknown;
    };
    const auto is_archived = [&](const Place& place) { return is_in_version_history(place, find); };
    for (const ObjectId id : updated_) {
      const meta::Inode& file = inodes_.at(id);
      if (!meta::is_retained(file) || (file.flags & meta::kMovable) != 0 || failures_.contains(id) ||
          std::ranges::none_of(places_of(targets_.at(id).object), is_archived))
        continue;
      const meta::SetRetention movable{.inode = file.id, .change = {.movable = true}};
      const Result<meta::Nothing> done = co_await replica_.command(file.id.shard(), movable).result();
      if (replica_.failure) co_return fail(*replica_.failure);
      if (!done) failures_[id] = done.error();
    }
    co_return Result<void>();
  }

  MoveOrder order_moves() const {
    MoveOrder order;
    for (const auto& [id, node] : view_.nodes) {
      std::set<Place> now;
      for (const auto& [place, name] : node.names) now.insert(place);
      if (node.is_linked())
        order.add(id, is_directory(node.record.object), now,
                  targets_.contains(id) ? places_of(targets_.at(id).object) : now, !failures_.contains(id));
    }
    for (const auto* ids : {&new_directories_, &new_files_})
      for (const ObjectId id : *ids)
        order.add(id, ids == &new_directories_, {}, places_of(targets_.at(id).object),
                  !failures_.contains(id));
    return order;
  }

  Task<Result<meta::NameChange>> change_of(MoveOrder::Step step) {
    meta::NameChange change{inodes_.at(step.id)};
    if (step.from) change.from = co_await view_.locate(inodes_.at(step.from->parent), step.from->name);
    if (step.to) change.to = co_await view_.locate(inodes_.at(step.to->parent), step.to->name);
    if (step.replaces) change.replaced = inodes_.at(*step.replaces);
    co_return change;
  }

  Task<Result<void>> change_names() {
    MoveOrder order = order_moves();
    std::size_t max_chain = kMaxNamesPerCommand;
    for (std::vector<MoveOrder::Step> steps; !(steps = order.next(max_chain)).empty();) {
      std::vector<NameStep> changes;
      for (const MoveOrder::Step& step : steps) {
        meta::NameChange change = co_await change_of(step);
        changes.push_back({std::move(change), step.follows});
      }
      co_await send_name_changes(&replica_, &changes);
      for (std::size_t i = 0; i < steps.size(); ++i) {
        const std::optional<Result<void>>& outcome = changes[i].outcome;
        CFS_CHECK(outcome || steps[i].follows);
        if (!outcome) max_chain = 1;  // each further attempt would repeat the failure
        if (outcome) order.report(steps[i], outcome->has_value());
        if (outcome && !*outcome) failures_[steps[i].id] = outcome->error();
      }
    }
    for (const ObjectId id : order.unfinished())
      failures_.try_emplace(id, Error{Errc::conflict, "it waits for another change"});
    co_return Result<void>();
  }

  Replica& replica_;
  View& view_;
  const std::map<ObjectId, Target> targets_;
  const u64 intent_;
  runtime::Semaphore commands_;
  std::map<ObjectId, meta::Inode> inodes_;
  std::vector<ObjectId> updated_, new_directories_, new_files_;
  Failures failures_;
};

}  // namespace

bool is_refusal(const Error& why) {
  using enum Errc;
  constexpr std::array kRaces{conflict,  busy,      stale,      moved,       exists,
                              not_found, not_empty, would_loop, cross_device};
  return std::ranges::count(kRaces, why.code) == 0;
}

Task<Result<Failures>> apply_targets(Replica* replica, View* view, std::map<ObjectId, Target> targets) {
  co_return co_await Applier(*replica, *view, std::move(targets)).run().result();
}

}  // namespace claudefs::site
