#include "app/manage/object_access.h"

#include <cstdlib>
#include <cstring>
#include <ctime>
#include <nlohmann/json.hpp>

#include <fmt/format.h>

#include "app/process/ask.h"
#include "app/process/process.h"

namespace claudefs::app {
namespace {

std::string variable(const char* name, std::string otherwise = "") {
  const char* const value = std::getenv(name);
  return value == nullptr || *value == '\0' ? std::move(otherwise) : value;
}

std::string_view trimmed(std::string_view text) {
  const std::size_t from = text.find_first_not_of(" \t\r");
  if (from == std::string_view::npos) return {};
  return text.substr(from, text.find_last_not_of(" \t\r") - from + 1);
}

bool is_whole(const objects::S3Credentials& keys) { return !keys.key.empty() && !keys.secret.empty(); }

Result<objects::S3Credentials> ask_for_credentials() {
  objects::S3Credentials out;
  out.key = ask_line("Access key");
  out.secret = ask_unseen("Secret key");
  if (out.key.empty() || out.secret.empty())
    return fail(Errc::not_configured, "the store needs an access key and its secret key");
  return out;
}

// The credentials file comes first, as with the AWS tools. In the config file, sections have other names.
Result<StoreProfile> find_aws_profile(const std::string& credentials_file) {
  const std::string name = variable("AWS_PROFILE", "default");
  const Result<std::string> file = read_file(credentials_file);
  Result<StoreProfile> found = file ? read_profile(*file, name) : fail(file.error());
  if (found) return found;
  const std::string config =
      read_file(variable("AWS_CONFIG_FILE", variable("HOME", "/root") + "/.aws/config")).value_or("");
  const Result<StoreProfile> configured = read_profile(config, name == "default" ? name : "profile " + name);
  return configured ? configured : found;
}

// `printed` is the output of a credential_process.
void print_expiration(const std::string& printed) {
  constexpr i64 kRenewalMinutes = 20;  // of claudefs-renew.timer
  nlohmann::json all = nlohmann::json::parse(printed, nullptr, false);
  if (!all.is_object() || !all["Expiration"].is_string()) return;
  const std::string text = all["Expiration"].get<std::string>();
  std::tm time{}, zone{};
  const char* rest = ::strptime(text.c_str(), "%Y-%m-%dT%H:%M:%S", &time);
  if (rest == nullptr || ::strptime(rest + std::strspn(rest, ".0123456789"), "%z", &zone) == nullptr) return;
  const i64 minutes = std::max<i64>(0, ::timegm(&time) - zone.tm_gmtoff - std::time(nullptr)) / 60;
  fmt::print(
      stderr, "The credentials expire in {} min{}.\n", minutes,
      minutes <= kRenewalMinutes ? ", too soon for claudefs-renew.timer: ask for a longer duration" : "");
}

}  // namespace

Result<StoreAccess> check_store_flags(const StoreFlags& flags) {
  StoreAccess out;
  out.options = flags.store;
  out.options.bucket_in = flags.bucket_in == "path"   ? objects::BucketIn::path
                          : flags.bucket_in == "host" ? objects::BucketIn::host
                                                      : objects::BucketIn::any;
  out.options.try_for = kTryStoreFor;
  while (out.options.endpoint.ends_with('/')) out.options.endpoint.pop_back();
  TRY(objects::check_options(out.options));
  return out;
}

Result<StoreAccess> find_access(const StoreFlags& flags) {
  TRY_ASSIGN(StoreAccess out, check_store_flags(flags));
  if (!flags.authorities.empty()) {
    TRY_ASSIGN(out.authorities, read_file(flags.authorities));
    if (!out.authorities.contains("-----BEGIN CERTIFICATE-----"))
      return fail(Errc::invalid_argument,
                  fmt::format("--ca-file: {} has no certificate in PEM form", flags.authorities));
  }
  TRY_ASSIGN(out.credentials, find_credentials());
  return out;
}

Result<OpenedStore> open_store(runtime::Env& env, const StoreAccess& access) {
  OpenedStore out;
  TRY_ASSIGN(out.http, runtime::Http::create(env, {.authorities = access.authorities}));
  out.store = open_s3(env, *out.http, access.options, [found = access.credentials] { return found; });
  return out;
}

Result<StoreProfile> read_profile(std::string_view file, std::string_view profile) {
  StoreProfile out;
  bool is_it = false;
  while (!file.empty()) {
    const std::size_t end = std::min(file.find_first_of("\r\n"), file.size());
    const std::string_view line = trimmed(file.substr(0, end));
    file.remove_prefix(std::min(file.size(), end + 1));
    if (line.starts_with('[')) is_it = trimmed(line.substr(1, line.find(']') - 1)) == profile;
    const std::size_t sign = line.find('=');
    if (!is_it || sign == std::string_view::npos || line.starts_with('#')) continue;
    const std::string_view name = trimmed(line.substr(0, sign)), value = trimmed(line.substr(sign + 1));
    if (name == "aws_access_key_id") out.keys.key = value;
    if (name == "aws_secret_access_key") out.keys.secret = value;
    if (name == "aws_session_token") out.keys.token = value;
    if (name == "credential_process") out.command = value;
  }
  if (is_whole(out.keys) || !out.command.empty()) return out;
  return fail(Errc::not_found, fmt::format("no profile \"{}\" with both keys", profile));
}

Result<objects::S3Credentials> parse_printed_keys(const std::string& text) {
  const nlohmann::json all = nlohmann::json::parse(text, nullptr, false);
  const auto find = [&all](const char* name) {
    const auto found = all.is_object() ? all.find(name) : all.end();
    return found != all.end() && found->is_string() ? found->get<std::string>() : std::string();
  };
  const objects::S3Credentials out{find("AccessKeyId"), find("SecretAccessKey"), find("SessionToken")};
  const auto is_line = [](const std::string& value) {
    return value.find_first_of("\r\n") == std::string::npos;
  };
  if (is_whole(out) && is_line(out.key) && is_line(out.secret) && is_line(out.token)) return out;
  return fail(Errc::not_configured, "it does not print JSON with AccessKeyId and SecretAccessKey");
}

Result<objects::S3Credentials> find_credentials() {
  objects::S3Credentials out{variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY"),
                             variable("AWS_SESSION_TOKEN")};
  if (is_whole(out)) return out;
  const std::string path =
      variable("AWS_SHARED_CREDENTIALS_FILE", variable("HOME", "/root") + "/.aws/credentials");
  const Result<StoreProfile> found = find_aws_profile(path);
  if (found && is_whole(found->keys)) return found->keys;
  if (found) {
    TRY_ASSIGN(const std::string printed, output_of(found->command));
    Result<objects::S3Credentials> keys = parse_printed_keys(printed);
    print_expiration(printed);
    return keys ? keys : fail(keys.error().code, fmt::format("`{}`: {}", found->command, keys.error().text));
  }
  if (has_terminal()) return ask_for_credentials();
  return fail(Errc::not_configured,
              fmt::format("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or write them into {} ({})", path,
                          found.error().text));
}

}  // namespace claudefs::app
