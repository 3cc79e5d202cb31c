#include "runtime/detail/system_user.h"

#include <grp.h>
#include <pwd.h>

#include <cerrno>
#include <system_error>

#include <fmt/format.h>

namespace claudefs::runtime::detail {
namespace {

constexpr std::size_t kEntryLeast = 4 << 10, kEntryMost = 1 << 20;  // bytes
constexpr int kGroupsLeast = 64, kGroupsMost = 65'536;

std::vector<u32> groups_of(const char* name, gid_t group) {
  static_assert(sizeof(gid_t) == sizeof(u32));
  int count = kGroupsLeast;
  std::vector<u32> out(static_cast<std::size_t>(count));
  while (::getgrouplist(name, group, out.data(), &count) < 0) {
    // Some libraries do not say how many there are.
    count = std::max(count, 2 * static_cast<int>(out.size()));
    if (count > kGroupsMost) break;
    out.resize(static_cast<std::size_t>(count));
  }
  out.resize(std::min(out.size(), static_cast<std::size_t>(count)));
  return out;
}

// `get` is getpwnam_r or getgrnam_r. `take` makes the result while the entry's texts are still there.
template <class Entry, class Take>
auto find_entry(const char* what, const std::string& name,
                int (*get)(const char*, Entry*, char*, std::size_t, Entry**), Take take)
    -> Result<std::optional<std::invoke_result_t<Take, Entry>>> {
  for (std::string space(kEntryLeast, '\0'); space.size() <= kEntryMost; space.resize(2 * space.size())) {
    Entry entry{};
    Entry* found = nullptr;
    const int error = get(name.c_str(), &entry, space.data(), space.size(), &found);
    if (found != nullptr) return take(entry);
    if (error == ERANGE) continue;
    // getpwnam(3) lists what systems return for "no such user".
    if (error == 0 || error == ENOENT || error == ESRCH || error == EBADF || error == EPERM)
      return std::nullopt;
    return fail(Errc::unavailable, fmt::format("the {} {} cannot be looked up: {}", what, name,
                                               std::generic_category().message(error)));
  }
  return fail(Errc::unavailable, fmt::format("the entry of the {} {} is too long", what, name));
}

}  // namespace

Result<std::optional<SystemUser>> find_system_user(const std::string& name) {
  return find_entry<passwd>("user", name, ::getpwnam_r, [&name](const passwd& entry) {
    return SystemUser{entry.pw_uid, entry.pw_gid, groups_of(name.c_str(), entry.pw_gid)};
  });
}

Result<std::optional<u32>> find_system_group(const std::string& name) {
  return find_entry<group>("group", name, ::getgrnam_r, [](const group& entry) { return u32{entry.gr_gid}; });
}

}  // namespace claudefs::runtime::detail
