#include "web/detail/user_routes.h"

namespace claudefs::web {
namespace {

// This also keeps the last admin from locking everybody out.
Result<void> check_not_self(const Call& call) {
  if (call.id != call.user.name) return {};
  return fail(Errc::invalid_argument, "you cannot change or delete your own account here: ask another admin");
}

Reply show_self(Call call) { co_return user_json(call.user); }

Reply change_own_password(Users* users, Sessions* sessions, Call call) {
  if (!call.user.is_local())
    co_return fail(Errc::invalid_argument, "you use single sign-on: change your password at the provider");
  co_await sessions->check_password(call.user.name, *call.text("old_password"), "a session");
  co_return user_json(co_await users->save(call.user.name, std::nullopt, call.text("password")));
}

Reply list_users(Users* users, Call call) {
  const std::vector<User> all = co_await users->list();
  Json items = Json::array();
  for (const User& user : all) items.push_back(user_json(user));
  co_return page_of(call, std::move(items));
}

Reply add_user(Users* users, Call call) {
  const std::string name = *call.text("name");
  const Role role = co_await parse_role(*call.text("role"));
  if (call.text("tenant") == "")
    co_return fail(Errc::invalid_argument, "'tenant' is empty: leave it out for a user of the whole cluster");
  if (co_await users->find(name).result())
    co_return fail(Errc::exists, "a user of this name exists: choose another");
  co_return user_json(
      co_await users->save(name, role, call.text("password"), call.text("tenant").value_or("")));
}

Reply change_user(Users* users, Call call) {
  co_await check_not_self(call);
  const User user = co_await users->find(call.id);
  const Role role = co_await parse_role(call.text("role").value_or(std::string(name_of(user.role))));
  co_return user_json(co_await users->save(call.id, role, call.text("password"), std::nullopt));
}

Reply delete_user(Users* users, Call call) {
  co_await check_not_self(call);
  co_await users->erase(call.id);
  co_return Json::object();
}

}  // namespace

Json user_json(const User& user) {
  Json out = {{"name", user.name}, {"role", name_of(user.role)}};
  if (!user.tenant.empty()) out["tenant"] = user.tenant;
  return out;
}

std::vector<Route> user_routes(Users& users, Sessions& sessions) {
  constexpr bool kForTenants = true;
  const auto required = [](const char* name) { return Field{name, Field::text, true}; };
  const auto secret = [](const char* name) { return Field{name, Field::secret, true}; };
  return {
      {"GET", "/session", Role::viewer, show_self, {}, kForTenants},
      {"PUT",
       "/session/password",
       Role::viewer,
       std::bind_front(change_own_password, &users, &sessions),
       {secret("old_password"), secret("password")},
       kForTenants},
      {"GET", "/users", Role::admin, std::bind_front(list_users, &users)},
      {"POST",
       "/users",
       Role::admin,
       std::bind_front(add_user, &users),
       {required("name"), required("role"), secret("password"), {"tenant"}}},
      {"PATCH",
       "/users/{}",
       Role::admin,
       std::bind_front(change_user, &users),
       {{"role"}, {"password", Field::secret}}},
      {"DELETE", "/users/{}", Role::admin, std::bind_front(delete_user, &users)},
  };
}

}  // namespace claudefs::web
