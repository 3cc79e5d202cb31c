#include "cluster/node_list.h"

#include <algorithm>

#include "base/log.h"

namespace claudefs::cluster {

namespace {
// These keys lie behind the rows of all shards: docs/formats/metadata.md.
const std::string kMapKey = "\xff\xffn";
const std::string kBirthKey = "\xff\xffo";

struct BirthRow {
  net::Birth birth = net::Birth::none;
  static auto fields(auto& self) { return field_list(self.birth); }
};
}  // namespace

net::TypedReply<NodeMap> ToldNodes::to_reply() const { return {map, wire::encode(BirthRow{birth})}; }

Result<ToldNodes> ToldNodes::from(const net::Reply& reply) {
  TRY_ASSIGN(NodeMap map, wire::decode<NodeMap>(reply.body));
  if (reply.payload.empty()) return ToldNodes{std::move(map), net::Birth::first_release};
  TRY_ASSIGN(const BirthRow row, wire::decode<BirthRow>(reply.payload));
  return ToldNodes{std::move(map), row.birth};
}

runtime::Task<Result<ToldNodes>> ask_nodes(net::Client* client, std::string address,
                                           runtime::Duration timeout) {
  Buffer question = wire::encode(AskNodes());
  const net::Reply reply =
      co_await client->call(std::move(address), AskNodes::kMethod, std::move(question), {}, timeout);
  co_return ToldNodes::from(reply);
}

Result<std::shared_ptr<NodeList>> NodeList::open(store::Kv& kv, const ClusterSpec& spec) {
  std::shared_ptr<NodeList> out(new NodeList(kv, spec));
  TRY_ASSIGN(const std::optional<std::string> row, kv.get(kMapKey));
  NodeMap map = founding_nodes(spec);
  if (row) {
    TRY_ASSIGN(map, wire::decode<NodeMap>(as_bytes(*row)));
    out->birth_ = net::Birth::first_release;  // only that one wrote a map without a birth
  }
  TRY_ASSIGN(const std::optional<std::string> birth_row, kv.get(kBirthKey));
  if (birth_row) {
    TRY_ASSIGN(const BirthRow stored, wire::decode<BirthRow>(as_bytes(*birth_row)));
    out->birth_ = stored.birth;
  }
  out->take(std::move(map));
  return out;
}

runtime::Task<Result<void>> NodeList::learn(NodeMap map) { return learn(ToldNodes{std::move(map), birth_}); }

runtime::Task<Result<void>> NodeList::learn(ToldNodes told) {
  if (conflict(birth_, told.birth)) co_return Result<void>();
  const bool is_born = birth_ == net::Birth::none && told.birth != net::Birth::none;
  const bool is_newer = told.map.epoch > map_.epoch;
  if (!is_born && !is_newer) co_return Result<void>();
  store::KvBatch batch;
  batch.put(kBirthKey, std::string(wire::encode(BirthRow{is_born ? told.birth : birth_}).text()));
  if (is_newer) batch.put(kMapKey, std::string(wire::encode(told.map).text()));
  co_await kv_.write(batch);
  if (is_born) {
    birth_ = told.birth;
    birth_is_durable_ = false;
  }
  if (is_newer) {
    log::info("cluster", "the list of nodes has changed",
              {log::kv("epoch", told.map.epoch), log::kv("nodes", told.map.nodes.size())});
    take(std::move(told.map));
  }
  if (changed_) changed_();
  co_return co_await flush().result();
}

runtime::Task<Result<ToldNodes>> NodeList::tell() {
  if (!birth_is_durable_) co_await flush();
  co_return ToldNodes{map_, birth_};
}

runtime::Task<Result<void>> NodeList::flush() {
  const net::Birth written = birth_;
  co_await kv_.flush();
  if (written == birth_) birth_is_durable_ = true;
  co_return Result<void>();
}

void NodeList::take(NodeMap map) {
  for (NodeEntry& node : map.nodes)
    if (const NodeSpec* listed = spec_.find(node.id)) node.address = listed->address;
  for (const NodeSpec& listed : spec_.nodes)
    if (map.find(listed.id) == nullptr && std::ranges::count(map.former_founders, listed.id) == 0)
      log::warn("cluster",
                "the cluster file lists a node that the cluster does not have: `claudefs cluster add-node` "
                "adds one",
                {log::kv("node", listed.id), log::kv("address", listed.address)});
  map_ = std::move(map);
}

std::string NodeList::address_of(NodeId id) const {
  const NodeEntry* node = map_.find(id);
  return node == nullptr ? std::string() : node->address;
}
}  // namespace claudefs::cluster
