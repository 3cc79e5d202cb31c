#include "node/founding.h"

#include <algorithm>

#include <fmt/format.h>

#include "base/log.h"
#include "base/mutant.h"

namespace claudefs::node {

using namespace std::chrono_literals;
using cluster::ToldNodes;
using net::Birth;
using runtime::Task;

namespace {
// Every node hears of an added node within a second or two.
constexpr runtime::Duration kFindPlaceWithin = 10s;
constexpr runtime::Duration kAskTimeout = 1s;
constexpr runtime::Duration kAskFoundersEvery = 50ms;
constexpr runtime::Duration kStrangerCountsFor = 10s;  // one that runs dials every second

Error not_a_node(NodeId node) {
  return {Errc::not_configured,
          fmt::format(
              "the cluster has no node {}: `claudefs cluster add-node --address HOST:PORT` adds one and says "
              "its number; `claudefs status` lists those that there are",
              node)};
}

// Ids are never reused, and a later node has a higher id than any removed one.
Result<void> check_not_removed(const cluster::NodeMap& map, NodeId node) {
  if (map.find(node) != nullptr || node > map.last) return {};
  return fail(
      Errc::not_configured,
      fmt::format(
          "node {} was removed from the cluster. Disable its service. To add this machine as a new node, "
          "delete its data directories, cluster.toml and server.toml, and run `claudefs setup --join`",
          node));
}
}  // namespace

Founding::Founding(runtime::Env& env, const cluster::ClusterSpec& spec, NodeId self, net::Client& client)
    : env_(env),
      spec_(spec),
      self_(self),
      client_(client),
      stopped_(env.executor()),
      scope_(env.executor()) {}

Task<bool> Founding::ask() {
  std::vector<cluster::NodeSpec> asked;
  for (const cluster::NodeSpec& node : spec_.nodes)
    if (node.id != self_) asked.push_back(node);
  for (const std::string& address : spec_.others) asked.push_back({NodeId{}, address});
  std::vector<Task<Result<ToldNodes>>> questions;
  questions.reserve(asked.size());
  for (const cluster::NodeSpec& node : asked)
    questions.push_back(cluster::ask_nodes(&client_, node.address, kAskTimeout));
  std::vector<Result<ToldNodes>> answers = co_await runtime::join_all(env_.executor(), std::move(questions));
  const auto worth = [](const ToldNodes& told) {
    return std::pair(told.map.epoch, told.birth != Birth::none);
  };
  silent_.clear();
  for (std::size_t i = 0; i < answers.size(); ++i) {
    if (answers[i] && worth(*answers[i]) > worth(told_)) told_ = std::move(*answers[i]);
    if (!answers[i] && asked[i].id != NodeId{})
      silent_ = fmt::format("node {} at {}", asked[i].id, asked[i].address);
  }
  co_return std::ranges::any_of(answers, [](const auto& answer) { return answer.has_value(); });
}

Task<Result<void>> Founding::find_place() {
  bool answered = false;
  for (const runtime::Instant until = env_.now() + kFindPlaceWithin; env_.now() < until;) {
    answered = co_await ask();
    if (told_.map.find(self_) != nullptr) co_return Result<void>();
    co_await check_not_removed(told_.map, self_);
    co_await env_.executor().sleep(500ms);
  }
  if (answered) co_return fail(not_a_node(self_));
  co_return fail(
      Errc::unavailable,
      fmt::format(
          "node {} is not in the cluster file, and none of the nodes there answers to say where its "
          "place is: start them first, or add a running node to `others` under [cluster] in that file",
          self_));
}

// The cluster file names nodes that were added. So the cluster has begun, and founders with new disks must
// not begin it again.
Task<Result<void>> Founding::find_grown_cluster() {
  for (const runtime::Instant until = env_.now() + kFindPlaceWithin; env_.now() < until;) {
    co_await env_.executor().sleep(500ms);
    co_await ask();
    if (told_.map.epoch != 0) co_return co_await nodes_->learn(told_).result();
  }
  co_return fail(
      Errc::unavailable,
      fmt::format(
          "node {} has a new disk, and none of the nodes that were added later answers: start them first. If "
          "all nodes are lost, take `others` out of the cluster file, and empty the .peers file beside it",
          self_));
}

Task<Result<void>> Founding::complete(std::shared_ptr<cluster::NodeList> nodes) {
  nodes_ = std::move(nodes);
  // The node may have had another disk before, and the cluster file may have been changed.
  if (nodes_->map().epoch == 0 && told_.map.epoch == 0) co_await ask();
  co_await nodes_->learn(told_);
  if (nodes_->map().epoch == 0 && !spec_.others.empty()) co_await find_grown_cluster();
  if (nodes_->map().find(self_) != nullptr) co_return Result<void>();
  co_await check_not_removed(nodes_->map(), self_);
  co_await find_place();
  co_return co_await nodes_->learn(told_).result();
}

bool Founding::has_cluster() const { return nodes_->birth() != Birth::none || nodes_->map().epoch != 0; }

std::string Founding::waits_for() const {
  if (!is_needed_ || (has_cluster() && nodes_->is_birth_durable())) return {};
  if (!silent_.empty()) return silent_ + " answers too: start it";
  return fmt::format("node {} has begun the cluster; that one waits for all nodes of the cluster file",
                     nodes_->map().founders().front());
}

Task<Result<void>> Founding::start(runtime::Duration listen, bool holds_data) {
  is_needed_ = true;
  if (has_cluster()) co_return Result<void>();
  if (spec_.nodes.size() == 1) co_return co_await begin_alone(listen, holds_data).result();
  scope_.spawn(meet_founders());
  co_return Result<void>();
}

Task<void> Founding::stop() {
  stopped_.set();
  co_await scope_.join();
}

// The only founder has nobody to ask. If the cluster has grown, a heartbeat brings the map.
Task<Result<void>> Founding::begin_alone(runtime::Duration listen, bool holds_data) {
  if (CFS_MUTANT(node_founder_begins_at_once)) listen = {};
  for (const runtime::Instant until = env_.now() + listen; !has_cluster() && env_.now() < until;)
    co_await env_.executor().sleep(kAskFoundersEvery);
  if (holds_data && !has_cluster())
    co_return fail(Errc::not_configured,
                   fmt::format("node {} has file data, but its Raft log and metadata are missing, and no "
                               "other node answers. Put them back, or start the other nodes. To start an "
                               "empty cluster, empty all of this node's directories",
                               self_));
  co_return co_await begin().result();
}

Task<Result<void>> Founding::begin() {
  if (has_cluster()) co_return Result<void>();
  log::info("cluster", "no node has a cluster yet: it begins now");
  co_return co_await nodes_->learn(ToldNodes{{}, net::make_birth(env_)}).result();
}

// Only the first founder makes a birth, and only when every other one has said that it has none.
Task<void> Founding::meet_founders() {
  do {
    co_await ask();
    Result<void> done = co_await nodes_->learn(told_).result();
    if (done && silent_.empty() && self_ == nodes_->map().founders().front())
      done = co_await begin().result();
    if (!done)
      log::error("cluster", "the metadata store cannot be written: see to its disk, and restart this node",
                 {log::kv("error", done.error().to_string())});
    if (!done || has_cluster()) co_return;
  } while (!co_await stopped_.wait_until(env_.now() + kAskFoundersEvery));
}

std::vector<NodeId> Strangers::lately(runtime::Instant now) const {
  std::vector<NodeId> out;
  for (const auto& [node, at] : last_met_)
    if (now - at < kStrangerCountsFor) out.push_back(node);
  return out;
}

}  // namespace claudefs::node
