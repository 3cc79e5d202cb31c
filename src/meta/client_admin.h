// Administration of tokens and enrolled clients (meta/clients.h), at shard 0. Kinds are on the wire: never
// renumber.
#pragma once

#include <optional>

#include "meta/clients.h"
#include "meta/shared_tokens.h"

namespace claudefs::meta {

std::string join_token_id(const TokenHash& hash);  // for people

struct ListJoinTokens {  // query: the unused and the shared tokens, including expired ones
  static constexpr u16 kKind = 0x01c5;
  struct Row {
    TokenHash hash{};
    Enrols enrols = Enrols::client;
    std::string rights;
    u64 until = 0;  // seconds since 1970
    static auto fields(auto& self) { return field_list(self.hash, self.enrols, self.rights, self.until); }
  };
  struct Reply {
    std::vector<Row> tokens;
    std::vector<SharedToken> shared = {};  // more about those of `tokens` that are shared
    static auto fields(auto& self) { return field_list(self.tokens, self.shared); }
  };
  std::optional<TokenHash> only;
  static auto fields(auto& self) { return field_list(self.only); }
};
// Level 3. It may be repeated. invalid_argument: a single-use token has been used
struct CancelJoinToken {
  static constexpr u16 kKind = 0x01c6;
  using Reply = Nothing;
  TokenHash hash{};
  static auto fields(auto& self) { return field_list(self.hash); }
};
// Level 3. These rights replace those in the client's certificate. not_found, invalid_argument
struct SetClientRights {
  static constexpr u16 kKind = 0x01c7;
  using Reply = Nothing;
  u64 client = 0;
  std::string rights;  // meta/rights.h
  static auto fields(auto& self) { return field_list(self.client, self.rights); }
};

}  // namespace claudefs::meta
