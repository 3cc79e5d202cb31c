// Join tokens for new clients and nodes, for the commands and the REST API. docs/security.md
#pragma once

#include "admin/clients.h"
#include "cluster/spec.h"
#include "meta/client_admin.h"

namespace claudefs::admin {

inline constexpr u64 kMaxTokenMinutes = 7 * 24 * 60;

inline constexpr u64 kMaxSharedTokenDays = 731;

struct JoinToken : meta::ListJoinTokens::Row {
  std::optional<meta::SharedToken> shared{};
};

// Who may use a token. Without networks it works once, from anywhere.
struct TokenScope {
  std::vector<std::string> networks;
  u32 machines = 1;
};

// `rights` are those of a client, or empty for a node. Returns the token, of which only a hash is stored.
runtime::Task<Result<std::string>> create_join_token(Cluster cluster, const cluster::ClusterSpec& spec,
                                                     std::string rights, u64 minutes, TokenScope scope = {});
// Returns the address of a node that answers now. Prefers nodes that are expected to stay.
runtime::Task<Result<std::string>> find_join_address(Cluster cluster);

// Both consider the tokens that are neither used nor expired, and see meta::SharedToken::is_listed(). They
// take only those of `kind` if it is given.
runtime::Task<Result<std::vector<JoinToken>>> list_join_tokens(Cluster cluster,
                                                               std::optional<meta::Enrols> kind);
// `token` is an ID or a whole token. Returns the ID. Errors: not_found.
runtime::Task<Result<std::string>> cancel_join_token(Cluster cluster, std::optional<meta::Enrols> kind,
                                                     std::string token);
nlohmann::json join_token_json(const JoinToken& token);

}  // namespace claudefs::admin
