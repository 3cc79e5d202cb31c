#include "web/site.h"

#include <fmt/format.h>

#include "base/log.h"
#include "base/user_text.h"
#include "web/detail/assets.h"
#include "web/detail/audit_log.h"
#include "web/detail/tokens.h"
#include "web/detail/unknown_parameters.h"
#include "web/detail/user_routes.h"

namespace claudefs::web {
using http::Request;
using http::Response;
using runtime::Task;
namespace {

constexpr std::string_view kApiPrefix = "/api/v1";
constexpr std::string_view kDescriptionPath = "/api/v1/openapi.json";
constexpr std::string_view kSessionCookie = "__Host-claudefs";
constexpr std::string_view kLoginCookie = "__Host-claudefs-login";
constexpr std::chrono::seconds kLoginLifetime = std::chrono::minutes(10);
constexpr unsigned kMaxRecordedFailuresPerMinute = 20;
constexpr const char* kContentPolicy =
    "default-src 'self'; base-uri 'none'; object-src 'none'; form-action 'none'; frame-ancestors 'none'";

unsigned status_of(Errc code) {
  switch (code) {
    case Errc::invalid_argument:
    case Errc::not_directory:
    case Errc::too_big:
    case Errc::name_too_long:
    case Errc::out_of_range:
      return 400;
    case Errc::access_denied:
    case Errc::not_permitted:
      return 403;
    case Errc::not_found:
      return 404;
    case Errc::exists:
    case Errc::not_empty:
    case Errc::busy:
    case Errc::conflict:
    case Errc::unsupported:
      return 409;
    case Errc::overloaded:
      return 429;
    default:
      return is_retryable(code) ? 503 : 500;
  }
}

Response json_response(const Json& body, unsigned status = 200) {
  return http::make_response(status, to_text(body) + "\n", "application/json");
}

Response error_response(const Error& error, unsigned status) {
  Response response =
      json_response({{"code", claudefs::name_of(error.code)}, {"message", error.text}}, status);
  if (status == 401) response.headers.emplace_back("WWW-Authenticate", "Bearer");
  return response;
}

Response with_cookie(Response response, std::string_view token, std::chrono::seconds lifetime) {
  response.headers.emplace_back("Set-Cookie",
                                fmt::format("{}={}; Max-Age={}; Path=/; Secure; HttpOnly; SameSite=Strict",
                                            kSessionCookie, token, lifetime.count()));
  return response;
}

// Lax, because the provider's redirect is a navigation from another site.
Response with_login_cookie(Response response, std::string_view secret, std::chrono::seconds lifetime) {
  response.headers.emplace_back(
      "Set-Cookie", fmt::format("{}={}; Max-Age={}; Path=/; Secure; HttpOnly; SameSite=Lax", kLoginCookie,
                                secret, lifetime.count()));
  return response;
}

Response redirect_to(std::string location) {
  Response response = http::make_response(303, "");
  response.headers.emplace_back("Location", std::move(location));
  return response;
}

// Pages cannot forge these fields. Sec-Fetch-Site comes first, because a proxy may rewrite Host.
bool is_cross_site(const Request& request) {
  if (const std::string_view site = request.header("sec-fetch-site"); !site.empty())
    return site != "same-origin" && site != "none";
  const std::string_view origin = request.header("origin");
  return !origin.empty() && origin != fmt::format("https://{}", request.header("host"));
}

Result<void> check_role(const User& user, Role needed, bool for_tenants = false) {
  if (!user.tenant.empty() && !for_tenants)
    return fail(Errc::access_denied, "this concerns the whole cluster, and your account belongs to a tenant");
  if (user.role >= needed) return {};
  return fail(Errc::access_denied,
              fmt::format("this needs the role {}, and yours is {}", name_of(needed), name_of(user.role)));
}

// With accounts and tokens, an API token could obtain access that survives its revocation.
Result<void> check_token_use(const Request& request) {
  const bool changes_account =
      request.method != "GET" && (request.path.starts_with("/users") || request.path.starts_with("/session"));
  if (Tokens::id_of(request.bearer_token()).empty() ||
      !(changes_account || request.path.starts_with("/api-tokens")))
    return {};
  return fail(Errc::access_denied, "an API token cannot manage tokens or accounts: sign in with a password");
}

Result<void> check_access(const Request& request, const User& user, const Route& route) {
  TRY(check_token_use(request));
  return check_role(user, route.role, route.for_tenants);
}

Reply read_json(const Request& request, const std::vector<Field>& fields) {
  const std::string text = co_await http::read_all(request.body);
  if (!text.empty() && !request.header("content-type").starts_with("application/json"))
    co_return fail(Errc::invalid_argument, "send the body with Content-Type: application/json");
  const std::string decoded = co_await decode_user_text(text);  // it may come from a file
  co_return parse_body(decoded, fields);
}

// The text may quote the client, whose bytes must not end the field or its quotes.
std::string warning_field(std::string text) {
  constexpr std::size_t kMaxWarningBytes = 300;
  std::ranges::replace_if(text, [](char c) { return c < ' ' || c > '~' || c == '"' || c == '\\'; }, '?');
  return "299 - \"" + text.substr(0, kMaxWarningBytes) + "\"";
}

std::string source_of(const Request& request) { return request.peer.substr(0, request.peer.rfind(':')); }

class SiteImpl final : public Site {
 public:
  SiteImpl(runtime::Env& env, Users& users, const std::string& directory, std::vector<Route> routes,
           std::unique_ptr<OidcClient> oidc, SharedAuditLog* shared)
      : env_(env),
        users_(users),
        sessions_(env, users),
        tokens_(env, users, directory),
        audit_(env, directory, shared),
        routes_(std::move(routes)),
        oidc_(std::move(oidc)) {
    for (Route& route : user_routes(users, sessions_)) add_own_route(std::move(route));
    for (Route& route : tokens_.routes()) add_own_route(std::move(route));
    add_own_route({.method = "GET",
                   .path = "/audit",
                   .role = Role::admin,
                   .handler = std::bind_front(&SiteImpl::list_audit, this),
                   .parameters = {"since", "user", "outcome", "path"}});
  }

