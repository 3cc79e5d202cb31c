// The encoded entries of directories, in the order of their cookies. Neighbours share a page, which takes a
// third of the memory that a map of rows does.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/ids.h"

namespace claudefs::meta {

class PackedEntries {
 public:
  struct Entry {
    u64 cookie = 0;
    std::string_view value;  // valid until the next change
  };
  // The directory's first entry from this cookie on.
  std::optional<Entry> first_from(InodeId directory, u64 cookie) const;
  // No value: removes the entry. Returns what it was before.
  std::optional<std::string> set(InodeId directory, u64 cookie, std::optional<std::string_view> value);
  void forget(InodeId directory);
  std::size_t bytes() const { return bytes_; }

 private:
  // The key has the largest cookie that the page may hold. No page is empty.
  using Pages = std::map<std::pair<InodeId, u64>, std::string>;
  void store(Pages::iterator page, std::string content);
  void remove(Pages::iterator page);

  Pages pages_;
  std::size_t bytes_ = 0;
};

}  // namespace claudefs::meta
