#include "search/query.h"

#include <charconv>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

namespace claudefs::search {
namespace {

u64 rendezvous_score(VolumeId volume, NodeId node) {
  u64 x = (u64{volume.value} << 16 | node.value) * 0x9e3779b97f4a7c15;
  x = (x ^ x >> 32) * 0x9e3779b97f4a7c15;
  return x ^ x >> 32;
}

// Returns 0 unless `text` begins with a valid sequence.
std::size_t utf8_sequence_length(std::string_view text) {
  const auto first = static_cast<u8>(text[0]);
  const auto length = static_cast<std::size_t>(std::countl_one(first));
  if (length == 0) return 1;
  if (length == 1 || length > 4 || length > text.size()) return 0;
  u32 code = first & (0x7f >> length);
  for (const char next : text.substr(1, length - 1)) {
    if ((next & 0xc0) != 0x80) return 0;
    code = code << 6 | (next & 0x3f);
  }
  constexpr u32 kMinCode[] = {0, 0, 0x80, 0x800, 0x10000};
  return code < kMinCode[length] || code > 0x10ffff || (code >= 0xd800 && code <= 0xdfff) ? 0 : length;
}

}  // namespace

const cluster::NodeView* index_node(const cluster::ClusterMap& map, VolumeId volume, bool only_up) {
  const cluster::NodeView* best = nullptr;
  for (const cluster::NodeView& node : map.nodes) {
    if (only_up && node.state != cluster::NodeState::up) continue;
    if (best == nullptr || rendezvous_score(volume, node.id) > rendezvous_score(volume, best->id))
      best = &node;
  }
  return best;
}

Task<Result<ResultPage>> fetch_page(net::Client& rpc, cluster::Router& router, QueryRequest request) {
  if (request.position.job == 0) {
    (void)co_await router.refresh().result();  // if busy nodes answer too late, the last map will do
    if (const cluster::NodeView* node = index_node(router.map(), request.volume))
      request.position.node = node->id;
  }
  const auto node = std::ranges::find(router.map().nodes, request.position.node, &cluster::NodeView::id);
  if (node == router.map().nodes.end())
    co_return fail(Errc::unavailable, "no node serves the index; see `claudefs status`");
  auto reply = co_await net::call(rpc, node->address, request, std::chrono::seconds(20)).result();
  if (reply) co_return std::move(reply->message);
  // A query outlives its connection. If the node is gone, the next call fails.
  if (reply.error().code == Errc::connection_lost && request.position.job != 0)
    co_return ResultPage{request.position};
  if (reply.error().code != Errc::unsupported) co_return fail(reply.error());
  co_return fail(Errc::unsupported, "a node's release has no index; finish the upgrade first");
}

bool Column::is_numeric() const {
  return type.ends_with("INT") || type.ends_with("INTEGER") || type == "DOUBLE" || type == "FLOAT" ||
         (type.starts_with("DECIMAL") && type.ends_with(')'));
}

Result<std::vector<Row>> parse_rows(const ResultPage& page) {
  std::vector<Row> rows;
  for (std::string_view rest = page.rows; !rest.empty();) {
    const std::string_view line = rest.substr(0, rest.find('\n'));
    rest.remove_prefix(std::min(rest.size(), line.size() + 1));
    const nlohmann::json record = nlohmann::json::parse(line, nullptr, false);
    const auto cells = record.find("r");
    if (cells == record.end() || !cells->is_array() || cells->size() != page.columns.size())
      return fail(Errc::corrupt, "the query's result is malformed");
    Row& row = rows.emplace_back();
    for (const nlohmann::json& cell : *cells)
      row.push_back(cell.is_string() ? std::optional(cell.get<std::string>()) : std::nullopt);
  }
  return rows;
}

std::string blob_bytes(std::string_view cell) {
  std::string out;
  while (!cell.empty()) {
    const bool is_escaped = cell.size() >= 4 && cell.starts_with("\\x");
    auto byte = static_cast<u8>(cell[0]);
    if (is_escaped) std::from_chars(cell.data() + 2, cell.data() + 4, byte, 16);
    out += static_cast<char>(byte);
    cell.remove_prefix(is_escaped ? 4 : 1);
  }
  return out;
}

std::string escape_invalid_utf8(std::string_view bytes) {
  std::string out;
  while (!bytes.empty()) {
    const std::size_t length = utf8_sequence_length(bytes);
    if (length == 0) out += fmt::format("\\x{:02x}", static_cast<u8>(bytes[0]));
    out += bytes.substr(0, length);
    bytes.remove_prefix(std::max<std::size_t>(length, 1));
  }
  return out;
}

std::string csv_field(std::string_view text) {
  std::string out = text.find_first_of("=+-@\t\r\n") == text.find_first_not_of(' ') &&
                            text.find_first_not_of(' ') != text.npos
                        ? "\"'"
                        : "\"";
  for (const char c : text) out.append(c == '"' ? 2 : 1, c);
  return out + '"';
}

}  // namespace claudefs::search
