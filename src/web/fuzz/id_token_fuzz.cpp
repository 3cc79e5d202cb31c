// Goal: no token and no key set crashes the verifier, and nothing passes without the private key.
#include <cstdint>

#include "base/check.h"
#include "web/detail/id_token.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace claudefs::web;
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  const ExpectedClaims expected{"issuer", "client", "nonce", 1000};
  const std::string claims =
      base64url(R"({"iss":"issuer","aud":"client","nonce":"nonce","sub":"s","exp":2000})");
  const Json no_keys = Json::object();
  CFS_CHECK(!verify_id_token(text, no_keys, expected));
  CFS_CHECK(!verify_id_token(base64url(text) + "." + claims + ".AAAA", no_keys, expected));
  const Json keys = {{"keys", Json::array({parse_shallow(text)})}};
  for (const char* header : {R"({"alg":"RS256"})", R"({"alg":"ES256"})"})
    CFS_CHECK(
        !verify_id_token(base64url(header) + "." + claims + "." + std::string(86, 'A'), keys, expected));
  return 0;
}
