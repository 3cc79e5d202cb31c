#include "meta/tier.h"

#include "meta/detail/keys.h"
#include "meta/hlc.h"
#include "meta/ops/ops.h"
#include "meta/ops/propose_if_known.h"
#include "meta/restored_rows.h"

namespace claudefs::meta {
namespace {

const std::string kTierRow = Key(Table::machine).text("t").take();
constexpr std::size_t kTierTextMost = 256 << 10;  // the certificates of all authorities of the world fit

Result<Nothing> apply_set_tier(ApplyContext& context, const SetTier& op) {
  if (context.shard() != ShardId{0}) return fail(Errc::invalid_argument, "the tier is set in shard 0");
  if (op.place.endpoint.empty() || op.place.bucket.empty())
    return fail(Errc::invalid_argument, "a tier needs an endpoint and a bucket");
  if (op.place.authorities.size() + op.place.prefix.size() + op.credentials.size() > kTierTextMost)
    return fail(Errc::too_big, "the file of certificates is too long: name only those of the store");
  Tier tier = context.load<Tier>(kTierRow).value_or(Tier{});
  if (tier.state != TierState::on || tier.place != op.place)
    tier.since = static_cast<u64>(time_of(context.hlc()).seconds);
  tier.state = TierState::on;
  ++tier.version;
  tier.place = op.place;
  tier.credentials = op.credentials;
  context.store(kTierRow, tier);
  return Nothing{};
}

Result<Nothing> apply_switch_tier(ApplyContext& context, const SwitchTier& op) {
  std::optional<Tier> tier = context.load<Tier>(kTierRow);
  if (!tier || (tier->state == TierState::off && op.state != TierState::off))
    return fail(Errc::not_found, "the cluster has no object store: `claudefs tier set` gives it one");
  tier->state = op.state;
  ++tier->version;
  if (op.state == TierState::off) tier->credentials = {};
  context.store(kTierRow, *tier);
  return Nothing{};
}

Result<Nothing> apply_set_tier_prices(ApplyContext& context, const SetTierPrices& op) {
  std::optional<Tier> tier = context.load<Tier>(kTierRow);
  if (!tier)
    return fail(Errc::not_found, "the cluster has no object store: `claudefs tier set` gives it one");
  if (op.prices.currency.size() > 16) return fail(Errc::invalid_argument, "a currency has a short name");
  tier->prices = op.prices;
  tier->least_days = op.least_days;
  context.store(kTierRow, *tier);
  return Nothing{};
}

Result<Tier> open_tier(const ReadContext& context, const OpenTier&) {
  return context.load<Tier>(kTierRow).value_or(Tier{});
}
Result<Tier> find_tier(const ReadContext& context, const FindTier&) {
  Tier out = context.load<Tier>(kTierRow).value_or(Tier{});
  out.credentials = {};
  return out;
}

}  // namespace

std::optional<Tier> tier_in(const Row& row) {
  if (row.key != kTierRow) return std::nullopt;
  return wire::decode<Tier>(Buffer::copy_of(row.value)).value_or(Tier{});
}

Row tier_row(const Tier& tier) { return {kTierRow, std::string(wire::encode(tier).text())}; }

void register_tier(OperationTable& table) {
  table.command<SetTier>(apply_set_tier, claims_nothing, {.procedure = propose_if_known<SetTier>});
  table.command<SwitchTier>(apply_switch_tier, claims_nothing, {.procedure = propose_if_known<SwitchTier>});
  table.command<SetTierPrices>(apply_set_tier_prices, claims_nothing,
                               {.procedure = propose_if_known<SetTierPrices>});
  table.query<FindTier>(find_tier, claims_nothing);
  table.query<OpenTier>(open_tier, claims_nothing);
}

}  // namespace claudefs::meta
