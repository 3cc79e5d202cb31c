// The gateway's local users, one file each. They are not in the cluster, so that sign-in works while it is
// down. docs/formats/web.md
#pragma once

#include <array>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/fields.h"
#include "runtime/env.h"
#include "runtime/sync.h"

namespace claudefs::web {

// Each role includes those before it. Stored: never renumber.
enum class Role : u8 { viewer = 0, operator_ = 1, admin = 2 };
std::string_view name_of(Role role);
Result<Role> parse_role(std::string_view name);

struct User {
  std::string name;
  Role role = Role::viewer;
  u32 scrypt_cost = 0;
  std::string salt;  // new with each password
  std::array<std::byte, 32> hash{};
  std::string tenant;  // to which the user is confined; empty: none
  u32 tenant_id = 0;   // tells it from a later tenant of that name
  bool may_see(const std::string& owner) const { return tenant.empty() || tenant == owner; }
  bool is_local() const { return !salt.empty(); }  // otherwise an identity provider vouches for the user
  static auto fields(auto& self) {
    return field_list(self.name, self.role, self.scrypt_cost, self.salt, self.hash, self.tenant,
                      self.tenant_id);
  }
};

std::string random_secret(runtime::Env& env, std::size_t bytes);  // in hexadecimal

class Users {
 public:
  // `directory` must exist.
  Users(runtime::Env& env, std::string directory, u32 scrypt_cost = 1u << 15)
      : env_(env),
        directory_(std::move(directory)),
        scrypt_cost_(scrypt_cost),
        changing_(env.executor()),
        hashing_(env.executor()) {}

  using TenantLookup = std::function<runtime::Task<Result<u32>>(std::string name)>;
  void set_tenant_lookup(TenantLookup lookup) { find_tenant_ = std::move(lookup); }
  runtime::Task<Result<u32>> find_tenant(std::string name);  // returns its ID

  runtime::Task<Result<std::vector<User>>> list();
  runtime::Task<Result<User>> find(std::string name);
  // Returns nothing for an unknown name and for a wrong password, after the same time.
  runtime::Task<std::optional<User>> verify(std::string name, std::string password);
  // With both a role and a password, creates or replaces the user. With less, the user must exist.
  // So must one whose `tenant` is nullopt, which keeps the tenant.
  runtime::Task<Result<User>> save(std::string name, std::optional<Role> role,
                                   std::optional<std::string> password,
                                   std::optional<std::string> tenant = "");
  runtime::Task<Result<void>> erase(std::string name);

 private:
  Result<std::string> path_of(const std::string& name) const;
  runtime::Task<Result<std::array<std::byte, 32>>> hash_password(User user, std::string password);

  runtime::Env& env_;
  const std::string directory_;
  const u32 scrypt_cost_;
  TenantLookup find_tenant_;
  runtime::Mutex changing_;
  runtime::Mutex hashing_;  // sign-in attempts must not occupy all worker threads
};

}  // namespace claudefs::web
