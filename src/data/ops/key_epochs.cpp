#include <limits>

#include "codec/subkey.h"
#include "data/detail/keys/records.h"
#include "meta/ops/propose_if_known.h"

namespace claudefs::data {
namespace {

std::string epoch_secret_key(u32 epoch) { return std::string(kEpochSecretPrefix) + big_endian(epoch); }
EpochsRecord load_epochs(const meta::ReadContext& context) {
  return context.load<EpochsRecord>(kEpochsKey).value_or(EpochsRecord{});
}

Result<AddKeyEpoch::Reply> apply_add_key_epoch(meta::ApplyContext& context, const AddKeyEpoch& op) {
  EpochsRecord epochs = load_epochs(context);
  if (epochs.newest == std::numeric_limits<KeyEpoch>::max())
    return fail(Errc::too_big, "all 65,535 key epochs are used");
  context.store(epoch_secret_key(++epochs.newest), op.secret);
  context.store(std::string(kEpochsKey), epochs);
  return AddKeyEpoch::Reply{epochs.newest, context.hlc()};
}

Result<meta::Nothing> apply_activate_key_epoch(meta::ApplyContext& context, const ActivateKeyEpoch& op) {
  const EpochsRecord epochs = load_epochs(context);
  if (op.epoch > epochs.newest) return fail(Errc::not_found, "there is no such key epoch");
  if (op.epoch > epochs.active) context.store(std::string(kEpochsKey), EpochsRecord{epochs.newest, op.epoch});
  return meta::Nothing{};
}

Result<GetKeyEpochs::Reply> read_key_epochs(const meta::ReadContext& context, const GetKeyEpochs& op) {
  const EpochsRecord epochs = load_epochs(context);
  GetKeyEpochs::Reply reply{epochs.active, {}};
  for (u32 epoch = u32{op.known} + 1; epoch <= epochs.active; ++epoch) {
    const auto secret = context.load<codec::SecretKey>(epoch_secret_key(epoch));
    if (!secret) return fail(Errc::corrupt, fmt::format("the secret of key epoch {} is missing", epoch));
    reply.secrets.push_back(codec::derive_subkey(*secret, "claudefs epoch of domain v1", op.domain.bytes));
  }
  return reply;
}

Result<Reencryption::Reply> apply_reencryption(meta::ApplyContext& context, const Reencryption& op) {
  const Reencryption row = context.load<Reencryption>(kReencryptionKey).value_or(Reencryption{});
  context.store(
      std::string(kReencryptionKey),
      Reencryption{std::max(row.wanted, op.wanted), op.wanted > row.wanted ? context.hlc() : row.cutoff,
                   std::max(row.done, op.done)});
  return Reencryption::Reply{context.hlc()};
}

}  // namespace

void register_key_epochs(meta::OperationTable& table) {
  using meta::claims_nothing;
  using meta::propose_if_known;
  table.command<AddKeyEpoch>(apply_add_key_epoch, claims_nothing,
                             {.procedure = propose_if_known<AddKeyEpoch, 3>});
  table.command<ActivateKeyEpoch>(apply_activate_key_epoch, claims_nothing,
                                  {.procedure = propose_if_known<ActivateKeyEpoch, 3>});
  table.command<Reencryption>(apply_reencryption, claims_nothing,
                              {.procedure = propose_if_known<Reencryption, 3>});
  table.query<GetKeyEpochs>(read_key_epochs);
  table.open_to_clients(meta::ClientUse::open, {GetKeyEpochs::kKind});
}

}  // namespace claudefs::data
