#include "access/fuse/detail/failover/node_table.h"

#include <sys/stat.h>

#include <utility>

#include "base/mutant.h"

namespace claudefs::access::fuse::detail::failover {
namespace {

NodePtr node_or_null(const auto& map, const auto& key) {
  const auto found = map.find(key);
  return found == map.end() ? nullptr : found->second;
}

bool can_bind(const Node& node, const fuse_attr& attr) {
  if (node.is_stale || node.site.id != 0 || node.type != (attr.mode & S_IFMT)) return false;
  if (CFS_MUTANT(failover_any_version)) return true;
  const bool has_content = node.type == S_IFREG || node.type == S_IFLNK;
  return !has_content || node.version == Version::of(attr);
}

}  // namespace

NodeTable::NodeTable() {
  const auto root = std::make_shared<Node>();
  root->id = root->site.id = FUSE_ROOT_ID;
  root->type = S_IFDIR;
  nodes_[FUSE_ROOT_ID] = bound_[FUSE_ROOT_ID] = root;
}

NodePtr NodeTable::find(u64 id) const { return node_or_null(nodes_, id); }
NodePtr NodeTable::find(const Name& name) const { return node_or_null(named_, name); }
NodePtr NodeTable::find_bound(u64 site_id) const { return node_or_null(bound_, site_id); }

NodePtr NodeTable::add_lookup(const fuse_entry_out& entry, const NodePtr& candidate) {
  NodePtr node = find_bound(entry.nodeid);
  if (entry.nodeid == FUSE_ROOT_ID) return node;
  u64 inherited = 0;
  if (node && node->site.generation != entry.generation) {  // the site has reused the id
    node->is_stale = true;
    inherited = unbind(*node).lookups;
    node = nullptr;
  }
  if (!node) {
    if (candidate && can_bind(*candidate, entry.attr)) {
      node = candidate;
    } else {
      node = std::make_shared<Node>();
      node->id = ++last_id_;
      node->generation = entry.generation;
      node->type = entry.attr.mode & S_IFMT;
      nodes_[node->id] = node;
    }
    node->site = {entry.nodeid, entry.generation, inherited};
    bound_[entry.nodeid] = node;
  }
  ++node->lookups;
  ++node->site.lookups;
  return node;
}

Node::Binding NodeTable::forget(u64 id, u64 count) {
  const NodePtr node = find(id);
  if (!node || id == FUSE_ROOT_ID) return {};
  node->lookups -= std::min(count, node->lookups);
  if (node->lookups != 0) return {};
  remove_names(*node);
  nodes_.erase(id);
  return unbind(*node);
}

Node::Binding NodeTable::unbind(Node& node) {
  if (node.id == FUSE_ROOT_ID) return {};
  bound_.erase(node.site.id);
  return std::exchange(node.site, {});
}

void NodeTable::remove_names(Node& node) {
  for (const Name& name : node.names) named_.erase(name);
  node.names.clear();
}

void NodeTable::set_name(const Name& name, const NodePtr& node) {
  const NodePtr previous = find(name);
  if (previous == node) return;
  if (previous) {
    named_.erase(name);
    previous->names.erase(name);
  }
  if (!node) return;
  if (node->type == S_IFDIR) remove_names(*node);
  named_[name] = node;
  node->names.insert(name);
}

void NodeTable::rename(const Name& from, const Name& to, bool exchange) {
  const NodePtr source = find(from);
  set_name(from, exchange ? find(to) : nullptr);
  set_name(to, source);
}

std::string NodeTable::path_of(const Node& node) const {
  if (node.id == FUSE_ROOT_ID) return "/";
  return node.names.empty() ? "(deleted)" : path_of(*node.names.begin());
}

std::string NodeTable::path_of(const Name& name) const {
  std::string path;
  const Name* step = &name;
  for (unsigned depth = 0; depth < kMaxDepth; ++depth) {
    path.insert(0, "/" + step->text);
    if (step->parent == FUSE_ROOT_ID) return path;
    const NodePtr parent = find(step->parent);
    if (!parent || parent->names.empty()) break;
    step = &*parent->names.begin();
  }
  return "..." + path;
}

}  // namespace claudefs::access::fuse::detail::failover
