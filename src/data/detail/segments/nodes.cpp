#include "data/detail/segments/nodes.h"

#include "cluster/formats.h"
#include "meta/data_path.h"

namespace claudefs::data {

using namespace std::chrono_literals;
constexpr runtime::Duration kAvoidTime = 3s;
constexpr runtime::Duration kRefreshEvery = 1s;

bool Nodes::is_in(const AvoidedUntil& avoided, NodeId node) const {
  const auto at = avoided.find(node);
  return at != avoided.end() && env_.now() < at->second;
}

bool Nodes::is_avoided(NodeId node) const { return is_in(avoided_, node); }

bool Nodes::usable(NodeId node) const {
  if (is_avoided(node)) return false;
  for (const cluster::NodeView& view : router_.map().nodes)
    if (view.id == node) return view.state == cluster::NodeState::up;
  return false;
}
std::vector<NodeId> Nodes::usable() const {
  std::vector<NodeId> out = up();
  std::erase_if(out, [this](NodeId node) { return is_avoided(node); });
  return out;
}
std::vector<NodeId> Nodes::usable_for_store() const {
  std::vector<NodeId> out = usable();
  std::erase_if(out, [this](NodeId node) { return is_in(avoided_for_store_, node); });
  return out;
}
bool Nodes::has_sound_disks(NodeId node) const {
  const cluster::NodeView* view = router_.map().find(node);
  return view != nullptr && view->stats.disk_fault.empty();
}
bool Nodes::writable(NodeId node) const { return has_sound_disks(node) && usable(node); }
std::vector<NodeId> Nodes::writable() const {
  std::vector<NodeId> out = writable_by_map();
  std::erase_if(out, [this](NodeId node) { return is_avoided(node); });
  return out;
}
std::vector<NodeId> Nodes::writable_by_map() const {
  std::vector<NodeId> out;
  for (const cluster::NodeView& view : router_.map().nodes)
    if (view.state == cluster::NodeState::up && view.stats.disk_fault.empty()) out.push_back(view.id);
  return out;
}
std::vector<NodeId> Nodes::up() const {
  std::vector<NodeId> out;
  for (const cluster::NodeView& view : router_.map().nodes)
    if (view.state == cluster::NodeState::up) out.push_back(view.id);
  return out;
}

std::map<NodeId, u64> Nodes::sizes() const {
  std::map<NodeId, u64> out;
  for (const cluster::NodeView& view : router_.map().nodes) out[view.id] = view.stats.shard_bytes_max;
  return out;
}

runtime::Task<void> Nodes::refresh() {
  if (env_.now() - refreshed_ < kRefreshEvery) co_return;
  refreshed_ = env_.now();
  // An old map is good enough: what is missing in it shows when it is used.
  (void)co_await router_.refresh().result();
}

bool Nodes::is_at_level(u32 level) {
  if (level_ < level) level_ = cluster::formats_of(map()).level;
  return level_ >= level;
}

u32 Nodes::segment_bytes(Redundancy wanted) {
  if (env_.now() >= segment_bytes_.until || wanted != segment_bytes_.wanted)
    segment_bytes_ = {layouts().segment_bytes(wanted), wanted, env_.now() + kRefreshEvery};
  return segment_bytes_.bytes;
}

void Nodes::avoid(NodeId node) { avoided_[node] = env_.now() + kAvoidTime; }

void Nodes::note(AvoidedUntil& avoided, NodeId node, const Error& error) {
  switch (error.code) {
    case Errc::unavailable:
    case Errc::connection_lost:
    case Errc::timed_out:
    case Errc::io_error:
      avoided[node] = env_.now() + kAvoidTime;
      break;
    default:  // the node answered, so it is up
      break;
  }
}

}  // namespace claudefs::data
