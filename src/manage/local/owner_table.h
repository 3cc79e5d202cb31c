// The names of many users or groups, for commands. Unlike owner_names.h, it blocks until it has all of them.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "manage/local/owner_names.h"

namespace claudefs::manage {

class OwnerTable {
 public:
  explicit OwnerTable(OwnerKind kind) : kind_(kind) {}
  std::string name_of(u32 id);  // empty: it has none
  std::optional<u32> id_of(const std::string& name);

 private:
  // Each lookup in /etc/passwd reads the file from its start, so many are replaced by one listing.
  void list_all_if_many();

  OwnerKind kind_;
  std::size_t lookups_ = 0;
  std::map<u32, std::string> names_;
  std::map<std::string, u32> ids_;
};

}  // namespace claudefs::manage
