#include "meta/clients.h"

#include <algorithm>

#include "base/hex.h"
#include "base/mutant.h"
#include "meta/client_admin.h"
#include "meta/detail/credentials.h"
#include "meta/detail/records.h"
#include "meta/hlc.h"
#include "meta/nodes.h"
#include "meta/ops/ops.h"
#include "meta/ops/propose_if_known.h"

namespace claudefs::meta {
namespace {

constexpr std::size_t kClientsInAnswer = 256;

u64 seconds_of(const ApplyContext& context) { return static_cast<u64>(time_of(context.hlc()).seconds); }

Result<Nothing> apply_make_token(ApplyContext& context, const MakeToken& op) {
  if (context.shard() != ShardId{0}) return fail(Errc::invalid_argument, "tokens are made at shard 0");
  const u64 now = seconds_of(context);
  std::vector<std::string> ended;
  const std::string tokens = key_of_table(Table::token);
  context.scan(tokens, tokens, [&](std::string_view key, std::string_view value) {
    const Result<TokenRecord> record = wire::decode<TokenRecord>(as_bytes(value));
    CFS_CHECK(record.has_value());
    if (record->until <= now) ended.emplace_back(key);
    return true;
  });
  for (std::string& key : ended) context.remove(std::move(key));
  if (context.load<TokenRecord>(token_key(op.hash))) return fail(Errc::exists, "this token was made before");
  context.store(token_key(op.hash), TokenRecord{op.enrols, op.rights, op.until, {}, 0});
  return Nothing{};
}

Result<UseToken::Reply> apply_use_token(ApplyContext& context, const UseToken& op) {
  std::optional<TokenRecord> token = context.load<TokenRecord>(token_key(op.hash));
  if (!token || (token->until <= seconds_of(context) && !CFS_MUTANT(meta_token_for_ever)))
    return fail(Errc::access_denied,
                "the token has ended, or was made for another cluster: ask for a new one");
  const bool used = token->used_by != TokenHash{};
  if (used && token->used_by != op.key && !CFS_MUTANT(meta_token_used_twice))
    return fail(Errc::access_denied, "another machine has used this token: each needs its own");
  if (!used) {
    token->used_by = op.key;
    if (token->enrols == Enrols::client) {
      token->client = context.next(kClientCounter);
      context.store(client_key(token->client),
                    EnrolledClient{token->client, token->rights, op.host, seconds_of(context), false});
    }
    context.store(token_key(op.hash), *token);
  }
  return UseToken::Reply{token->enrols, token->client, token->rights};
}

Result<ListClients::Reply> read_clients(const ReadContext& context, const ListClients& op) {
  ListClients::Reply out;
  out.end = true;
  const cluster::NodeMap map = load_nodes(context).value_or(cluster::NodeMap{});
  context.scan(key_of_table(Table::client), client_key(op.after + 1),
               [&](std::string_view, std::string_view value) {
                 Result<EnrolledClient> client = wire::decode<EnrolledClient>(as_bytes(value));
                 CFS_CHECK(client.has_value());
                 if (out.clients.size() == kClientsInAnswer) return out.end = false;
                 client->revoked = map.is_revoked(client->id);
                 out.clients.push_back(std::move(*client));
                 return true;
               });
  return out;
}

Result<Nothing> apply_cancel_join_token(ApplyContext& context, const CancelJoinToken& op) {
  const std::optional<TokenRecord> token = context.load<TokenRecord>(token_key(op.hash));
  if (token && token->used_by != TokenHash{})
    return fail(Errc::invalid_argument, "the token has been used: revoke the client, or remove the node");
  context.remove(token_key(op.hash));
  if (load_shared_token(context, op.hash)) remove_shared_token(context, op.hash);  // none below level 5
  return Nothing{};
}

Result<Nothing> apply_set_client_rights(ApplyContext& context, const SetClientRights& op) {
  std::optional<EnrolledClient> client = context.load<EnrolledClient>(client_key(op.client));
  if (!client) return fail(Errc::not_found, "no such client was ever enrolled");
  client->rights = op.rights;
  context.store(client_key(op.client), *client);
  return Nothing{};
}

}  // namespace

std::string join_token_id(const TokenHash& hash) { return hex_text(hash).substr(0, 12); }

Result<ListJoinTokens::Reply> read_join_tokens(const ReadContext& context, const ListJoinTokens& op) {
  ListJoinTokens::Reply out;
  const std::string prefix = op.only ? token_key(*op.only) : key_of_table(Table::token);
  context.scan(prefix, prefix, [&](std::string_view key, std::string_view value) {
    const Result<TokenRecord> token = wire::decode<TokenRecord>(as_bytes(value));
    CFS_CHECK(token.has_value());
    if (token->used_by != TokenHash{}) return true;
    TokenHash hash{};
    std::ranges::copy(as_bytes(key).last(hash.size()), hash.begin());
    out.tokens.push_back({hash, token->enrols, token->rights, token->until});
    return true;
  });
  if (!op.only)
    out.shared = load_shared_tokens(context);
  else if (std::optional<SharedToken> token = load_shared_token(context, *op.only))
    out.shared.push_back(std::move(*token));
  for (const SharedToken& token : out.shared)
    out.tokens.push_back({token.hash, Enrols::client, token.rights, token.until});
  return out;
}

void register_clients(OperationTable& table) {
  table.query<ListJoinTokens>(read_join_tokens, claims_nothing);
  table.command<CancelJoinToken>(apply_cancel_join_token, claims_nothing,
                                 {.procedure = propose_if_known<CancelJoinToken, 3>});
  table.command<SetClientRights>(apply_set_client_rights, claims_nothing);  // node::NodeKeeper proposes it
  table.command<MakeToken>(apply_make_token, claims_nothing, {.procedure = propose_if_known<MakeToken>});
  table.command<UseToken>(apply_use_token, claims_nothing, {.procedure = propose_if_known<UseToken>});
  table.query<ListClients>(read_clients, claims_nothing);
}

}  // namespace claudefs::meta
