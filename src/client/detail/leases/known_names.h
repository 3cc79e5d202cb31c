// What a client knows of the names in one directory while it holds a lease on it.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "base/ids.h"
#include "base/mutant.h"
#include "base/ordered_key.h"

namespace claudefs::client {

class KnownNames {
 public:
  // The inode that the name leads to, 0 if there is no such name. None if that is not known.
  std::optional<InodeId> find(const std::string& name) const {
    const auto at = names_.find(SearchedKey(name));
    if (at != names_.end()) return at->second;
    return has_all_ ? std::optional(InodeId{}) : std::nullopt;
  }
  void set(const std::string& name, InodeId inode) {
    make_room();
    names_[KeptKey(name)] = inode;
  }
  // Call it when the name may have changed.
  void forget(const std::string& name) {
    if (!has_all_ || CFS_MUTANT(client_takes_unknown_for_absent)) {
      names_.erase(KeptKey(name));
      return;
    }
    make_room();
    names_[KeptKey(name)] = std::nullopt;
  }
  void forget_all() {
    names_.clear();
    has_all_ = false;
    lookups_ = expected_ = 0;
    was_due_ = false;
  }
  // Counts a lookup that went to the shard. True once, when there were so many.
  bool note_lookup(u64 enough) { return !has_all_ && ++lookups_ >= enough && !std::exchange(was_due_, true); }
  // A listing will bring so many names, which must not push each other out.
  void expect(u32 names) { expected_ = names; }
  // The directory is empty. While the lease lasts, only this client makes names in it. So those that it makes
  // are all that there are, and a program that fills the directory need not ask for each name first.
  void set_none() {
    names_.clear();
    has_all_ = true;
  }
  // Visits up to `count` entries after `cursor`, which it advances and wraps around.
  template <class Visit>  // (name, inode)
  void visit(std::string& cursor, std::size_t count, Visit each) const {
    auto at = names_.upper_bound(SearchedKey(cursor));
    for (; at != names_.end() && count != 0; ++at, --count)
      if (at->second.value_or(InodeId{}) != InodeId{}) each(at->first.text, *at->second);
    cursor = at == names_.end() ? std::string() : std::prev(at)->first.text;
  }
  bool knows_any() const { return has_all_ || !names_.empty(); }

 private:
  static constexpr std::size_t kMost = 50'000;
  void make_room() {
    if (names_.size() >= kMost + expected_) forget_all();
  }
  KeyMap<std::optional<InodeId>> names_;  // none: it may have changed
  bool has_all_ = false;                  // what is not in `names_` does not exist
  bool was_due_ = false;
  u32 lookups_ = 0;
  u32 expected_ = 0;
};

}  // namespace claudefs::client
