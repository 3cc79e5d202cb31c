// Every check is part of the command, so the log's order decides which machine gets the last place.
#include "meta/shared_tokens.h"

#include <algorithm>

#include <fmt/format.h>

#include "base/mutant.h"
#include "meta/detail/credentials.h"
#include "meta/detail/records.h"
#include "meta/nodes.h"
#include "meta/ops/propose_if_known.h"
#include "net/ip_network.h"

namespace claudefs::meta {
namespace {

constexpr std::size_t kMaxClientHostBytes = 255;

std::string shared_token_key(const TokenHash& hash) {
  return credential_key(CredentialRow::shared_token).text(as_text(hash)).take();
}
std::string token_machines_key(const TokenHash& hash) {
  return credential_key(CredentialRow::machine).text(as_text(hash)).take();
}
std::string token_machine_key(const TokenHash& hash, const net::IpAddress& address) {
  return token_machines_key(hash) + std::string(address.bytes.begin(), address.bytes.end());
}
std::string shared_client_key(u64 client) {
  return credential_key(CredentialRow::shared_client).be64(client).take();
}

Result<Nothing> apply_make_shared_token(ApplyContext& context, const MakeSharedToken& op) {
  SharedToken token = op.token;
  if (context.shard() != ShardId{0}) return fail(Errc::invalid_argument, "tokens are made at shard 0");
  if (token.machines == 0 || token.machines > kMaxTokenMachines || token.networks.empty() ||
      token.networks.size() > kMaxTokenNetworks)
    return fail(Errc::invalid_argument, fmt::format("a token is for 1 to {} machines in 1 to {} networks",
                                                    kMaxTokenMachines, kMaxTokenNetworks));
  for (const std::string& network : token.networks) TRY(net::IpNetwork::parse(network));
  if (load_shared_token(context, token.hash)) return Nothing{};
  token.made = static_cast<u64>(context.now().seconds);
  token.enrolled = 0;
  // Removing one token for each new one keeps up, and bounds the size of this command.
  const std::vector<SharedToken> all = load_shared_tokens(context);
  const auto ended = std::ranges::find_if(all, [&](const auto& each) { return !each.is_listed(token.made); });
  if (ended != all.end()) remove_shared_token(context, ended->hash);
  context.store(shared_token_key(token.hash), token);
  return Nothing{};
}

bool is_in_token_networks(const SharedToken& token, const net::IpAddress& address) {
  return CFS_MUTANT(meta_token_any_network) || std::ranges::any_of(token.networks, [&](const auto& text) {
           const Result<net::IpNetwork> network = net::IpNetwork::parse(text);
           return network && network->has(address);
         });
}

Result<u64> take_token_place(ApplyContext& context, SharedToken token, const net::IpAddress& address) {
  if (token.enrolled >= token.machines)
    return fail(Errc::access_denied,
                fmt::format("this token is for {} machines, and other addresses have used it up: ask for a "
                            "new one",
                            token.machines));
  if (!CFS_MUTANT(meta_token_forgets_count)) ++token.enrolled;
  const u64 client = context.next(kClientCounter);
  context.store(shared_token_key(token.hash), token);
  context.store(token_machine_key(token.hash, address), NumberRecord{client});
  context.store(shared_client_key(client), NumberRecord{token.until});
  return client;
}

Result<UseToken::Reply> apply_use_shared_token(ApplyContext& context, const UseSharedToken& op) {
  const u64 now = static_cast<u64>(context.now().seconds);
  const std::optional<SharedToken> token = load_shared_token(context, op.hash);
  if (!token || token->until <= now)
    return fail(Errc::access_denied, "the token has expired, or was cancelled: ask for a new one");
  const std::optional<net::IpAddress> address = net::IpAddress::parse(op.address);
  if (!address || !is_in_token_networks(*token, *address))
    return fail(Errc::access_denied,
                fmt::format("this machine connects from {}, which is outside the token's networks: "
                            "`claudefs client tokens` on a node shows them",
                            op.address));
  EnrolledClient client{.rights = token->rights, .since = now};
  if (const auto known = context.load<NumberRecord>(token_machine_key(op.hash, *address))) {
    if (load_nodes(context).value_or(cluster::NodeMap{}).is_revoked(known->value) &&
        !CFS_MUTANT(meta_token_readmits_revoked))
      return fail(Errc::access_denied,
                  fmt::format("client {} at {} was revoked: it needs a new token", known->value, op.address));
    client = context.load<EnrolledClient>(client_key(known->value)).value();
  } else {
    TRY_ASSIGN(client.id, take_token_place(context, *token, *address));
  }
  client.host = fmt::format("{} ({})", op.host.substr(0, kMaxClientHostBytes), op.address);
  context.store(client_key(client.id), client);
  return UseToken::Reply{Enrols::client, client.id, client.rights};
}

}  // namespace

std::optional<SharedToken> load_shared_token(const ReadContext& context, const TokenHash& hash) {
  return context.load<SharedToken>(shared_token_key(hash));
}

std::vector<SharedToken> load_shared_tokens(const ReadContext& context) {
  std::vector<SharedToken> all;
  const std::string prefix = credential_key(CredentialRow::shared_token).take();
  context.scan(prefix, prefix, [&all](std::string_view, std::string_view value) {
    Result<SharedToken> token = wire::decode<SharedToken>(as_bytes(value));
    CFS_CHECK(token.has_value());
    all.push_back(std::move(*token));
    return true;
  });
  return all;
}

void remove_shared_token(ApplyContext& context, const TokenHash& hash) {
  std::vector<std::string> keys = {shared_token_key(hash)};
  const std::string machines = token_machines_key(hash);
  context.scan(machines, machines, [&keys](std::string_view key, std::string_view) {
    keys.emplace_back(key);
    return true;
  });
  for (std::string& key : keys) context.remove(std::move(key));
}

u64 end_of_shared_token(const ReadContext& context, u64 client) {
  return context.load<NumberRecord>(shared_client_key(client)).value_or(NumberRecord{}).value;
}

void register_shared_tokens(OperationTable& table) {
  table.command<MakeSharedToken>(apply_make_shared_token, claims_nothing,
                                 {.procedure = propose_if_known<MakeSharedToken, kSharedTokenLevel>});
  table.command<UseSharedToken>(apply_use_shared_token, claims_nothing,
                                {.procedure = propose_if_known<UseSharedToken, kSharedTokenLevel>});
}

}  // namespace claudefs::meta
