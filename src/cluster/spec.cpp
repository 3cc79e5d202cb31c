#include "cluster/spec.h"
#include "base/hex.h"
#include "base/toml.h"

#include "base/cluster_secrets.h"
#include "base/user_text.h"
#include "cluster/address.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <charconv>
#include <set>

namespace claudefs::cluster {
namespace {

constexpr i64 kFormat = 1;
constexpr std::size_t kSecretDigitsMin = 32;
constexpr i64 kTrashHoursMax = 24 * 3660;  // ten years

// Makes errors such as "line 3: cluster.id: ...".
std::unexpected<Error> bad(const toml::node& at, std::string_view key, std::string_view why) {
  return fail(Errc::invalid_argument,
              fmt::format("cluster file: line {}: {}: {}", at.source().begin.line, key, why));
}

bool is_hex(std::string_view text) {
  return std::all_of(text.begin(), text.end(), [](char c) {
    return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f') || (c >= 'A' && c <= 'F');
  });
}
u8 digit(char c) { return static_cast<u8>(c <= '9' ? c - '0' : (c | 0x20) - 'a' + 10); }

Result<const toml::node*> require(const toml::table& table, std::string_view key, std::string_view path) {
  if (const toml::node* node = table.get(key)) return node;
  return bad(table, path, "is missing");
}
Result<std::string> text_at(const toml::table& table, std::string_view key, std::string_view path) {
  TRY_ASSIGN(const toml::node* node, require(table, key, path));
  const auto text = node->value_exact<std::string>();
  if (!text || text->empty()) return bad(*node, path, "must be a text in quotes");
  return *text;
}
Result<i64> number_at(const toml::table& table, std::string_view key, std::string_view path, i64 low,
                      i64 high) {
  TRY_ASSIGN(const toml::node* node, require(table, key, path));
  const auto number = node->value_exact<i64>();
  if (!number || *number < low || *number > high)
    return bad(*node, path, fmt::format("must be a number from {} to {}", low, high));
  return *number;
}
Result<void> only_keys(const toml::table& table, std::initializer_list<std::string_view> known) {
  for (const auto& [key, node] : table)
    if (std::find(known.begin(), known.end(), key.str()) == known.end())
      return bad(node, key.str(), "is not a known key; is it misspelt?");
  return {};
}

Result<NodeSpec> parse_node(const toml::table& table) {
  TRY(only_keys(table, {"id", "address", "rack"}));
  TRY_ASSIGN(const i64 id, number_at(table, "id", "node.id", 1, 65535));
  TRY_ASSIGN(std::string address, text_at(table, "address", "node.address"));
  if (const Result<void> good = check_address(address); !good)
    return bad(*table.get("address"), "node.address", good.error().text);
  NodeSpec out{NodeId{static_cast<u16>(id)}, std::move(address)};
  if (table.contains("rack")) {
    TRY_ASSIGN(out.rack, text_at(table, "rack", "node.rack"));
  }
  return out;
}

Result<void> parse_nodes(const toml::table& root, std::vector<NodeSpec>& out) {
  const toml::node* node = root.get("node");
  if (node == nullptr)
    return bad(root, "node", "is missing: keep at least one [[node]] entry, even that of a removed node");
  const toml::array* list = node->as_array();
  if (list == nullptr || list->empty()) return bad(*node, "node", "must be a list: [[node]]");
  std::set<NodeId> ids;
  std::set<std::string> addresses;
  for (const toml::node& item : *list) {
    const toml::table* table = item.as_table();
    if (table == nullptr) return bad(item, "node", "must be a table: [[node]]");
    TRY_ASSIGN(NodeSpec spec, parse_node(*table));
    if (!ids.insert(spec.id).second) return bad(item, "node.id", fmt::format("{} comes twice", spec.id));
    if (!addresses.insert(spec.address).second)
      return bad(item, "node.address", fmt::format("{} comes twice", spec.address));
    out.push_back(std::move(spec));
  }
  std::sort(out.begin(), out.end(), [](const NodeSpec& a, const NodeSpec& b) { return a.id < b.id; });
  return {};
}

Result<void> parse_client(const toml::table& table, ClusterSpec& out) {
  TRY(only_keys(table, {"certificate", "key", "authority"}));
  net::Credentials own;
  TRY_ASSIGN(own.certificate, text_at(table, "certificate", "client.certificate"));
  TRY_ASSIGN(own.key, text_at(table, "key", "client.key"));
  TRY_ASSIGN(own.authority, text_at(table, "authority", "client.authority"));
  if (const auto facts = net::read_certificate(own.certificate); !facts)
    return bad(*table.get("certificate"), "client.certificate", facts.error().text);
  out.enrolled = std::make_shared<const net::Credentials>(std::move(own));
  return {};
}

Result<void> parse_cluster(const toml::table& table, ClusterSpec& out) {
  TRY(only_keys(table, {"id", "name", "secret", "shards", "trash_hours", "tls", "others"}));
  TRY_ASSIGN(out.name, text_at(table, "name", "cluster.name"));
  TRY_ASSIGN(const std::string id, text_at(table, "id", "cluster.id"));
  if (id.size() != 2 * out.id.size() || !is_hex(id))
    return bad(*table.get("id"), "cluster.id", "must be 32 hexadecimal digits");
  for (std::size_t i = 0; i < out.id.size(); ++i)
    out.id[i] = static_cast<std::byte>(digit(id[2 * i]) << 4 | digit(id[2 * i + 1]));
  if (table.contains("tls")) {
    TRY_ASSIGN(const std::string tls, text_at(table, "tls", "cluster.tls"));
    if (tls != "required") return bad(*table.get("tls"), "cluster.tls", "can only be \"required\"");
    out.tls_only = true;
  }
  if (const toml::node* others = table.get("others")) {
    const toml::array* list = others->as_array();
    if (list == nullptr) return bad(*others, "cluster.others", "must be a list of addresses");
    for (const toml::node& item : *list) {
      const std::string address = item.value_exact<std::string>().value_or("");
      if (const Result<void> good = check_address(address); !good)
        return bad(item, "cluster.others", good.error().text);
      out.others.push_back(address);
    }
  }
  if (out.enrolled) {
    if (table.contains("secret"))
      return bad(*table.get("secret"), "cluster.secret", "stands beside [client]: a client has one of both");
  } else {
    TRY_ASSIGN(out.secret, text_at(table, "secret", "cluster.secret"));
    for (const std::string& secret : ClusterSecrets(out.secret).all())
      if (secret.size() < kSecretDigitsMin || secret.size() % 2 != 0 || !is_hex(secret))
        return bad(
            *table.get("secret"), "cluster.secret",
            fmt::format("must be an even number of hexadecimal digits, at least {}", kSecretDigitsMin));
  }
  TRY_ASSIGN(const i64 shards, number_at(table, "shards", "cluster.shards", 1, 16384));
  out.shards = static_cast<u16>(shards);
  if (table.contains("trash_hours")) {
    TRY_ASSIGN(const i64 hours, number_at(table, "trash_hours", "cluster.trash_hours", 0, kTrashHoursMax));
    out.trash_hours = static_cast<u32>(hours);
  }
  return {};
}

// Writes a TOML basic string.
std::string in_quotes(std::string_view text) {
  std::string out = "\"";
  for (char c : text) {
    if (c == '"' || c == '\\') out.push_back('\\');
    if (static_cast<unsigned char>(c) < 0x20 || c == 0x7f)
      out += fmt::format("\\u{:04x}", static_cast<u8>(c));
    else
      out.push_back(c);
  }
  return out + "\"";
}

// The same for a text of several lines, so that people can read it.
std::string in_lines(std::string_view text) {
  const bool is_plain = std::ranges::all_of(
      text, [](char c) { return c == '\n' || (c >= ' ' && c != 0x7f && c != '"' && c != '\\'); });
  return is_plain ? fmt::format("\"\"\"\n{}\"\"\"", text) : in_quotes(text);
}

u64 mix(u64 x) {
  x += 0x9e3779b97f4a7c15;
  x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9;
  x = (x ^ (x >> 27)) * 0x94d049bb133111eb;
  return x ^ (x >> 31);
}

}  // namespace

namespace {

// Removes the first character of `text`, which is not ASCII, and returns its TOML escape. For invalid UTF-8
// that is an invalid escape, which only a comment may contain.
std::string take_escaped(std::string_view& text) {
  const int length = std::countl_one(static_cast<u8>(text.front()));
  u32 code = static_cast<u8>(text.front()) & (0xffu >> length);
  int taken = 1;
  for (text.remove_prefix(1); taken < length && !text.empty() && (text.front() & 0xc0) == 0x80; ++taken) {
    code = code << 6 | (static_cast<u8>(text.front()) & 0x3fu);
    text.remove_prefix(1);
  }
  return length <= 4 && taken == length && code >= 0x80 ? fmt::format("\\U{:08x}", code) : "\\?";
}

// Turns the file into ASCII, because the parser's behaviour is undefined for some other characters.
Result<std::string> plain_text(std::string_view rest) {
  std::string out;
  char inside = 0;  // what opened the current comment or string
  for (bool escaped = false; !rest.empty();) {
    const char c = rest.front();
    if (static_cast<u8>(c) >= 0x80) {
      if (escaped || (inside != '#' && inside != '"'))
        return fail(Errc::invalid_argument, fmt::format("cluster file: line {}: a character that is not "
                                                        "ASCII must be in a comment or in double quotes",
                                                        1 + std::ranges::count(out, '\n')));
      out += take_escaped(rest);
      continue;
    }
    if (inside == 0 && (c == '#' || c == '"' || c == '\''))
      inside = c;
    else if (!escaped && c == (inside == '#' ? '\n' : inside))
      inside = 0;
    escaped = !escaped && inside == '"' && c == '\\';
    out.push_back(c);
    rest.remove_prefix(1);
  }
  return out;
}

}  // namespace

Result<ClusterSpec> parse_spec(std::string_view file) {
  TRY_ASSIGN(const std::string decoded, decode_user_text(file));
  TRY_ASSIGN(const std::string text, plain_text(decoded));
  const toml::parse_result parsed = toml::parse(text);
  if (!parsed)
    return fail(Errc::invalid_argument,
                fmt::format("cluster file: line {}: {}", parsed.error().source().begin.line,
                            parsed.error().description()));
  const toml::table& root = parsed.table();
  TRY_ASSIGN(const i64 format, number_at(root, "format", "format", 1, INT32_MAX));
  if (format != kFormat)
    return fail(Errc::wrong_version,
                fmt::format("cluster file: format {} needs a newer claudefs; upgrade", format));
  TRY(only_keys(root, {"format", "cluster", "node", "client"}));
  TRY_ASSIGN(const toml::node* cluster, require(root, "cluster", "cluster"));
  if (!cluster->is_table()) return bad(*cluster, "cluster", "must be a table: [cluster]");
  ClusterSpec out;
  if (const toml::node* client = root.get("client")) {
    if (!client->is_table()) return bad(*client, "client", "must be a table: [client]");
    TRY(parse_client(*client->as_table(), out));
  }
  TRY(parse_cluster(*cluster->as_table(), out));
  TRY(parse_nodes(root, out.nodes));
  return out;
}

std::string format_spec(const ClusterSpec& spec) {
  const std::string id = hex_text(spec.id);
  std::string out =
      spec.enrolled
          ? "# A ClaudeFS cluster, for this client alone. It holds the client's private key: mode 0600.\n"
          : "# A ClaudeFS cluster. The same file on every node. It holds the secret: mode 0600.\n";
  out += fmt::format("format = {}\n\n[cluster]\nid = {}\nname = {}\n", kFormat, in_quotes(id),
                     in_quotes(spec.name));
  if (!spec.enrolled) out += fmt::format("secret = {}\n", in_quotes(spec.secret));
  out += fmt::format("shards = {}\ntrash_hours = {}\n", spec.shards, spec.trash_hours);
  if (!spec.others.empty()) {
    std::string list;
    for (const std::string& address : spec.others) list += (list.empty() ? "" : ", ") + in_quotes(address);
    out += fmt::format("others = [{}]\n", list);
  }
  if (spec.tls_only) out += "tls = \"required\"\n";
  if (spec.enrolled)
    out += fmt::format("\n[client]\ncertificate = {}\nkey = {}\nauthority = {}\n",
                       in_lines(spec.enrolled->certificate), in_lines(spec.enrolled->key),
                       in_lines(spec.enrolled->authority));
  for (const NodeSpec& node : spec.nodes) {
    out += fmt::format("\n[[node]]\nid = {}\naddress = {}\n", node.id.value, in_quotes(node.address));
    if (!node.rack.empty()) out += fmt::format("rack = {}\n", in_quotes(node.rack));
  }
  return out;
}

const NodeSpec* ClusterSpec::find(NodeId node) const {
  for (const NodeSpec& spec : nodes)
    if (spec.id == node) return &spec;
  return nullptr;
}

namespace {

bool is_host_character(char c) {
  return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '.' || c == '-' ||
         c == '_';
}

// Returns nothing if `host` may be a host.
std::string_view fault_of_host(std::string_view host) {
  const bool in_brackets = host.size() > 2 && host.front() == '[' && host.back() == ']';
  if (in_brackets || host == "*") return {};
  if (host.find(':') != std::string_view::npos) return ": an IPv6 host needs brackets, as [::1]:7700";
  if (host.empty() || !std::ranges::all_of(host, is_host_character))
    return ": the host has a character that no host name has";
  return {};
}

std::string_view fault_of_port(std::string_view port) {
  u32 number = 0;
  const char* const end = port.data() + port.size();
  const auto [at, error] = std::from_chars(port.data(), end, number);
  if (error == std::errc() && at == end && number >= 1 && number <= 65535) return {};
  return ": the port must be a number from 1 to 65535";
}

}  // namespace

Result<void> check_address(std::string_view address) {
  const auto refuse = [address](std::string_view why) {
    return fail(Errc::invalid_argument, fmt::format("the address '{}' is not HOST:PORT{}", address, why));
  };
  const auto colon = address.rfind(':');
  if (colon == std::string_view::npos || colon == 0 || colon + 1 == address.size()) return refuse("");
  if (address.find(',') != std::string_view::npos) return refuse(": give each address on its own");
  if (const auto fault = fault_of_host(address.substr(0, colon)); !fault.empty()) return refuse(fault);
  if (const auto fault = fault_of_port(address.substr(colon + 1)); !fault.empty()) return refuse(fault);
  return {};
}

Result<void> check_node_address(std::string_view address) {
  TRY(check_address(address));
  const std::string_view host = address.substr(0, address.rfind(':'));
  for (const std::string_view any : {"0.0.0.0", "*", "[::]"})
    if (host == any)
      return fail(
          Errc::invalid_argument,
          fmt::format("the address '{}' stands for every address of whichever machine uses it: give the "
                      "one at which other machines reach this node",
                      address));
  return {};
}

bool is_loopback(std::string_view address) {
  return address.starts_with("127.") || address.starts_with("[::1]") || address.starts_with("localhost:");
}

std::string listen_address(const std::string& wanted, const std::string& own) {
  constexpr std::string_view kOldDefault = "127.0.0.1:7700";
  const bool means_own = wanted.empty() || (wanted == kOldDefault && !is_loopback(own));
  return means_own ? own : wanted;
}

std::vector<NodeId> replicas_of(std::vector<NodeId> nodes, ShardId shard, const Racks& racks,
                                std::size_t count) {
  const u64 seed = mix(u64{shard.value} + 1);
  std::sort(nodes.begin(), nodes.end(), [&](NodeId a, NodeId b) {
    const u64 score_a = mix(seed ^ a.value);
    const u64 score_b = mix(seed ^ b.value);
    return score_a != score_b ? score_a > score_b : a < b;
  });
  return spread_over_racks(nodes, std::min(nodes.size(), count), racks);
}

}  // namespace claudefs::cluster
