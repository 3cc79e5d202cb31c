// Validates an ID token, as OpenID Connect Core 1.0 requires in section 3.1.3.7.
#pragma once

#include <string>

#include "web/route.h"

namespace claudefs::web {

struct ExpectedClaims {
  std::string issuer, audience, nonce;
  i64 now = 0;  // seconds since 1970
};

// `key_set` is the provider's JWK set. Returns the claims. Errors: access_denied.
Result<Json> verify_id_token(std::string_view token, const Json& key_set, const ExpectedClaims& expected);

std::string base64url(std::string_view bytes);
// Returns an empty string unless `object` has a string of this name.
std::string string_member(const Json& object, const char* name);

}  // namespace claudefs::web
