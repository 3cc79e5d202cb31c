// How commands reach an object store: its options, and the keys from where other programs have them.
#pragma once

#include "app/cli.h"
#include "objects/s3.h"
#include "runtime/http.h"

namespace claudefs::app {

inline constexpr std::chrono::seconds kTryStoreFor{15};  // whoever types the command waits

struct StoreFlags {  // as they stand on the command line
  objects::S3Options store;
  std::string bucket_in = "any";
  std::string authorities;  // a file
};
void add_store_options(CLI::App* command, StoreFlags& flags);  // commands/tier.cpp

struct StoreAccess {
  objects::S3Options options;
  std::string authorities;  // PEM text
  objects::S3Credentials credentials;
};
// Checks and normalises the options. The result has neither credentials nor certificates.
Result<StoreAccess> check_store_flags(const StoreFlags& flags);
// Checks the options, reads the file, and finds the credentials. Errors name the option or file.
Result<StoreAccess> find_access(const StoreFlags& flags);

struct OpenedStore {
  std::unique_ptr<runtime::Http> http;  // outlives the store
  std::unique_ptr<objects::ObjectStore> store;
};
Result<OpenedStore> open_store(runtime::Env& env, const StoreAccess& access);

// From the environment (AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN), or else from the
// profile AWS_PROFILE of the file AWS_SHARED_CREDENTIALS_FILE (~/.aws/credentials) or of a command that it
// names, or else from whoever sits at the terminal. Errors: not_configured
Result<objects::S3Credentials> find_credentials();
// One profile of such a file. Errors: not_found
struct StoreProfile {
  objects::S3Credentials keys;
  std::string command;  // prints them, where there are none
};
Result<StoreProfile> read_profile(std::string_view file, std::string_view profile);
// What such a command prints: an object of JSON with AccessKeyId, SecretAccessKey, and perhaps SessionToken.
// Errors: not_configured
Result<objects::S3Credentials> parse_printed_keys(const std::string& text);

}  // namespace claudefs::app
