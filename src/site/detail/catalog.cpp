#include "site/catalog.h"

#include <fmt/format.h>

#include "base/hex.h"

namespace claudefs::site {
namespace {

constexpr std::size_t kMaxAddresses = 16;

}  // namespace

bool Catalog::is_paired(VolumeId volume) const {
  return std::ranges::any_of(pairs, [&](const auto& pair) { return pair.second.volume == volume; });
}

u64 link_id(std::string_view secret) { return derive_id(fmt::format("link {}", secret)).low; }

// Two clusters often have the same default name.
std::string site_name(const cluster::ClusterMap& map) {
  return map.name + "-" + hex_text(map.id).substr(0, 4);
}

std::vector<std::string> node_addresses(const cluster::ClusterMap& map) {
  std::vector<std::string> addresses;
  for (std::size_t i = 0; i < map.nodes.size(); i += 1 + map.nodes.size() / kMaxAddresses)
    addresses.push_back(map.nodes[i].address);
  return addresses;
}

void learn_addresses(Pair& pair, const std::vector<std::string>& nodes) {
  if (!pair.initiates || nodes.empty()) return;
  pair.addresses.resize(1);
  for (const std::string& address : nodes)
    if (address != pair.addresses.front() && pair.addresses.size() <= kMaxAddresses)
      pair.addresses.push_back(printable(address));
}

std::string printable(std::string_view text) {
  constexpr std::size_t kMaxLength = 1024;
  std::string out(text.substr(0, kMaxLength));
  std::ranges::replace_if(out, [](unsigned char c) { return c < ' ' || c == 0x7f; }, '?');
  return out;
}

Task<Result<void>> remove_pair(cluster::Router* router, u64 link) {
  return update_catalog(router, [link](Catalog& catalog) {
    catalog.pairs.erase(link);
    return Result<void>();
  });
}

Result<Catalog> decode_catalog(std::string_view row) {
  if (row.empty()) return Catalog{};
  TRY_ASSIGN(Catalog catalog, wire::decode<Catalog>(as_bytes(row)));
  for (const auto& [link, seconds] : catalog.recovery_seconds)
    if (catalog.pairs.contains(link)) catalog.pairs.at(link).recovery_seconds = seconds;
  return catalog;
}

Task<Result<Catalog>> load_catalog(cluster::Router* router) {
  co_return decode_catalog((co_await router->call(ShardId{0}, meta::GetSiteCatalog())).value);
}

Task<Result<void>> update_catalog(cluster::Router* router, std::function<Result<void>(Catalog&)> change) {
  for (;;) {
    const meta::SetSiteCatalog row = co_await router->call(ShardId{0}, meta::GetSiteCatalog());
    Catalog catalog = co_await decode_catalog(row.value);
    co_await change(catalog);
    catalog.recovery_seconds.clear();
    for (const auto& [link, pair] : catalog.pairs)
      if (pair.recovery_seconds != kDefaultRecoverySeconds)
        catalog.recovery_seconds[link] = pair.recovery_seconds;
    const auto stored =
        co_await router->call(ShardId{0}, meta::SetSiteCatalog(row.version + 1, wire::encode_text(catalog)))
            .result();
    if (stored) co_return Result<void>();
    if (stored.error().code != Errc::conflict) co_return fail(stored.error());
  }
}

}  // namespace claudefs::site
