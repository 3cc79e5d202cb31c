// Where credentials for an object store come from, and their renewal. docs/tier.md#credentials
#pragma once

#include <optional>

#include "objects/s3.h"
#include "runtime/scope.h"

namespace claudefs::manage {

// A profile of the AWS tools. Of several sources, the first one here counts.
struct StoreProfile {
  objects::S3Credentials keys;
  std::string command;                             // credential_process
  std::string token_file, role_arn, session_name;  // web identity
  bool container_role = false;  // ECS and EKS Pod Identity; the environment has the address
  bool instance_role = false;
  std::string metadata_endpoint;  // of the instance role; empty: EC2's
};
// Errors: not_found (it names no source), not_configured (its source is incomplete or not supported).
Result<StoreProfile> read_profile(std::string_view file, std::string_view profile);
// Searches the environment's keys, the profile AWS_PROFILE, and the environment's web identity and container
// role. Contacts nothing. Errors: those of read_profile().
Result<StoreProfile> find_profile();

struct IssuedCredentials {
  objects::S3Credentials keys;
  std::optional<runtime::WallTime> expires;
};
// The JSON of a credential_process or of the instance metadata service. Errors: not_configured
Result<IssuedCredentials> parse_json_credentials(const std::string& text);
// The XML of AssumeRoleWithWebIdentity. Errors: not_configured
Result<IssuedCredentials> parse_sts_credentials(std::string_view text);

std::string sts_endpoint(std::string_view region);  // which may be empty
// Whether a container's token may be sent there: by HTTPS, or to loopback or an agent of ECS or EKS.
bool is_container_endpoint(std::string_view url);

// Only an `attended` credential_process may prompt, and take more than 20 s.
runtime::Task<Result<IssuedCredentials>> fetch_credentials(runtime::Env& env, StoreProfile source,
                                                           bool attended);

// Fetches credentials again whenever half of their remaining lifetime has passed, or five minutes.
class RenewedCredentials {
 public:
  // Without `first`, it starts with a fetch.
  RenewedCredentials(runtime::Env& env, StoreProfile source, std::optional<IssuedCredentials> first);
  // The latest that were issued. Fails only until the first fetch has succeeded.
  Result<objects::S3Credentials> current() const;

 private:
  runtime::Task<void> renew();

  runtime::Env& env_;
  const StoreProfile source_;
  Result<IssuedCredentials> issued_;
  runtime::Scope scope_;
};

}  // namespace claudefs::manage
