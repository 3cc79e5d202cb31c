#include "manage/local/owner_table.h"

#include <grp.h>
#include <pwd.h>

namespace claudefs::manage {

void OwnerTable::list_all_if_many() {
  constexpr std::size_t kMany = 200;
  if (++lookups_ != kMany) return;
  const auto add = [this](const char* name, u32 id) {
    names_.emplace(id, name);
    ids_.emplace(name, id);
  };
  if (kind_ == OwnerKind::user) {
    for (::setpwent(); const passwd* each = ::getpwent();) add(each->pw_name, each->pw_uid);
    ::endpwent();
  } else {
    for (::setgrent(); const group* each = ::getgrent();) add(each->gr_name, each->gr_gid);
    ::endgrent();
  }
}

std::string OwnerTable::name_of(u32 id) {
  list_all_if_many();
  if (const auto known = names_.find(id); known != names_.end()) return known->second;
  if (kind_ == OwnerKind::user) {
    const passwd* const found = ::getpwuid(id);
    return names_[id] = found != nullptr ? found->pw_name : "";
  }
  const group* const found = ::getgrgid(id);
  return names_[id] = found != nullptr ? found->gr_name : "";
}

std::optional<u32> OwnerTable::id_of(const std::string& name) {
  list_all_if_many();
  if (const auto known = ids_.find(name); known != ids_.end()) return known->second;
  if (kind_ == OwnerKind::user) {
    const passwd* const found = ::getpwnam(name.c_str());
    return found != nullptr ? std::optional<u32>(found->pw_uid) : std::nullopt;
  }
  const group* const found = ::getgrnam(name.c_str());
  return found != nullptr ? std::optional<u32>(found->gr_gid) : std::nullopt;
}

}  // namespace claudefs::manage