  Task<Response> handle(Request request) override {
    const bool is_api = request.path.starts_with(kApiPrefix) && request.path != kDescriptionPath;
    Response response;
    if (is_api) {
      request.path.erase(0, kApiPrefix.size());
      Result<Response> result = co_await handle_api(request);
      response = result ? std::move(*result) : error_response(result.error(), status_of(result.error().code));
    } else {
      response =
          request.path == kDescriptionPath && request.method == "GET" ? describe() : serve_asset(request);
    }
    response.headers.emplace_back("Cache-Control", is_api ? "no-store" : "no-cache");
    response.headers.emplace_back("Content-Security-Policy", kContentPolicy);
    response.headers.emplace_back("X-Content-Type-Options", "nosniff");
    co_return response;
  }

  Task<Result<std::vector<ExpiringToken>>> expiring_tokens() override {
    const std::vector<ApiToken> all = co_await tokens_.live();
    std::vector<ExpiringToken> out;
    for (const ApiToken& token : all)
      if (token.expires != 0) out.push_back({token.id, token.user, token.created, token.expires});
    co_return out;
  }

 private:
  void add_own_route(Route route) {
    if (route.method == "GET") route.parameters.insert(route.parameters.end(), {"q", "offset", "limit"});
    routes_.push_back(std::move(route));
  }

  // The embedded description has the schemas and the site's own routes.
  Response describe() {
    if (description_.empty()) {
      Response embedded = serve_asset({.method = "GET", .path = std::string(kDescriptionPath)});
      if (embedded.status != 200) return embedded;
      Json all = Json::parse(embedded.body.text());
      for (const Route& route : routes_)
        if (route.openapi.is_object()) all["paths"].update(route.openapi, true);
      description_ = to_text(all);
    }
    return http::make_response(200, description_, "application/json; charset=utf-8");
  }

