// Join tokens for new clients and nodes, for the commands and the REST API. docs/security.md
#pragma once

#include "admin/clients.h"
#include "cluster/spec.h"
#include "meta/client_admin.h"

namespace claudefs::admin {

inline constexpr u64 kMaxTokenMinutes = 7 * 24 * 60;

using JoinToken = meta::ListJoinTokens::Row;

// `rights` are those of a client, or empty for a node. Returns the token, of which only a hash is stored.
runtime::Task<Result<std::string>> create_join_token(Cluster cluster, const cluster::ClusterSpec& spec,
                                                     std::string rights, u64 minutes);
// Returns the address of a node that answers now. Prefers nodes that are expected to stay.
runtime::Task<Result<std::string>> find_join_address(Cluster cluster);

// Both consider only tokens that are neither used nor expired, and only those of `kind` if it is given.
runtime::Task<Result<std::vector<JoinToken>>> list_join_tokens(Cluster cluster,
                                                               std::optional<meta::Enrols> kind);
// `token` is an ID or a whole token. Returns the ID. Errors: not_found.
runtime::Task<Result<std::string>> cancel_join_token(Cluster cluster, std::optional<meta::Enrols> kind,
                                                     std::string token);
nlohmann::json join_token_json(const JoinToken& token);

}  // namespace claudefs::admin
