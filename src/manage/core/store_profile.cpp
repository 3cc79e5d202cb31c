// Finds the source of a store's credentials in the AWS tools' files and variables.
#include <fmt/format.h>

#include "bootstrap/user_file.h"
#include "manage/core/store_credentials.h"
#include "manage/local/process.h"

namespace claudefs::manage {
namespace {

std::string_view trim_profile_text(std::string_view text) {
  const std::size_t from = text.find_first_not_of(" \t\r");
  if (from == std::string_view::npos) return {};
  return text.substr(from, text.find_last_not_of(" \t\r") - from + 1);
}

// The credentials file comes first, as with the AWS tools. In the config file, sections have other names.
Result<StoreProfile> find_aws_profile(const std::string& credentials_file) {
  const std::string name = variable_or("AWS_PROFILE", "default");
  const Result<std::string> file = bootstrap::read_user_file(credentials_file);
  Result<StoreProfile> found = file ? read_profile(*file, name) : fail(file.error());
  if (!found && found.error().code == Errc::not_configured) return found;
  const std::string config_file =
      variable_or("AWS_CONFIG_FILE", variable_or("HOME", "/root") + "/.aws/config");
  const std::string config = bootstrap::read_user_file(config_file).value_or("");
  Result<StoreProfile> configured = read_profile(config, name == "default" ? name : "profile " + name);
  // A role there replaces the keys of the credentials file.
  if (configured ? !found || !configured->role_arn.empty() : configured.error().code == Errc::not_configured)
    return configured;
  return found;
}

}  // namespace

Result<StoreProfile> read_profile(std::string_view file, std::string_view profile) {
  StoreProfile out;
  bool is_it = false;
  while (!file.empty()) {
    const std::size_t end = std::min(file.find_first_of("\r\n"), file.size());
    const std::string_view line = trim_profile_text(file.substr(0, end));
    file.remove_prefix(std::min(file.size(), end + 1));
    if (line.starts_with('[')) is_it = trim_profile_text(line.substr(1, line.find(']') - 1)) == profile;
    const std::size_t sign = line.find('=');
    if (!is_it || sign == std::string_view::npos || line.starts_with('#')) continue;
    const std::string_view name = trim_profile_text(line.substr(0, sign));
    const std::string_view value = trim_profile_text(line.substr(sign + 1));
    if (name == "aws_access_key_id") out.keys.key = value;
    if (name == "aws_secret_access_key") out.keys.secret = value;
    if (name == "aws_session_token") out.keys.token = value;
    if (name == "credential_process") out.command = value;
    if (name == "web_identity_token_file") out.token_file = value;
    if (name == "role_arn") out.role_arn = value;
    if (name == "role_session_name") out.session_name = value;
    if (name == "credential_source") out.instance_role = value == "Ec2InstanceMetadata";
    if (name == "credential_source") out.container_role = value == "EcsContainer";
    if (name == "ec2_metadata_service_endpoint") out.metadata_endpoint = value;
  }
  if (out.keys.key.empty() || out.keys.secret.empty()) out.keys = {};
  // The AWS tools assume the role, whatever else the profile has. Its keys would act as another user.
  if (!out.role_arn.empty() && out.token_file.empty())
    return fail(Errc::not_configured,
                fmt::format("the profile \"{}\" assumes a second role, which is not supported: remove "
                            "role_arn, or use another profile with a credential_process",
                            profile));
  if (!out.role_arn.empty()) {
    out.keys = {};
    out.command.clear();
    return out;
  }
  if (!out.keys.key.empty() || !out.command.empty()) return out;
  if (!out.token_file.empty())
    return fail(Errc::not_configured,
                fmt::format("the profile \"{}\" needs role_arn beside web_identity_token_file", profile));
  if (out.instance_role || out.container_role) return out;
  return fail(Errc::not_found,
              fmt::format("no profile \"{}\" with both keys, credential_process, web_identity_token_file or "
                          "credential_source",
                          profile));
}

Result<StoreProfile> find_profile() {
  StoreProfile out;
  out.keys = {variable_or("AWS_ACCESS_KEY_ID"), variable_or("AWS_SECRET_ACCESS_KEY"),
              variable_or("AWS_SESSION_TOKEN")};
  if (!out.keys.key.empty() && !out.keys.secret.empty()) return out;
  const std::string path =
      variable_or("AWS_SHARED_CREDENTIALS_FILE", variable_or("HOME", "/root") + "/.aws/credentials");
  Result<StoreProfile> found = find_aws_profile(path);
  if (found || found.error().code == Errc::not_configured) return found;
  out.keys = {};
  out.token_file = variable_or("AWS_WEB_IDENTITY_TOKEN_FILE");
  out.role_arn = variable_or("AWS_ROLE_ARN");
  out.session_name = variable_or("AWS_ROLE_SESSION_NAME");
  if (!out.token_file.empty() && !out.role_arn.empty()) return out;
  if (!variable_or("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI").empty() ||
      !variable_or("AWS_CONTAINER_CREDENTIALS_FULL_URI").empty())
    return StoreProfile{.container_role = true};
  return fail(Errc::not_found,
              fmt::format("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or write them into {} ({})", path,
                          found.error().text));
}

}  // namespace claudefs::manage