  Task<Result<Response>> handle_api(const Request& request) {
    // The state parameter protects these two, which browsers reach from other sites.
    if (request.method == "GET" && (request.path == kOidcLoginPath || request.path == kOidcCallbackPath))
      co_return co_await single_sign_on(request);
    if (is_cross_site(request)) co_return fail(Errc::access_denied, "requests from other sites are refused");
    const std::string operation = request.method + " " + request.path;
    if (operation == "GET /session/methods") co_return json_response({{"oidc", oidc_ != nullptr}});
    if (operation == "POST /session") co_return co_await sign_in(request);
    const std::string token(request.bearer_token().empty() ? request.cookie(kSessionCookie)
                                                           : request.bearer_token());
    const bool is_api_token = request.bearer_token().starts_with(kTokenPrefix);
    auto step = is_api_token ? tokens_.user_of(token) : sessions_.user_of(token);
    const std::optional<User> user = co_await std::move(step);
    if (!user && is_api_token)
      co_return error_response({Errc::access_denied, "the API token is unknown, revoked or expired"}, 401);
    if (!user) co_return error_response({Errc::access_denied, "sign in first: POST /api/v1/session"}, 401);
    if (operation == "DELETE /session") {
      co_await check_token_use(request);
      sessions_.end(token);
      co_return with_cookie(json_response(Json::object()), "", std::chrono::seconds(0));
    }
    if (operation == "GET /audit/export") co_return co_await export_audit(*user);
    bool path_exists = false;
    for (const Route& route : routes_) {
      const std::optional<std::string> id = match_path(route.path, request.path);
      path_exists = path_exists || id;
      if (!id || route.method != request.method) continue;
      Call call{*user, *id, request.query, Json::object()};
      const http::Fields unknown = take_unknown_parameters(route, call.query);
      Json given = call.query;
      auto step = route.method == "GET" ? run_read(route, request, std::move(call))
                                        : run_change(route, request, std::move(call), unknown, &given);
      const Json reply = co_await std::move(step);
      Response response = json_response(reply);
      if (!unknown.empty()) response.headers.emplace_back("Warning", warning_about(unknown));
      if (route.warnings)
        for (const std::string& warning : route.warnings(given))
          response.headers.emplace_back("Warning", warning_field(warning));
      co_return response;
    }
    co_return error_response({Errc::not_found, "no such operation: see /api/v1/openapi.json"},
                             path_exists ? 405 : 404);
  }

  static Reply run_read(const Route& route, const Request& request, Call call) {
    co_await check_access(request, call.user, route);
    co_return co_await route.handler(std::move(call)).result();
  }

  // The record is written before the change, so that neither a crash nor a full disk can hide one.
  // Adds the body to `given`.
  Reply run_change(const Route& route, const Request& request, Call call, http::Fields unknown, Json* given) {
    Json record = record_of(request, call.user);
    if (const Result<void> allowed = check_access(request, call.user, route); !allowed) {
      co_await record_outcome(std::move(record), "denied", allowed.error().text);
      co_return fail(allowed.error());
    }
    call.body = co_await read_json(request, route.fields);
    given->update(call.body);
    Json& arguments = record["arguments"];
    for (const auto& [name, value] : request.query) arguments[name] = value;
    arguments.update(call.body);
    for (const Field& field : route.fields)
      if (field.type == Field::secret && arguments.contains(field.name)) arguments[field.name] = "(hidden)";
    if (const Result<void> written = co_await audit_.append(record).result(); !written)
      co_return fail(Errc::unavailable,
                     "nothing was changed, because the audit log cannot be written: " + written.error().text);
    Result<Json> result;
    if (const Result<void> ignorable = check_ignorable(route, unknown); !ignorable)
      result = fail(ignorable.error());
    else
      result = co_await route.handler(std::move(call)).result();
    std::string error = result ? "" : result.error().text;
    if (result && route.path == "/api-tokens") arguments["id"] = (*result)["id"];
    co_await record_outcome(std::move(record), result ? "done" : "failed", std::move(error));
    co_return result;
  }

  Task<Result<Response>> sign_in(const Request& request) {
    const std::vector<Field> fields = {{"name", Field::text, true}, {"password", Field::text, true}};
    const Json body = co_await read_json(request, fields);
    const Result<User> user =
        co_await sessions_.check_password(body["name"], body["password"], source_of(request)).result();
    if (!user && user.error().code == Errc::access_denied)
      co_await record_failed_sign_in(request, body["name"]);
    if (!user) co_return error_response(user.error(), user.error().code == Errc::overloaded ? 429 : 401);
    co_await record_outcome(record_of(request, *user), "done", "");
    const std::string token = sessions_.begin(*user);
    Json reply = user_json(*user);
    reply["token"] = token;
    co_return with_cookie(json_response(reply), token, kSessionLifetime);
  }

