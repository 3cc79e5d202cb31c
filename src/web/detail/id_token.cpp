#include "web/detail/id_token.h"

#include <algorithm>
#include <memory>

#include <fmt/format.h>
#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/param_build.h>
#include <openssl/pem.h>
#include <jwt/algorithm.hpp>  // jwt.hpp does not compile with the C++23 library

#include "base/base64.h"

namespace claudefs::web {
namespace {

constexpr double kClockLeewaySeconds = 60;
constexpr int kMinRsaBits = 2048;
constexpr std::size_t kMaxTokenBytes = 64 << 10;

// Only asymmetric algorithms: with HMAC, a public key could be abused as the secret.
struct Algorithm {
  std::string_view name;
  jwt::verify_func_t verify;
  const char* curve;  // nullptr: RSA
};
constexpr Algorithm kAlgorithms[] = {
    {"RS256", jwt::PEMSign<jwt::algo::RS256>::verify, nullptr},
    {"RS384", jwt::PEMSign<jwt::algo::RS384>::verify, nullptr},
    {"RS512", jwt::PEMSign<jwt::algo::RS512>::verify, nullptr},
    {"ES256", jwt::PEMSign<jwt::algo::ES256>::verify, "P-256"},
    {"ES384", jwt::PEMSign<jwt::algo::ES384>::verify, "P-384"},
    {"ES512", jwt::PEMSign<jwt::algo::ES512>::verify, "P-521"},
};

template <class T, auto kFree>
using Owned = std::unique_ptr<T, std::integral_constant<decltype(kFree), kFree>>;

std::unexpected<Error> bad_token(std::string_view why) {
  return fail(Errc::access_denied, fmt::format("the ID token {}", why));
}

// The library's decoder does not check its input.
bool is_base64url(std::string_view text) {
  return !text.empty() && std::ranges::all_of(text, [](unsigned char c) {
    return std::isalnum(c) != 0 || c == '-' || c == '_';
  });
}

std::string from_base64url(std::string_view text) {
  return is_base64url(text) ? jwt::base64_uri_decode(text.data(), text.size()) : "";
}

Owned<BIGNUM, BN_free> big_number_of(const std::string& bytes) {
  return Owned<BIGNUM, BN_free>(BN_bin2bn(reinterpret_cast<const unsigned char*>(bytes.data()),
                                          static_cast<int>(bytes.size()), nullptr));
}

// Returns the key in PEM form, or an empty string if it does not suit the algorithm.
std::string pem_of(const Json& jwk, const Algorithm& algorithm) {
  const auto member = [&jwk](const char* name) { return from_base64url(string_member(jwk, name)); };
  const bool is_rsa = algorithm.curve == nullptr;
  const char* const type = is_rsa ? "RSA" : "EC";
  if (string_member(jwk, "kty") != type || string_member(jwk, "use") == "enc") return "";
  const Owned<OSSL_PARAM_BLD, OSSL_PARAM_BLD_free> builder(OSSL_PARAM_BLD_new());
  const auto modulus = big_number_of(member("n")), exponent = big_number_of(member("e"));
  const std::string point = "\x04" + member("x") + member("y");
  if (is_rsa) {
    if (BN_num_bits(modulus.get()) < kMinRsaBits) return "";
    OSSL_PARAM_BLD_push_BN(builder.get(), OSSL_PKEY_PARAM_RSA_N, modulus.get());
    OSSL_PARAM_BLD_push_BN(builder.get(), OSSL_PKEY_PARAM_RSA_E, exponent.get());
  } else {
    OSSL_PARAM_BLD_push_utf8_string(builder.get(), OSSL_PKEY_PARAM_GROUP_NAME, algorithm.curve, 0);
    OSSL_PARAM_BLD_push_octet_string(builder.get(), OSSL_PKEY_PARAM_PUB_KEY, point.data(), point.size());
  }
  const Owned<OSSL_PARAM, OSSL_PARAM_free> parameters(OSSL_PARAM_BLD_to_param(builder.get()));
  const Owned<EVP_PKEY_CTX, EVP_PKEY_CTX_free> context(EVP_PKEY_CTX_new_from_name(nullptr, type, nullptr));
  EVP_PKEY* made = nullptr;
  if (EVP_PKEY_fromdata_init(context.get()) != 1 ||
      EVP_PKEY_fromdata(context.get(), &made, EVP_PKEY_PUBLIC_KEY, parameters.get()) != 1)
    return "";
  const Owned<EVP_PKEY, EVP_PKEY_free> key(made);
  const Owned<BIO, BIO_free> memory(BIO_new(BIO_s_mem()));
  if (PEM_write_bio_PUBKEY(memory.get(), key.get()) != 1) return "";
  char* text = nullptr;
  const long size = BIO_get_mem_data(memory.get(), &text);
  return std::string(text, static_cast<std::size_t>(size));
}

Result<void> verify_signature(const Json& header, const std::string& signed_part,
                              const std::string& signature, const Json& key_set) {
  const auto* const algorithm =
      std::ranges::find(kAlgorithms, string_member(header, "alg"), &Algorithm::name);
  if (algorithm == std::end(kAlgorithms))
    return bad_token("has an unsupported algorithm: configure the provider for RS256 or ES256");
  if (header.contains("crit")) return bad_token("needs an unsupported extension");
  if (!key_set.contains("keys") || !is_base64url(signature)) return bad_token("has an invalid signature");
  const std::string key_id = string_member(header, "kid");
  bool is_valid = false;
  for (const Json& jwk : key_set["keys"]) {
    if (is_valid || (!key_id.empty() && string_member(jwk, "kid") != key_id)) continue;
    const std::string pem = pem_of(jwk, *algorithm);
    is_valid = !pem.empty() && algorithm->verify(pem, signed_part, signature).first;
  }
  ERR_clear_error();  // left in the thread's queue, these would fail the next TLS call
  return is_valid ? Result<void>() : bad_token("has an invalid signature");
}

// The library would read the system's clock, and knows no list of audiences.
Result<void> check_claims(const Json& claims, const ExpectedClaims& expected) {
  if (string_member(claims, "iss") != expected.issuer) return bad_token("is from another issuer");
  const auto audience = claims.find("aud");
  const bool is_ours =
      audience != claims.end() && std::count(audience->begin(), audience->end(), expected.audience) != 0;
  const bool names_party = is_ours && (audience->size() > 1 || claims.contains("azp"));
  if (!is_ours || (names_party && string_member(claims, "azp") != expected.audience))
    return bad_token("is for another client");
  const auto seconds_in = [&claims](const char* name) {
    return claims.contains(name) && claims[name].is_number() ? claims[name].get<double>() : 0;
  };
  const auto now = static_cast<double>(expected.now);
  if (seconds_in("exp") + kClockLeewaySeconds <= now) return bad_token("has expired: check the clocks");
  if (seconds_in("nbf") - kClockLeewaySeconds > now) return bad_token("is not valid yet: check the clocks");
  if (string_member(claims, "nonce") != expected.nonce) return bad_token("belongs to another sign-in");
  if (string_member(claims, "sub").empty()) return bad_token("has no subject");
  return {};
}

}  // namespace

std::string base64url(std::string_view bytes) {
  std::string text = to_base64(bytes);
  text.resize(jwt::base64_uri_encode(text.data(), text.size()));
  return text;
}

std::string string_member(const Json& object, const char* name) {
  const auto found = object.find(name);
  return found != object.end() && found->is_string() ? found->get<std::string>() : "";
}

Result<Json> verify_id_token(std::string_view token, const Json& key_set, const ExpectedClaims& expected) {
  if (token.size() > kMaxTokenBytes || std::ranges::count(token, '.') != 2) return bad_token("is malformed");
  const std::size_t first = token.find('.'), last = token.rfind('.');
  const Json header = parse_shallow(from_base64url(token.substr(0, first)));
  Json claims = parse_shallow(from_base64url(token.substr(first + 1, last - first - 1)));
  if (!header.is_object() || !claims.is_object()) return bad_token("is malformed");
  TRY(verify_signature(header, std::string(token.substr(0, last)), std::string(token.substr(last + 1)),
                       key_set));
  TRY(check_claims(claims, expected));
  return claims;
}

}  // namespace claudefs::web
