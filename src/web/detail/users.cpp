#include "web/users.h"

#include <utility>

#include <fmt/format.h>
#include <openssl/evp.h>

#include "base/hex.h"
#include "http/message.h"
#include "runtime/replace_file.h"
#include "wire/codec.h"

namespace claudefs::web {
using runtime::Task;
namespace {

constexpr std::string_view kRoleNames[] = {"viewer", "operator", "admin"};
constexpr std::string_view kUserSuffix = ".user";
constexpr std::size_t kMinPasswordBytes = 12;
constexpr std::size_t kMaxUserFileBytes = 4096;

}  // namespace

std::string_view name_of(Role role) { return kRoleNames[std::to_underlying(role)]; }

Result<Role> parse_role(std::string_view name) {
  for (const Role role : {Role::viewer, Role::operator_, Role::admin})
    if (name_of(role) == name) return role;
  return fail(Errc::invalid_argument, "the role must be viewer, operator or admin");
}

std::string random_secret(runtime::Env& env, std::size_t bytes) {
  std::vector<std::byte> secret(bytes);
  env.random().fill_secret(secret);
  return hex_text(secret);
}

Result<std::string> Users::path_of(const std::string& name) const {
  if (name.empty() || name.size() > 64 || name.starts_with('.') ||
      name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789._@-") != std::string::npos)
    return fail(Errc::invalid_argument,
                "a user name has 1 to 64 of a-z, 0-9, '_', '@', '-' and, except first, '.'");
  return fmt::format("{}/{}{}", directory_, name, kUserSuffix);
}

Task<Result<u32>> Users::find_tenant(std::string name) {
  if (!find_tenant_) co_return fail(Errc::unsupported, "this gateway knows no tenants");
  co_return co_await find_tenant_(std::move(name));
}

Task<Result<std::vector<User>>> Users::list() {
  std::vector<User> all;
  const std::vector<std::string> files = co_await env_.disk().list(directory_);
  for (const std::string& file : files)
    if (file.ends_with(kUserSuffix))
      all.push_back(co_await find(file.substr(0, file.size() - kUserSuffix.size())));
  co_return all;
}

Task<Result<User>> Users::find(std::string name) {
  const std::string path = co_await path_of(name);
  const auto file = co_await env_.disk().open(path, runtime::OpenMode::read_only).result();
  if (!file && file.error().code == Errc::not_found)
    co_return fail(Errc::not_found, fmt::format("there is no user '{}'", name));
  if (!file) co_return fail(file.error());
  Buffer content = Buffer::allocate(kMaxUserFileBytes);
  const std::size_t size = co_await (*file)->read_at(0, content.mutable_span());
  Result<User> user = wire::decode<User>(content.slice(0, size));
  if (!user || user->name != name || user->role > Role::admin)
    co_return fail(Errc::corrupt, fmt::format("{} is damaged: delete it, and add the user again", path));
  co_return user;
}

Task<std::optional<User>> Users::verify(std::string name, std::string password) {
  const Result<User> user = co_await find(std::move(name));
  const User unknown{.scrypt_cost = scrypt_cost_};
  const auto hash = co_await hash_password(user.value_or(unknown), std::move(password));
  if (!user || !hash || !http::is_same_secret(as_text(*hash), as_text(user->hash))) co_return std::nullopt;
  co_return *user;
}

Task<Result<User>> Users::save(std::string name, std::optional<Role> role,
                               std::optional<std::string> password, std::optional<std::string> tenant) {
  const std::string path = co_await path_of(name);
  if (password && password->size() < kMinPasswordBytes)
    co_return fail(Errc::invalid_argument,
                   fmt::format("a password needs at least {} characters", kMinPasswordBytes));
  User user{.name = name, .tenant = tenant.value_or("")};
  if (!user.tenant.empty()) user.tenant_id = co_await find_tenant(user.tenant);
  const auto lock = co_await changing_.lock();
  if (!role || !password || !tenant) user = co_await find(name);
  user.role = role.value_or(user.role);
  if (password) {
    user.scrypt_cost = scrypt_cost_;
    user.salt = random_secret(env_, 16);
    user.hash = co_await hash_password(user, *password);
  }
  co_await runtime::replace_file(&env_.disk(), path, wire::encode(user));
  co_return user;
}

Task<Result<void>> Users::erase(std::string name) {
  const std::string path = co_await path_of(name);
  const auto lock = co_await changing_.lock();
  co_await find(name);
  co_await env_.disk().remove(path);
  co_return co_await env_.disk().sync_directory(directory_).result();
}

Task<Result<std::array<std::byte, 32>>> Users::hash_password(User user, std::string password) {
  constexpr u64 kBlockSize = 8, kParallelism = 3, kMaxMemory = 256u << 20;
  std::array<std::byte, 32> hash{};
  bool ok = false;
  const auto lock = co_await hashing_.lock();
  co_await env_.offload().run([&] {
    ok = EVP_PBE_scrypt(password.data(), password.size(),
                        reinterpret_cast<const unsigned char*>(user.salt.data()), user.salt.size(),
                        user.scrypt_cost, kBlockSize, kParallelism, kMaxMemory,
                        reinterpret_cast<unsigned char*>(hash.data()), hash.size()) == 1;
  });
  if (!ok) co_return fail(Errc::io_error, "OpenSSL cannot hash the password with scrypt");
  co_return hash;
}

}  // namespace claudefs::web
