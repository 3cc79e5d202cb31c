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
  PackedEntries() = default;
  PackedEntries(const PackedEntries&) = delete;
  PackedEntries& operator=(const PackedEntries&) = delete;

  // The directory's first entry from this cookie on.
  std::optional<Entry> first_from(InodeId directory, u64 cookie) const;
  // No value: removes the entry. Returns what it was before.
  std::optional<std::string> set(InodeId directory, u64 cookie, std::optional<std::string_view> value);
  void forget(InodeId directory);
  void clear();
  std::size_t bytes() const { return bytes_; }

 private:
  // The key has the largest cookie that the page may hold. No page is empty.
  using Pages = std::map<std::pair<InodeId, u64>, std::string>;
  Pages::iterator page_of(InodeId directory, u64 cookie) const;  // a lower bound
  void store(Pages::iterator page, std::string content);
  void remove(Pages::iterator page);

  mutable Pages pages_;
  // The last search and its result, because one operation asks for its name several times.
  mutable std::optional<std::pair<Pages::key_type, Pages::iterator>> last_search_;
  std::size_t bytes_ = 0;
};

}  // namespace claudefs::meta
