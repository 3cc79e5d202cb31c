#include "manage/core/store_credentials.h"

#include <arpa/inet.h>

#include <algorithm>
#include <cstring>
#include <ctime>
#include <nlohmann/json.hpp>

#include <fmt/format.h>

#include "base/log.h"
#include "base/percent_encode.h"
#include "manage/local/own_thread.h"
#include "manage/local/process.h"
#include "runtime/thread_signals.h"

namespace claudefs::manage {
using namespace std::chrono_literals;
using runtime::Task;
namespace {

constexpr runtime::Duration kIssuerTimeout = 10s;
constexpr runtime::Duration kCredentialOutputTimeout = 22s;  // the command itself is killed after 20 s
constexpr runtime::Duration kRenewalRetry = 5s;
constexpr runtime::Duration kRenewalWaitMin = 1s;
constexpr runtime::Duration kRenewalWaitMax = 5min;  // in case of a clock step, or keys that end early
constexpr std::size_t kIssuerErrorMax = 300;

bool is_printable_line(std::string_view text) {
  return std::ranges::all_of(text, [](char c) { return c >= ' ' && c <= '~'; });
}

std::string_view without_final_space(std::string_view text) {
  return text.substr(0, text.find_last_not_of(" \t\r\n") + 1);
}

std::string sts_element(std::string_view xml, std::string_view name) {
  const std::string begin = fmt::format("<{}>", name);
  const std::size_t from = xml.find(begin);
  if (from == std::string_view::npos) return "";
  xml.remove_prefix(from + begin.size());
  const std::size_t to = xml.find('<');
  return to == std::string_view::npos ? "" : std::string(xml.substr(0, to));
}

// RFC 3339. A time without a zone is UTC.
std::optional<runtime::WallTime> parse_expiration(std::string text) {
  constexpr std::size_t kDateLength = 10;
  if (text.size() > kDateLength && text[kDateLength] == ' ') text[kDateLength] = 'T';  // as Python prints it
  std::tm time{}, zone{};
  const char* rest = ::strptime(text.c_str(), "%Y-%m-%dT%H:%M:%S", &time);
  if (rest == nullptr) return std::nullopt;
  rest += std::strspn(rest, ".0123456789");
  if (*rest != '\0' && ::strptime(rest, "%z", &zone) == nullptr) return std::nullopt;
  const i64 seconds = std::clamp<i64>(::timegm(&time) - zone.tm_gmtoff, 0, INT64_MAX / 1'000'000'000);
  return runtime::WallTime{seconds * 1'000'000'000};
}

// Keys become header fields of requests.
bool are_usable_keys(const objects::S3Credentials& keys) {
  return !keys.key.empty() && !keys.secret.empty() &&
         (keys.key + keys.secret + keys.token).find_first_of("\r\n") == std::string::npos;
}

// With `for_renewal`, an unreadable Expiration is an error, because nothing would ever renew such keys.
Result<IssuedCredentials> parse_issued_json(const std::string& text, bool for_renewal) {
  const nlohmann::json all = nlohmann::json::parse(text, nullptr, false);
  const auto find = [&all](const char* name) {
    const auto found = all.is_object() ? all.find(name) : all.end();
    return found != all.end() && found->is_string() ? found->get<std::string>() : std::string();
  };
  IssuedCredentials out{{find("AccessKeyId"), find("SecretAccessKey"), find("SessionToken")},
                        parse_expiration(find("Expiration"))};
  if (out.keys.token.empty()) out.keys.token = find("Token");
  if (!are_usable_keys(out.keys))
    return fail(Errc::not_configured, "it does not print JSON with AccessKeyId and SecretAccessKey");
  const auto stated = all.find("Expiration");
  if (for_renewal && !out.expires && stated != all.end() && !stated->is_null() && *stated != "")
    return fail(Errc::not_configured, "its Expiration must have the form 2027-01-31T12:00:00Z");
  return out;
}

// A child of the command may keep the output open, long after the command has ended.
Task<Result<std::string>> credential_process_output(runtime::Env& env, std::string command) {
  const auto printed = std::make_shared<Result<std::string>>();
  const auto run = [printed, command] {
    const sigset_t blocked = runtime::all_signals_but_faults();
    ::pthread_sigmask(SIG_SETMASK, &blocked, nullptr);
    *printed = unattended_output_of(command);
  };
  if (co_await run_on_own_thread(env, kCredentialOutputTimeout, run)) co_return std::move(*printed);
  co_return fail(Errc::timed_out, "a process that it started keeps its output open; redirect that");
}

Task<Result<IssuedCredentials>> fetch_from_process(runtime::Env& env, std::string command, bool attended) {
  Result<std::string> printed;
  if (attended)
    printed = output_of(command);
  else
    printed = co_await credential_process_output(env, std::move(command)).result();
  Result<IssuedCredentials> issued = printed ? parse_issued_json(*printed, !attended) : fail(printed.error());
  co_return issued ? issued : fail(Errc::not_configured, "credential_process: " + issued.error().text);
}

// Returns the body. That of a refusal is not shown whole, because it may repeat a token.
Task<Result<std::string>> ask_issuer(runtime::Http& http, runtime::HttpRequest request) {
  const std::string url = request.url;
  const runtime::HttpReply reply = co_await http.send(std::move(request));
  const std::string_view body = reply.body.text();
  if (reply.status == 200) co_return std::string(without_final_space(body));
  std::string why = sts_element(body, "Code") + " " + sts_element(body, "Message").substr(0, kIssuerErrorMax);
  if (!is_printable_line(why)) why.clear();
  const std::string text = fmt::format("{} answers {} {}", url, reply.status, why);
  co_return fail(Errc::access_denied, std::string(without_final_space(text)));
}

Task<Result<IssuedCredentials>> fetch_web_identity(runtime::Env& env, StoreProfile source) {
  const std::string endpoint = variable_or(
      "AWS_ENDPOINT_URL_STS", sts_endpoint(variable_or("AWS_REGION", variable_or("AWS_DEFAULT_REGION"))));
  const std::string token =
      co_await read_file(source.token_file);  // its issuer replaces it from time to time
  runtime::HttpRequest request{"POST", endpoint, {{"Content-Type", "application/x-www-form-urlencoded"}}, {}};
  request.body.push_back(Buffer::copy_of(fmt::format(
      "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn={}&RoleSessionName={}&WebIdentityToken={}",
      percent_encode(source.role_arn),
      percent_encode(source.session_name.empty() ? "claudefs" : source.session_name),
      percent_encode(without_final_space(token)))));
  runtime::HttpOptions options;
  options.silent_for = kIssuerTimeout;
  const std::unique_ptr<runtime::Http> http = co_await runtime::Http::create(env, options);
  co_return parse_sts_credentials(co_await ask_issuer(*http, std::move(request)));
}

Task<Result<IssuedCredentials>> fetch_container_role(runtime::Env& env) {
  const std::string path = variable_or("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
  runtime::HttpRequest request{
      "GET",
      path.empty() ? variable_or("AWS_CONTAINER_CREDENTIALS_FULL_URI") : "http://169.254.170.2" + path,
      {},
      {}};
  if (!is_container_endpoint(request.url))
    co_return fail(Errc::not_configured,
                   "AWS_CONTAINER_CREDENTIALS_FULL_URI must use HTTPS, loopback, or the agent of ECS or EKS");
  std::string token = variable_or("AWS_CONTAINER_AUTHORIZATION_TOKEN");
  if (const std::string file = variable_or("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"); !file.empty())
    token = co_await read_file(file);
  token.resize(without_final_space(token).size());
  if (!is_printable_line(token))
    co_return fail(Errc::not_configured, "its authorization token is not one line");
  if (!token.empty()) request.fields.push_back({"Authorization", std::move(token)});
  runtime::HttpOptions options;
  options.silent_for = kIssuerTimeout;
  const std::unique_ptr<runtime::Http> http = co_await runtime::Http::create_without_proxy(env, options);
  co_return parse_json_credentials(co_await ask_issuer(*http, std::move(request)));
}

// IMDSv2: a session token, the role's name, its credentials.
Task<Result<IssuedCredentials>> fetch_instance_role(runtime::Env& env, std::string endpoint) {
  if (endpoint.empty()) endpoint = variable_or("AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://169.254.169.254");
  while (endpoint.ends_with('/')) endpoint.pop_back();
  runtime::HttpOptions options;
  options.silent_for = kIssuerTimeout;
  // A proxy would see the secret, or answer with its own role.
  const std::unique_ptr<runtime::Http> http = co_await runtime::Http::create_without_proxy(env, options);
  runtime::HttpRequest request{
      "PUT", endpoint + "/latest/api/token", {{"X-aws-ec2-metadata-token-ttl-seconds", "60"}}, {}};
  const std::string token = co_await ask_issuer(*http, request);
  if (!is_printable_line(token))
    co_return fail(Errc::not_configured, request.url + " sends no session token");
  request = {"GET",
             endpoint + "/latest/meta-data/iam/security-credentials/",
             {{"X-aws-ec2-metadata-token", token}},
             {}};
  const Result<std::string> role = co_await ask_issuer(*http, request).result();
  if (!role) co_return fail(role.error().code, role.error().text + ": attach a role to this instance");
  if (!is_printable_line(*role)) co_return fail(Errc::not_configured, request.url + " names no role");
  request.url += *role;
  co_return parse_json_credentials(co_await ask_issuer(*http, request));
}

}  // namespace

Result<IssuedCredentials> parse_json_credentials(const std::string& text) {
  return parse_issued_json(text, true);
}

Result<IssuedCredentials> parse_sts_credentials(std::string_view text) {
  IssuedCredentials out{{sts_element(text, "AccessKeyId"), sts_element(text, "SecretAccessKey"),
                         sts_element(text, "SessionToken")},
                        parse_expiration(sts_element(text, "Expiration"))};
  if (are_usable_keys(out.keys) && out.expires) return out;
  return fail(Errc::not_configured, "the answer has no credentials: check AWS_ENDPOINT_URL_STS");
}

std::string sts_endpoint(std::string_view region) {
  if (region.empty()) return "https://sts.amazonaws.com";
  const char* const domain = region.starts_with("cn-")     ? "amazonaws.com.cn"
                             : region.starts_with("eusc-") ? "amazonaws.eu"
                                                           : "amazonaws.com";
  return fmt::format("https://sts.{}.{}", region, domain);
}

bool is_container_endpoint(std::string_view url) {
  if (url.starts_with("https://")) return true;
  if (!url.starts_with("http://")) return false;
  url.remove_prefix(7);
  std::string host(url.substr(0, url.find('/')));
  const std::size_t port = host.find_last_not_of("0123456789");
  if (port != host.npos && host[port] == ':') host.resize(port);
  constexpr std::string_view kHosts[] = {"localhost", "[::1]", "169.254.170.2", "169.254.170.23",
                                         "[fd00:ec2::23]"};
  in_addr address{};
  return std::ranges::count(kHosts, host) != 0 ||
         (host.starts_with("127.") && ::inet_pton(AF_INET, host.c_str(), &address) == 1);
}

Task<Result<IssuedCredentials>> fetch_credentials(runtime::Env& env, StoreProfile source, bool attended) {
  if (!source.keys.key.empty()) co_return IssuedCredentials{std::move(source.keys), std::nullopt};
  if (!source.command.empty()) co_return co_await fetch_from_process(env, source.command, attended).result();
  const bool is_web = !source.token_file.empty();
  CFS_CHECK(is_web || source.container_role || source.instance_role);
  Task<Result<IssuedCredentials>> fetch = is_web ? fetch_web_identity(env, source)
                                          : source.container_role
                                              ? fetch_container_role(env)
                                              : fetch_instance_role(env, source.metadata_endpoint);
  Result<IssuedCredentials> issued = co_await std::move(fetch).result();
  if (issued) co_return issued;
  co_return fail(Errc::not_configured, fmt::format("{}: {}",
                                                   is_web                  ? "web identity"
                                                   : source.container_role ? "container role"
                                                                           : "instance role",
                                                   issued.error().text));
}

RenewedCredentials::RenewedCredentials(runtime::Env& env, StoreProfile source,
                                       std::optional<IssuedCredentials> first)
    : env_(env),
      source_(std::move(source)),
      issued_(fail(Errc::unavailable, "their source has not answered yet")),
      scope_(env.executor()) {
  if (first) issued_ = std::move(*first);
  scope_.spawn(renew());
}

Result<objects::S3Credentials> RenewedCredentials::current() const {
  if (!issued_) return fail(issued_.error());
  return issued_->keys;
}

// Halving also suits EC2, which may return the same credentials until five minutes before they expire.
Task<void> RenewedCredentials::renew() {
  bool is_failing = false;
  for (runtime::Instant next_warning; !issued_ || issued_->expires;) {
    runtime::Duration wait = is_failing ? kRenewalRetry : runtime::Duration();
    if (issued_ && !is_failing) {
      const runtime::Duration left(issued_->expires->ns - env_.wall_now().ns);
      wait = left <= 0s ? kRenewalRetry : std::clamp(left / 2, kRenewalWaitMin, kRenewalWaitMax);
    }
    co_await env_.executor().sleep(wait);
    Result<IssuedCredentials> fetched = co_await fetch_credentials(env_, source_, false).result();
    is_failing = !fetched;
    if (is_failing && env_.now() >= next_warning) {
      log::warn("tier", "cannot renew the credentials of the object store",
                {log::kv("error", fetched.error().text)});
      next_warning = env_.now() + 1min;
    }
    if (fetched || !issued_) issued_ = std::move(fetched);
  }
}

}  // namespace claudefs::manage
