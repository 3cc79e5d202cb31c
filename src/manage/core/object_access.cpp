#include "manage/core/object_access.h"

#include <ctime>

#include <fmt/format.h>

#include "bootstrap/user_file.h"
#include "manage/core/cluster_access.h"
#include "manage/local/ask.h"
#include "manage/local/process.h"

namespace claudefs::manage {
namespace {

Result<objects::S3Credentials> ask_for_credentials() {
  objects::S3Credentials out;
  out.key = ask_line("Access key");
  out.secret = ask_unseen("Secret key");
  if (out.key.empty() || out.secret.empty())
    return fail(Errc::not_configured, "the store needs an access key and its secret key");
  return out;
}

runtime::Task<Result<void>> fetch_first_credentials(runtime::Env& env, StoreAccess& access) {
  IssuedCredentials issued = co_await fetch_credentials(env, access.source, true);
  access.credentials = std::move(issued.keys);
  access.expires = issued.expires;
  co_return Result<void>();
}

void print_expiration(runtime::WallTime expires) {
  constexpr i64 kTimerMinutes = 4;  // of claudefs-renew.timer
  const i64 minutes = std::max<i64>(0, expires.ns / 1'000'000'000 - std::time(nullptr)) / 60;
  fmt::print(stderr, "The credentials expire in {} min{}.\n", minutes,
             minutes < kTimerMinutes ? ", too soon for claudefs-renew.timer: ask for a longer duration" : "");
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
    TRY_ASSIGN(out.authorities, bootstrap::read_user_file(flags.authorities));
    if (!out.authorities.contains("-----BEGIN CERTIFICATE-----"))
      return fail(Errc::invalid_argument,
                  fmt::format("--ca-file: {} has no certificate in PEM form", flags.authorities));
  }
  TRY(find_credentials(out));
  return out;
}

Result<OpenedStore> open_store(runtime::Env& env, const StoreAccess& access) {
  OpenedStore out;
  TRY_ASSIGN(out.http, runtime::Http::create(env, {.authorities = access.authorities}));
  out.credentials = keep_renewed(env, access);
  out.store = open_s3(env, *out.http, access.options, [kept = out.credentials] { return *kept->current(); });
  return out;
}

std::shared_ptr<RenewedCredentials> keep_renewed(runtime::Env& env, const StoreAccess& access) {
  return std::make_shared<RenewedCredentials>(env, access.source,
                                              IssuedCredentials{access.credentials, access.expires});
}

Result<void> find_credentials(StoreAccess& access) {
  Result<StoreProfile> found = find_profile();
  if (!found && found.error().code == Errc::not_found && has_terminal()) {
    TRY_ASSIGN(access.credentials, ask_for_credentials());
    return {};
  }
  if (!found) return fail(Errc::not_configured, found.error().text);
  access.source = std::move(*found);
  access.credentials = access.source.keys;
  if (!access.credentials.key.empty()) return {};
  TRY(run_on_reactor(
      [&access](runtime::Reactor& reactor) { return fetch_first_credentials(reactor.env(), access); }));
  if (access.expires) print_expiration(*access.expires);
  return {};
}

}  // namespace claudefs::manage
