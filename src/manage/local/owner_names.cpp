#include "manage/local/owner_names.h"

#include <grp.h>
#include <pwd.h>

#include <atomic>
#include <charconv>
#include <map>
#include <mutex>
#include <set>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "manage/local/own_thread.h"

namespace claudefs::manage {
namespace {

using Owner = std::pair<OwnerKind, u32>;
constexpr std::size_t kOwnerEntryBytes = 1 << 20;  // a group's entry lists its members
constexpr std::size_t kMaxKnownOwners = 100'000;
constexpr int kMaxOwnerLookups = 8;
constexpr runtime::Duration kOwnerLookupTimeout = std::chrono::seconds(2);
constexpr runtime::Duration kOwnerNameLifetime = std::chrono::minutes(5);

struct KnownOwners {
  struct Entry {
    std::string name;  // empty: it has none
    runtime::Instant stale_at;
  };
  static KnownOwners& of_process() {
    static auto* const known = new KnownOwners;  // never destroyed: a lookup may outlive main()
    return *known;
  }
  std::mutex lock;
  std::map<Owner, Entry> names;
  std::atomic<int> lookups{0};
};

runtime::Task<bool> run_owner_lookup(runtime::Env& env, std::function<void(std::string& space)> lookup) {
  if (KnownOwners::of_process().lookups >= kMaxOwnerLookups) co_return false;
  ++KnownOwners::of_process().lookups;
  co_return co_await run_on_own_thread(env, kOwnerLookupTimeout, [lookup = std::move(lookup)] {
    std::string space(kOwnerEntryBytes, '\0');
    lookup(space);
    --KnownOwners::of_process().lookups;
  });
}

std::string name_of_owner(Owner owner, std::string& space) {
  if (owner.first == OwnerKind::user) {
    passwd entry{}, *found = nullptr;
    ::getpwuid_r(owner.second, &entry, space.data(), space.size(), &found);
    return found != nullptr ? found->pw_name : "";
  }
  group entry{}, *found = nullptr;
  ::getgrgid_r(owner.second, &entry, space.data(), space.size(), &found);
  return found != nullptr ? found->gr_name : "";
}

std::optional<u32> id_of_owner(OwnerKind kind, const std::string& name, std::string& space) {
  if (kind == OwnerKind::user) {
    passwd entry{}, *found = nullptr;
    ::getpwnam_r(name.c_str(), &entry, space.data(), space.size(), &found);
    return found != nullptr ? std::optional<u32>(found->pw_uid) : std::nullopt;
  }
  group entry{}, *found = nullptr;
  ::getgrnam_r(name.c_str(), &entry, space.data(), space.size(), &found);
  return found != nullptr ? std::optional<u32>(found->gr_gid) : std::nullopt;
}

std::optional<u32> parse_owner_id(std::string_view text) {
  u32 id = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), id);
  return error == std::errc() && end == text.data() + text.size() ? std::optional(id) : std::nullopt;
}

using OwnerPlaces = std::vector<std::pair<nlohmann::json*, Owner>>;

void find_owner_places(nlohmann::json& value, std::string_view list, OwnerPlaces& places) {
  if (value.is_array())
    for (nlohmann::json& item : value) find_owner_places(item, list, places);
  if (!value.is_object()) return;
  const auto add = [&](OwnerKind kind, const char* member) {
    const auto found = value.find(member);
    if (found == value.end() || !found->is_primitive()) return;
    if (const auto id = parse_owner_id(found->is_string() ? found->get<std::string>() : found->dump()))
      places.emplace_back(&value, Owner(kind, *id));
  };
  const nlohmann::json kind = value.value("kind", nlohmann::json());
  add(OwnerKind::user, kind == "user" ? "id" : list == "users" ? "name" : "uid");
  add(OwnerKind::group, kind == "group" ? "id" : list == "groups" ? "name" : "gid");
  for (auto& [name, member] : value.get_ref<nlohmann::json::object_t&>())
    find_owner_places(member, name, places);
}

std::set<Owner> stale_owners(const OwnerPlaces& places, runtime::Instant now) {
  KnownOwners& known = KnownOwners::of_process();
  const std::lock_guard guard(known.lock);
  if (known.names.size() > kMaxKnownOwners) known.names.clear();
  std::set<Owner> stale;
  for (const auto& [object, owner] : places)
    if (const auto found = known.names.find(owner);
        found == known.names.end() || found->second.stale_at <= now)
      stale.insert(owner);
  return stale;
}

}  // namespace

runtime::Task<Result<u32>> find_owner(runtime::Env& env, OwnerKind kind, std::string name) {
  if (const std::optional<u32> id = parse_owner_id(name)) co_return *id;
  const char* const what = kind == OwnerKind::user ? "user" : "group";
  const auto found = std::make_shared<std::optional<u32>>();
  const auto lookup = [found, kind, name](std::string& space) { *found = id_of_owner(kind, name, space); };
  if (!name.contains('\0') && !co_await run_owner_lookup(env, lookup))
    co_return fail(Errc::unavailable,
                   fmt::format("the name service does not answer: give the {}'s ID", what));
  if (const std::optional<u32> id = *found) co_return *id;
  co_return fail(Errc::invalid_argument,
                 fmt::format("this machine knows no {} '{}': check the name, or give the ID", what, name));
}

Result<u32> look_up_owner(OwnerKind kind, const std::string& name_or_id) {
  if (const std::optional<u32> id = parse_owner_id(name_or_id)) return *id;
  std::string space(kOwnerEntryBytes, '\0');
  if (const std::optional<u32> id = id_of_owner(kind, name_or_id, space)) return *id;
  const bool is_user = kind == OwnerKind::user;
  return fail(Errc::not_found, fmt::format("this machine has no {} {}: give a {}", is_user ? "user" : "group",
                                           name_or_id, is_user ? "uid" : "gid"));
}

std::string owner_name(OwnerKind kind, u32 id) {
  std::string space(kOwnerEntryBytes, '\0');
  return name_of_owner({kind, id}, space);
}

runtime::Task<void> add_owner_names(runtime::Env& env, nlohmann::json& value) {
  KnownOwners& known = KnownOwners::of_process();
  OwnerPlaces places;
  find_owner_places(value, "", places);
  const std::set<Owner> stale = stale_owners(places, env.now());
  const auto lookup = [&known, stale, stale_at = env.now() + kOwnerNameLifetime](std::string& space) {
    for (const Owner& owner : stale) {
      std::string name = name_of_owner(owner, space);
      const std::lock_guard guard(known.lock);
      known.names[owner] = {std::move(name), stale_at};
    }
  };
  if (!stale.empty()) co_await run_owner_lookup(env, lookup);
  const std::lock_guard guard(known.lock);
  for (const auto& [object, owner] : places)
    if (const auto found = known.names.find(owner); found != known.names.end() && !found->second.name.empty())
      (*object)[owner.first == OwnerKind::user ? "user_name" : "group_name"] = found->second.name;
}

}  // namespace claudefs::manage
