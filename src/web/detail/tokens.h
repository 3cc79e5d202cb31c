// API tokens, one file each beside the users. docs/formats/web.md
#pragma once

#include "web/route.h"

namespace claudefs::web {

inline constexpr std::string_view kTokenPrefix = "cfs_";

struct ApiToken {
  std::string id;
  std::string name;
  std::string user;
  std::string user_salt;  // binds the token to one password of one account
  Role role = Role::viewer;
  std::string tenant;
  u32 tenant_id = 0;
  i64 created = 0;
  i64 expires = 0;  // 0: never
  std::array<std::byte, 32> hash{};
  static auto fields(auto& self) {
    return field_list(self.id, self.name, self.user, self.user_salt, self.role, self.tenant, self.tenant_id,
                      self.created, self.expires, self.hash);
  }
};

class Tokens {
 public:
  Tokens(runtime::Env& env, Users& users, std::string directory)
      : env_(env), users_(users), directory_(std::move(directory)), changing_(env.executor()) {}

  // The ID within a token's text; empty if that is no API token.
  static std::string id_of(std::string_view text);
  // The token's account, reduced to the token's role and tenant.
  runtime::Task<std::optional<User>> user_of(std::string text);
  std::vector<Route> routes();
  runtime::Task<Result<std::vector<ApiToken>>> live();

 private:
  Reply list(Call call);
  Reply create(Call call);
  Reply revoke(Call call);
  runtime::Task<Result<ApiToken>> read(std::string id);
  runtime::Task<Result<User>> owner_of(const ApiToken& token);  // not_found: the token has ended
  runtime::Task<Result<std::vector<ApiToken>>> sweep();         // deletes those, and returns the others
  std::string path_of(const std::string& id) const;

  runtime::Env& env_;
  Users& users_;
  const std::string directory_;
  runtime::Mutex changing_;
};

}  // namespace claudefs::web
