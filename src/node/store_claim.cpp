#include "node/store_claim.h"

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "base/hex.h"

namespace claudefs::node {

using runtime::Task;

constexpr u64 kClaimBytesMax = 4096;
constexpr u64 kGenerationsProbed = 16;  // without a claim; a new store lacks the lists of earlier generations

static std::optional<StoreClaim> parse_claim(std::string_view text) {
  nlohmann::json json = nlohmann::json::parse(text, nullptr, false);
  if (!json.is_object() || !json["cluster"].is_string() || !json["name"].is_string()) return std::nullopt;
  const auto number = [&json](const char* key) {
    return json[key].is_number_unsigned() ? json[key].get<u64>() : 0;
  };
  if (number("generation") > kGenerationMax) return std::nullopt;
  return StoreClaim{json["cluster"].get<std::string>(), json["name"].get<std::string>(), number("generation"),
                    number("first_backup"), json["keys"] == true};
}

Task<Result<std::optional<StoreClaim>>> find_claim(objects::ObjectStore* store) {
  const Result<Buffer> found = co_await store->get(kClaimName, 0, kClaimBytesMax).result();
  if (found) co_return parse_claim(found->text());
  if (!means_lost(found.error())) co_return fail(found.error());
  co_return std::optional<StoreClaim>();
}

Task<Result<void>> write_claim(objects::ObjectStore* store, StoreClaim claim) {
  const nlohmann::json json = {{"cluster", claim.cluster},
                               {"name", claim.name},
                               {"generation", claim.generation},
                               {"first_backup", claim.first_backup},
                               {"keys", claim.has_keys}};
  std::vector<Buffer> content(1, Buffer::copy_of(json.dump() + "\n"));
  co_return co_await store->put(kClaimName, std::move(content)).result();
}

// The next generation's list counts as well: the claim may be lost, or overwritten by a late request.
Task<Result<std::optional<StoreClaim>>> check_store_owner(CopyStore objects, u64 generation) {
  std::optional<StoreClaim> claim = co_await find_claim(&objects.store());
  if (claim && claim->cluster != hex_text(objects.cluster()))
    co_return fail(
        Errc::exists,
        fmt::format("another cluster keeps its data there: \"{}\" ({}). Choose another --prefix, or, if "
                    "that cluster is gone for good, delete the object {}",
                    claim->name, claim->cluster, kClaimName));
  const bool has_successor = co_await objects.has(backup_list(generation + 1));
  if (has_successor || (claim && claim->generation > generation))
    co_return fail(Errc::exists,
                   "a cluster that was restored from the store has taken it over, and may delete "
                   "objects. Copy what you need to that cluster, then shut this one down");
  co_return claim;
}

Task<Result<u64>> newest_generation(CopyStore objects) {
  std::optional<StoreClaim> claim = co_await find_claim(&objects.store());
  if (claim && claim->cluster != hex_text(objects.cluster())) claim.reset();
  u64 newest = claim ? claim->generation : 0;
  for (u64 next = newest + 1; next <= newest + (claim ? 1 : kGenerationsProbed); ++next)
    if (co_await objects.has(backup_list(next))) newest = next;
  co_return newest;
}

Task<Result<std::string>> signs_of_life(CopyStore objects, u64 generation) {
  constexpr u64 kNonceBytes = 12;  // each PUT has a new one
  const std::vector<CopyObject> signs{backup_list(generation), heartbeat_of(generation)};
  std::string out;
  for (const CopyObject& sign : signs) {
    const auto nonce =
        co_await objects.store().get(name_of(objects.cluster(), sign), 0, kNonceBytes).result();
    if (!nonce && !means_lost(nonce.error())) co_return fail(nonce.error());
    if (nonce) out += nonce->text();
  }
  co_return out;
}

}  // namespace claudefs::node