  // Anybody can cause these, so their rate is limited. An unknown name may be a mistyped password.
  Task<void> record_failed_sign_in(const Request& request, std::string name) {
    if (!co_await users_.find(name)) name = "(unknown)";
    log::warn("web", "wrong user name or password",
              {log::kv("user", name), log::kv("from", source_of(request))});
    if (env_.now() >= failures_reset_) {
      failures_ = 0;
      failures_reset_ = env_.now() + std::chrono::minutes(1);
    }
    if (++failures_ > kMaxRecordedFailuresPerMinute) co_return;
    const User user{.name = std::move(name)};
    co_await record_outcome(record_of(request, user), "denied", "wrong user name or password");
  }

  // A person sees the response, so errors are plain text.
  Task<Response> single_sign_on(const Request& request) {
    if (!oidc_) co_return http::make_response(404, "Single sign-on is not configured.\n");
    auto step = request.path == kOidcLoginPath ? begin_oidc() : finish_oidc(request);
    Result<Response> response = co_await std::move(step).result();
    if (response) co_return std::move(*response);
    const Error& error = response.error();
    log::warn("web", "single sign-on failed",
              {log::kv("from", source_of(request)), log::kv("error", error.text)});
    co_return http::make_response(status_of(error.code),
                                  fmt::format("Single sign-on failed: {}\n", error.text));
  }

  Task<Result<Response>> begin_oidc() {
    const std::string secret = random_secret(env_, 32);
    std::string url = co_await oidc_->authorization_url(secret);
    co_return with_login_cookie(redirect_to(std::move(url)), secret, kLoginLifetime);
  }

  Task<Result<Response>> finish_oidc(const Request& request) {
    const OidcIdentity identity =
        co_await oidc_->finish(std::string(request.cookie(kLoginCookie)), request.query);
    const User user{.name = identity.name, .role = identity.role.value_or(Role::viewer)};
    Json record = record_of(request, user);
    record["arguments"] = {{"subject", identity.subject},
                           {"role", identity.role ? name_of(user.role) : "none"}};
    if (!identity.role) {
      const std::string error =
          fmt::format("{} has no role here, because {}", user.name, identity.role.error().text);
      co_await record_outcome(std::move(record), "denied", error);
      co_return fail(Errc::access_denied, error);
    }
    co_await record_outcome(std::move(record), "done", "");
    // Relative, because a proxy may serve the UI under any path.
    const Response home = with_login_cookie(redirect_to("../../../"), "", std::chrono::seconds(0));
    co_return with_cookie(home, sessions_.begin(user), kSessionLifetime);
  }

  Json record_of(const Request& request, const User& user) {
    Json record = {{"id", random_secret(env_, 8)},
                   {"time", env_.wall_now().ns / 1'000'000'000},
                   {"user", user.name},
                   {"from", source_of(request)},
                   {"action", request.method + " " + request.path.substr(0, 256)},
                   {"arguments", Json::object()},
                   {"outcome", "started"},
                   {"error", ""}};
    const std::string token = Tokens::id_of(request.bearer_token());
    const bool is_sign_in = request.path == "/session" || request.path == kOidcCallbackPath;
    if (!token.empty() && !is_sign_in) record["token"] = token;
    return record;
  }

  Task<void> record_outcome(Json record, const char* outcome, std::string error) {
    record["outcome"] = outcome;
    record["error"] = std::move(error);
    if (const Result<void> written = co_await audit_.append(record); !written)
      log::error("web", "the audit log cannot be written",
                 {log::kv("error", written.error().text), log::kv("record", to_text(record))});
  }

  Reply list_audit(Call call) { co_return page_of(call, co_await audit_.recent(call.query)); }

  Task<Result<Response>> export_audit(User user) {
    co_await check_role(user, Role::admin);
    Response response = http::make_response(200, "", "application/jsonl");
    response.headers.emplace_back("Content-Disposition", "attachment; filename=audit.jsonl");
    response.stream = co_await audit_.stream();
    co_return response;
  }

  runtime::Env& env_;
  Users& users_;
  Sessions sessions_;
  Tokens tokens_;
  AuditLog audit_;
  std::vector<Route> routes_;
  std::string description_;
  const std::unique_ptr<OidcClient> oidc_;  // may be nullptr
  unsigned failures_ = 0;
  runtime::Instant failures_reset_{};
};

}  // namespace

std::unique_ptr<Site> Site::create(runtime::Env& env, Users& users, const std::string& directory,
                                   std::vector<Route> routes, std::unique_ptr<OidcClient> oidc,
                                   SharedAuditLog* shared) {
  return std::make_unique<SiteImpl>(env, users, directory, std::move(routes), std::move(oidc), shared);
}

}  // namespace claudefs::web
