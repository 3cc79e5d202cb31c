#include "simulator/feed_oracle.h"

#include <fmt/format.h>

#include "base/probe.h"

namespace claudefs::simulator {
namespace {

class FeedReplay {
 public:
  explicit FeedReplay(FileTree tree) : tree_(std::move(tree)) {}

  // False if the change is impossible in the tree.
  bool apply(const feed::Change& change) {
    using enum meta::EventKind;
    if (!change.path || !has_parent(*change.path)) return false;
    const meta::FeedEvent& event = change.event;
    const std::string& path = *change.path;
    if (event.kind == created || event.kind == linked) {
      const std::string identity = event.kind == linked ? kLinked : fmt::format("/{}", ++created_);
      return tree_.emplace(path, TreeEntry{.type = event.type, .first_name = identity}).second;
    }
    const auto subject = tree_.find(change.old_path.value_or(path));
    if (subject == tree_.end() || subject->second.type != event.type) return false;
    if (event.kind == removed) return take(path).size() == 1;
    if (event.kind == written || event.kind == attributes) {
      (event.kind == written ? written_ : touched_).insert(subject->second.first_name);
      return true;
    }
    const FileTree moved = take(change.old_path.value_or("")), replaced = take(path);
    for (const auto& [rest, entry] : moved) tree_[path + rest] = entry;
    if (event.kind == renamed) return replaced.size() == (event.replaced == InodeId{} ? 0 : 1);
    for (const auto& [rest, entry] : replaced) tree_[change.old_path.value_or("") + rest] = entry;
    return !replaced.empty();
  }

  std::string difference_to(const FileTree& target) const {
    for (const auto& [path, entry] : tree_)
      if (!target.contains(path)) return "the feed does not remove /" + path;
    for (const auto& [path, entry] : target) {
      const auto replayed = tree_.find(path);
      if (replayed == tree_.end() || replayed->second.type != entry.type)
        return "the feed does not create /" + path;
      if (!explains(replayed->second, entry)) return "the feed does not change /" + path;
    }
    return {};
  }

 private:
  static constexpr const char* kLinked = "/";  // may be any file

  bool explains(const TreeEntry& before, const TreeEntry& after) const {
    const auto is_in = [&](const auto& files) {
      return files.contains(before.first_name) || files.contains(kLinked);
    };
    if (before.first_name == kLinked || is_in(written_)) return true;
    if (before.type == client::FileType::regular && before.content != after.content) return false;
    return before.first_name.starts_with('/') || is_in(touched_) || before.attributes == after.attributes;
  }
  bool has_parent(const std::string& path) const {
    const auto parent = tree_.find(path.contains('/') ? path.substr(0, path.rfind('/')) : "");
    return parent != tree_.end() && parent->second.type == client::FileType::directory;
  }
  FileTree take(const std::string& top) {
    FileTree taken;
    std::erase_if(tree_, [&](const auto& each) {
      return (each.first + "/").starts_with(top + "/") &&
             taken.emplace(each.first.substr(top.size()), each.second).second;
    });
    return taken;
  }

  FileTree tree_;
  u64 created_ = 0;
  std::set<std::string> written_, touched_;  // by TreeEntry::first_name
};

}  // namespace

runtime::Task<Result<std::string>> check_feed(const feed::Source* source, FeedPoint from, FeedPoint to,
                                              sim::RandomStream random) {
  FeedReplay replay(std::move(from.tree));
  feed::Cursor cursor = feed::Cursor::after(from.position);
  for (std::optional<feed::Reader> reader;;) {
    if (!reader) co_await reader.emplace(*source, cursor, static_cast<u32>(random.between(1, 40))).refresh();
    std::vector<feed::Change> page = co_await reader->next();
    std::erase_if(page,
                  [&](const feed::Change& change) { return change.next > feed::Cursor::after(to.position); });
    if (page.empty()) break;
    if (random.between(0, 2) == 0) {
      page.resize(random.between(1, page.size()));
      reader.reset();
    }
    for (const feed::Change& change : page)
      if (!replay.apply(change))
        co_return fmt::format("the feed has an impossible change: {} /{} (from /{})",
                              feed::kKindNames.at(static_cast<std::size_t>(change.event.kind)),
                              change.path.value_or("?"), change.old_path.value_or(""));
    cursor = page.back().next;
  }
  CFS_PROBE(sim_feed_replayed, "the changes between two snapshots are replayed");
  co_return replay.difference_to(to.tree);
}

}  // namespace claudefs::simulator
