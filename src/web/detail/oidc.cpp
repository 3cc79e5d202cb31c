#include "web/oidc.h"

#include <algorithm>

#include <fmt/format.h>

#include "base/base64.h"
#include "base/percent_encode.h"
#include "net/certificates.h"
#include "web/detail/id_token.h"

namespace claudefs::web {
using runtime::Task;
namespace {

// Requests that wait for a slow provider must not take all of the gateway's connections.
constexpr std::size_t kMaxProviderRequests = 16;
constexpr std::size_t kMaxProviderReplyBytes = 1 << 20;
constexpr std::size_t kMaxNameBytes = 256;
constexpr std::size_t kMaxShownClaimBytes = 1024;

std::string derive(const std::string& secret, const char* purpose) {
  return base64url(as_text(net::sha256(as_bytes(purpose + (" " + secret)))));
}

std::string form_encode(const http::Fields& fields) {
  std::string out;
  for (const auto& [name, value] : fields)
    out += (out.empty() ? "" : "&") + name + "=" + percent_encode(value);
  return out;
}

bool is_visible_ascii(std::string_view text) {
  return std::ranges::all_of(text, [](char c) { return c > ' ' && c < 0x7f; });
}

// Plain HTTP is safe only within this machine.
bool is_secure_url(std::string_view url) {
  if (!is_visible_ascii(url)) return false;
  if (url.starts_with("https://")) return true;
  const std::string_view origin = url.substr(0, url.find('/', std::string_view("http://").size()));
  for (const std::string_view loopback : {"http://127.0.0.1:", "http://localhost:", "http://[::1]:"})
    if (origin.starts_with(loopback))
      return origin.find_first_not_of("0123456789", loopback.size()) == origin.npos;
  return false;
}

std::string without_final_slash(std::string url) {
  if (url.ends_with('/')) url.pop_back();
  return url;
}

// A name such as "realm_access.roles" may be a path. The whole name comes first, as it may be a URL.
const Json* find_claim(const Json& claims, const std::string& name) {
  if (const auto found = claims.find(name); found != claims.end()) return &*found;
  const std::size_t dot = name.find('.');
  const auto outer = claims.find(name.substr(0, dot));
  return outer == claims.end() ? nullptr : find_claim(*outer, name.substr(dot + 1));
}

// Entra ID leaves out the groups of a user who has more than 200, and says so in these claims.
bool has_overage(const Json& claims, const std::string& name) {
  const Json* const elsewhere = find_claim(claims, "_claim_names");
  return (elsewhere != nullptr && elsewhere->contains(name)) ||
         (name == "groups" && claims.contains("hasgroups"));
}

// Some providers send the flag as a string.
bool has_verified_email(const Json& claims) {
  const Json* const verified = find_claim(claims, "email_verified");
  return verified != nullptr && (*verified == true || *verified == "true");
}

std::string name_from_claims(const Json& claims) {
  std::string name;
  for (const char* claim : {"preferred_username", "email", "sub"})
    if (name.empty()) name = string_member(claims, claim);
  return "oidc:" + name.substr(0, kMaxNameBytes);
}

bool takes_basic_auth(const Json& provider) {
  const auto methods = provider.find("token_endpoint_auth_methods_supported");
  return methods == provider.end() ||
         std::count(methods->begin(), methods->end(), "client_secret_basic") != 0;
}

}  // namespace

Result<Role> role_from_claims(const Json& claims, const OidcOptions& options) {
  const std::string& name = options.role_claim;
  const auto none = [](std::string why) { return fail(Errc::access_denied, std::move(why)); };
  const Json* const values = find_claim(claims, name);
  if (values == nullptr && has_overage(claims, name))
    return none(
        "the provider leaves out the groups of a user who has too many: an administrator can assign app "
        "roles there, and set --oidc-role-claim roles");
  if (values == nullptr)
    return none(
        fmt::format("the provider sends no claim '{}': an administrator must add it to the ID token, or "
                    "change --oidc-role-claim",
                    name));
  if (name == "email" && !has_verified_email(claims))
    return none("the provider does not state that the email address is verified");
  const auto has_any = [values](const std::vector<std::string>& wanted) {
    return std::ranges::any_of(wanted, [values](const std::string& value) {
      return values->is_object() ? values->contains(value)
                                 : std::count(values->begin(), values->end(), value) != 0;
    });
  };
  if (has_any(options.admins)) return Role::admin;
  if (has_any(options.operators)) return Role::operator_;
  if (has_any(options.viewers)) return Role::viewer;
  return none(fmt::format("no value of the claim '{}' grants one: {}", name,
                          to_text(*values).substr(0, kMaxShownClaimBytes)));
}

Result<void> check_options(const OidcOptions& options) {
  const auto invalid = [](const char* text) { return fail(Errc::invalid_argument, text); };
  if (!is_secure_url(options.issuer)) return invalid("--oidc-issuer must be an https:// URL");
  if (options.client_id.empty()) return invalid("--oidc-issuer needs --oidc-client-id");
  if (!options.public_url.starts_with("https://") || !is_visible_ascii(options.public_url))
    return invalid("--oidc-issuer needs --public-url, the https:// URL at which browsers reach this gateway");
  if (!(" " + options.scopes + " ").contains(" openid ")) return invalid("--oidc-scopes must include openid");
  if (options.viewers.empty() && options.operators.empty() && options.admins.empty())
    return invalid("nobody could sign in: give --oidc-admins, --oidc-operators or --oidc-viewers");
  return {};
}

OidcClient::OidcClient(runtime::Env& env, std::unique_ptr<runtime::Http> http, OidcOptions options)
    : env_(env),
      http_(std::move(http)),
      options_(std::move(options)),
      requests_(env.executor(), kMaxProviderRequests) {}

std::string OidcClient::redirect_uri() const {
  return fmt::format("{}/api/v1{}", without_final_slash(options_.public_url), kOidcCallbackPath);
}

Reply OidcClient::fetch(runtime::HttpRequest request) {
  const std::string url = request.url;
  if (!is_secure_url(url))
    co_return fail(Errc::unavailable, "the identity provider names an endpoint that is not an https:// URL");
  const auto permit = requests_.try_acquire();
  if (!permit) co_return fail(Errc::overloaded, "too many sign-ins at once: try again");
  request.reply_most = kMaxProviderReplyBytes;
  request.fields.push_back({"Accept", "application/json"});
  const Result<runtime::HttpReply> reply = co_await http_->send(std::move(request)).result();
  if (!reply) co_return fail(Errc::unavailable, "cannot reach the identity provider: " + reply.error().text);
  Json body = parse_shallow(reply->body.text());
  if (reply->status == 200 && body.is_object()) co_return body;
  const std::string error = string_member(body, "error");
  co_return fail(error.empty() ? Errc::unavailable : Errc::access_denied,
                 fmt::format("{} answers with status {}: {}", url, reply->status,
                             error.empty() ? "not the expected JSON; check --oidc-issuer" : error));
}

// Nothing is cached: sign-ins are rare, and so a rotated key applies at once.
Reply OidcClient::discover() {
  runtime::HttpRequest request{"GET",
                               without_final_slash(options_.issuer) + "/.well-known/openid-configuration"};
  Json provider = co_await fetch(std::move(request));
  if (const std::string issuer = string_member(provider, "issuer"); issuer != options_.issuer)
    co_return fail(Errc::unavailable,
                   fmt::format("the identity provider calls itself '{}': --oidc-issuer must match", issuer));
  co_return provider;
}

Task<Result<std::string>> OidcClient::authorization_url(std::string secret) {
  const std::string endpoint = string_member(co_await discover(), "authorization_endpoint");
  if (!is_secure_url(endpoint))
    co_return fail(Errc::unavailable, "the identity provider has no https:// authorization endpoint");
  const std::string verifier = derive(secret, "verifier");
  const http::Fields query = {{"response_type", "code"},
                              {"client_id", options_.client_id},
                              {"redirect_uri", redirect_uri()},
                              {"scope", options_.scopes},
                              {"state", derive(secret, "state")},
                              {"nonce", derive(secret, "nonce")},
                              {"code_challenge", base64url(as_text(net::sha256(as_bytes(verifier))))},
                              {"code_challenge_method", "S256"}};
  co_return endpoint + (endpoint.contains('?') ? "&" : "?") + form_encode(query);
}

Reply OidcClient::redeem(Json provider, std::string code, std::string secret) {
  runtime::HttpRequest request{"POST", string_member(provider, "token_endpoint")};
  request.fields.push_back({"Content-Type", "application/x-www-form-urlencoded"});
  http::Fields form = {{"grant_type", "authorization_code"},
                       {"code", code},
                       {"redirect_uri", redirect_uri()},
                       {"code_verifier", derive(secret, "verifier")}};
  if (!options_.client_secret.empty() && takes_basic_auth(provider)) {
    const std::string pair =
        percent_encode(options_.client_id) + ":" + percent_encode(options_.client_secret);
    request.fields.push_back({"Authorization", "Basic " + to_base64(pair)});
  } else {
    form["client_id"] = options_.client_id;
    if (!options_.client_secret.empty()) form["client_secret"] = options_.client_secret;
  }
  request.body.push_back(Buffer::adopt(form_encode(form)));
  co_return co_await fetch(std::move(request));
}

Reply OidcClient::with_user_info(Json claims, std::string endpoint, std::string access_token) {
  if (endpoint.empty() || !is_visible_ascii(access_token)) co_return claims;
  runtime::HttpRequest request{"GET", std::move(endpoint), {{"Authorization", "Bearer " + access_token}}};
  Json info = co_await fetch(std::move(request));
  if (string_member(info, "sub") != string_member(claims, "sub"))
    co_return fail(Errc::access_denied, "the provider's user information is about another user");
  info.update(claims);
  co_return info;
}

Task<Result<OidcIdentity>> OidcClient::finish(std::string secret, http::Fields query) {
  if (secret.empty() || !http::is_same_secret(query["state"], derive(secret, "state")))
    co_return fail(Errc::access_denied,
                   "this browser did not start this sign-in, or it took too long: try again");
  if (query.contains("error"))
    co_return fail(Errc::access_denied, "the identity provider refuses: " + query["error"]);
  const Json provider = co_await discover();
  const Json tokens = co_await redeem(provider, query["code"], secret);
  runtime::HttpRequest key_request{"GET", string_member(provider, "jwks_uri")};
  const Json keys = co_await fetch(std::move(key_request));
  const ExpectedClaims expected{options_.issuer, options_.client_id, derive(secret, "nonce"),
                                env_.wall_now().ns / 1'000'000'000};
  Json claims = co_await verify_id_token(string_member(tokens, "id_token"), keys, expected);
  // In this flow, a provider may keep all optional claims out of the ID token.
  if (find_claim(claims, options_.role_claim) == nullptr)
    claims = co_await with_user_info(claims, string_member(provider, "userinfo_endpoint"),
                                     string_member(tokens, "access_token"));
  co_return OidcIdentity{name_from_claims(claims), string_member(claims, "sub"),
                         role_from_claims(claims, options_)};
}

}  // namespace claudefs::web
