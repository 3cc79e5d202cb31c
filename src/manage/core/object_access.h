// How commands reach an object store: its options, and the keys from where other programs have them.
#pragma once

#include "manage/core/store_credentials.h"
#include "runtime/http.h"

namespace claudefs::manage {

inline constexpr std::chrono::seconds kTryStoreFor{15};  // whoever types the command waits

struct StoreFlags {  // as they stand on the command line
  objects::S3Options store;
  std::string bucket_in = "any";
  std::string authorities;  // a file
};

struct StoreAccess {
  objects::S3Options options;
  std::string authorities;  // PEM text
  objects::S3Credentials credentials;
  std::optional<runtime::WallTime> expires = {};  // if so, `source` renews them
  StoreProfile source = {};
};
// Checks and normalises the options. The result has neither credentials nor certificates.
Result<StoreAccess> check_store_flags(const StoreFlags& flags);
// Checks the options, reads the file, and finds the credentials. Errors name the option or file.
Result<StoreAccess> find_access(const StoreFlags& flags);

struct OpenedStore {
  std::unique_ptr<runtime::Http> http;  // outlives the store
  std::shared_ptr<RenewedCredentials> credentials;
  std::unique_ptr<objects::ObjectStore> store;
};
Result<OpenedStore> open_store(runtime::Env& env, const StoreAccess& access);

// Sets the credentials from find_profile(), or else from the terminal. Call it outside a reactor.
// Errors: not_configured
Result<void> find_credentials(StoreAccess& access);
std::shared_ptr<RenewedCredentials> keep_renewed(runtime::Env& env, const StoreAccess& access);

}  // namespace claudefs::manage
