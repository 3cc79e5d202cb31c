#include "web/detail/tokens.h"

#include <algorithm>

#include <fmt/format.h>

#include "base/log.h"
#include "base/unit_warnings.h"
#include "base/units.h"
#include "net/certificates.h"
#include "runtime/replace_file.h"
#include "wire/codec.h"

namespace claudefs::web {
using runtime::Task;
namespace {

constexpr std::string_view kTokenSuffix = ".token";
constexpr std::size_t kTokenIdDigits = 16;
constexpr std::size_t kMaxTokenNameBytes = 128;
constexpr std::size_t kMaxTokenFileBytes = 4096;
constexpr std::ptrdiff_t kMaxTokensPerUser = 100;
constexpr u64 kMaxTokenSeconds = u64{3660} * 86'400;

bool is_token_id(std::string_view text) {
  return text.size() == kTokenIdDigits && text.find_first_not_of("0123456789abcdef") == text.npos;
}

bool may_manage(const User& user, const ApiToken& token) {
  return user.name == token.user || (user.role == Role::admin && user.tenant.empty());
}

Json token_json(const ApiToken& token) {
  return {{"id", token.id},
          {"name", token.name},
          {"user", token.user},
          {"role", name_of(token.role)},
          {"tenant", token.tenant.empty() ? Json() : Json(token.tenant)},
          {"created", token.created},
          {"expires", token.expires == 0 ? Json() : Json(token.expires)}};
}

std::vector<std::string> lifetime_warnings(const Json& given) {
  const Json lifetime = given.value("lifetime", Json());
  const std::string warning = lifetime.is_string() ? months_warning(lifetime.get<std::string>()) : "";
  return std::vector<std::string>(warning.empty() ? 0 : 1, warning);
}

Result<ApiToken> requested_token(const Call& call, i64 now) {
  const User& user = call.user;
  if (!user.is_local())
    return fail(Errc::invalid_argument,
                "a token needs a local account, because the gateway would not learn that yours has ended");
  ApiToken token{.name = call.text("name").value_or(""),
                 .user = user.name,
                 .user_salt = user.salt,
                 .tenant = call.text("tenant").value_or(user.tenant),
                 .tenant_id = user.tenant_id,
                 .created = now};
  if (token.name.empty() || token.name.size() > kMaxTokenNameBytes)
    return fail(Errc::invalid_argument, "a token's name has 1 to 128 bytes");
  TRY_ASSIGN(token.role, parse_role(call.text("role").value_or("")));
  if (token.role > user.role)
    return fail(Errc::access_denied,
                fmt::format("a token's role is at most your own, {}", name_of(user.role)));
  if (call.text("tenant") == "")
    return fail(Errc::invalid_argument, "'tenant' is empty: give a value, or leave it out");
  if (!user.may_see(token.tenant)) return fail(Errc::access_denied, "your tokens belong to your own tenant");
  if (const std::optional<std::string> lifetime = call.text("lifetime")) {
    TRY_ASSIGN(const u64 seconds, parse_seconds(*lifetime));
    if (seconds == 0 || seconds > kMaxTokenSeconds)
      return fail(Errc::invalid_argument,
                  "'lifetime' is from one second to ten years; leave it out for no expiry");
    token.expires = now + static_cast<i64>(seconds);
  }
  return token;
}

}  // namespace

std::string Tokens::id_of(std::string_view text) {
  if (!text.starts_with(kTokenPrefix)) return "";
  const std::string_view id = text.substr(kTokenPrefix.size(), kTokenIdDigits);
  return std::string(is_token_id(id) ? id : "");
}

Task<std::optional<User>> Tokens::user_of(std::string text) {
  const Result<ApiToken> token = co_await read(id_of(text));
  const auto hash = net::sha256(as_bytes(text));
  if (!token || !http::is_same_secret(as_text(hash), as_text(token->hash))) co_return std::nullopt;
  Result<User> user = co_await owner_of(*token);
  if (!user) co_return std::nullopt;
  user->role = std::min(user->role, token->role);
  if (user->tenant.empty()) {
    user->tenant = token->tenant;
    user->tenant_id = token->tenant_id;
  }
  co_return *user;
}

std::vector<Route> Tokens::routes() {
  constexpr bool kForTenants = true;
  const std::vector<Field> fields = {
      {"name", Field::text, true}, {"role", Field::text, true}, {"tenant"}, {"lifetime"}};
  Route creation{"POST", "/api-tokens", Role::viewer, std::bind_front(&Tokens::create, this),
                 fields, kForTenants};
  creation.warnings = lifetime_warnings;
  return {
      {"GET", "/api-tokens", Role::viewer, std::bind_front(&Tokens::list, this), {}, kForTenants},
      std::move(creation),
      {"DELETE", "/api-tokens/{}", Role::viewer, std::bind_front(&Tokens::revoke, this), {}, kForTenants}};
}

Task<Result<std::vector<ApiToken>>> Tokens::live() {
  const auto lock = co_await changing_.lock();
  co_return co_await sweep().result();
}

Reply Tokens::list(Call call) {
  std::vector<ApiToken> all = co_await live();
  std::ranges::stable_sort(all, {}, &ApiToken::created);
  Json items = Json::array();
  for (const ApiToken& token : all)
    if (may_manage(call.user, token)) items.push_back(token_json(token));
  co_return page_of(call, std::move(items));
}

Reply Tokens::create(Call call) {
  ApiToken token = co_await requested_token(call, env_.wall_now().ns / 1'000'000'000);
  if (token.tenant != call.user.tenant) token.tenant_id = co_await users_.find_tenant(token.tenant);
  const auto lock = co_await changing_.lock();
  const std::vector<ApiToken> all = co_await sweep();
  if (std::ranges::count(all, token.user, &ApiToken::user) >= kMaxTokensPerUser)
    co_return fail(Errc::conflict, "you have 100 tokens already: revoke some");
  token.id = random_secret(env_, kTokenIdDigits / 2);
  const std::string text = fmt::format("{}{}_{}", kTokenPrefix, token.id, random_secret(env_, 32));
  token.hash = net::sha256(as_bytes(text));
  co_await runtime::replace_file(&env_.disk(), path_of(token.id), wire::encode(token));
  Json reply = token_json(token);
  reply["token"] = text;
  co_return reply;
}

Reply Tokens::revoke(Call call) {
  const auto lock = co_await changing_.lock();
  const Result<ApiToken> token = co_await read(call.id).result();
  if (!token && token.error().code != Errc::not_found) co_return fail(token.error());
  if (!token || !may_manage(call.user, *token))
    co_return fail(Errc::not_found, "you have no token with this ID");
  co_await env_.disk().remove(path_of(call.id));
  co_await env_.disk().sync_directory(directory_);
  co_return Json::object();
}

Task<Result<ApiToken>> Tokens::read(std::string id) {
  if (!is_token_id(id)) co_return fail(Errc::not_found, "this is no token's ID");
  const std::unique_ptr<runtime::File> file =
      co_await env_.disk().open(path_of(id), runtime::OpenMode::read_only);
  Buffer content = Buffer::allocate(kMaxTokenFileBytes);
  const std::size_t size = co_await file->read_at(0, content.mutable_span());
  Result<ApiToken> token = wire::decode<ApiToken>(content.slice(0, size));
  if (!token || token->id != id || token->role > Role::admin)
    co_return fail(Errc::corrupt,
                   fmt::format("{} is damaged: delete it, and create another token", path_of(id)));
  co_return token;
}

Task<Result<User>> Tokens::owner_of(const ApiToken& token) {
  User user = co_await users_.find(token.user);
  const bool has_expired = token.expires != 0 && token.expires <= env_.wall_now().ns / 1'000'000'000;
  if (has_expired || user.salt != token.user_salt) co_return fail(Errc::not_found, "the token has ended");
  co_return user;
}

Task<Result<std::vector<ApiToken>>> Tokens::sweep() {
  std::vector<ApiToken> kept;
  const std::vector<std::string> files = co_await env_.disk().list(directory_);
  for (const std::string& file : files) {
    if (!file.ends_with(kTokenSuffix)) continue;
    Result<ApiToken> token = co_await read(file.substr(0, file.size() - kTokenSuffix.size())).result();
    if (!token) {  // it must not keep the others from being found and revoked
      log::warn("web", "an API token cannot be read", {log::kv("error", token.error().text)});
      continue;
    }
    const Result<User> owner = co_await owner_of(*token).result();
    if (!owner && owner.error().code == Errc::not_found)
      co_await env_.disk().remove(path_of(token->id));
    else
      kept.push_back(std::move(*token));
  }
  co_return kept;
}

std::string Tokens::path_of(const std::string& id) const {
  return fmt::format("{}/{}{}", directory_, id, kTokenSuffix);
}

}  // namespace claudefs::web
