// A std::map by id with a direct-mapped index that grows with it. Where the order is not needed, an IdTable
// is faster.
#pragma once

#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "base/id_table.h"

namespace claudefs {

template <class Id, class Value>
class IdMap {
  using Map = std::map<Id, Value>;

 public:
  using iterator = typename Map::iterator;
  using const_iterator = typename Map::const_iterator;

  explicit IdMap(RowObserver<Id>* observer = nullptr) : observer_(observer) {}
  IdMap(const IdMap&) = delete;
  IdMap& operator=(const IdMap&) = delete;

  iterator find(Id id) { return search(id); }
  const_iterator find(Id id) const { return search(id); }
  bool contains(Id id) const { return find(id) != end(); }
  std::pair<iterator, bool> try_emplace(Id id) {
    if (const std::optional<iterator> at = recall(id)) return {*at, false};
    const std::pair<iterator, bool> placed = map_.try_emplace(id);
    if (placed.second && observer_ != nullptr) observer_->on_insert(id);
    if (map_.size() > recent_.size()) recent_.assign(2 * recent_.size(), std::nullopt);
    slot_of(id) = {id, placed.first};
    return placed;
  }
  Value& operator[](Id id) { return try_emplace(id).first->second; }
  Value& at(Id id) { return map_.at(id); }

  iterator erase(iterator at) {
    slot_of(at->first).reset();
    if (observer_ != nullptr) observer_->on_erase(at->first);
    return map_.erase(at);
  }
  void erase(Id id) {
    if (const iterator at = find(id); at != end()) erase(at);
  }
  void clear() {
    if (observer_ != nullptr)
      for (const auto& [id, value] : map_) observer_->on_erase(id);
    recent_ = std::vector<Slot>(kMinSlots);
    map_.clear();
  }

  iterator lower_bound(Id id) { return map_.lower_bound(id); }
  iterator begin() { return map_.begin(); }
  iterator end() { return map_.end(); }
  const_iterator begin() const { return map_.begin(); }
  const_iterator end() const { return map_.end(); }
  std::size_t size() const { return map_.size(); }
  bool empty() const { return map_.empty(); }

 private:
  using Slot = std::optional<std::pair<Id, iterator>>;
  static constexpr std::size_t kMinSlots = 64;  // a power of two

  // Consecutive ids get consecutive slots. The high bits, which differ between shards, choose where these
  // begin.
  Slot& slot_of(Id id) const {
    return recent_[(id.value + (id.value >> 44) * 0x9e3779b1) & (recent_.size() - 1)];
  }
  std::optional<iterator> recall(Id id) const {
    const Slot& slot = slot_of(id);
    return slot && slot->first == id ? std::optional(slot->second) : std::nullopt;
  }
  iterator search(Id id) const {
    if (const std::optional<iterator> at = recall(id)) return *at;
    const iterator at = map_.find(id);
    if (at != map_.end()) slot_of(id) = {id, at};
    return at;
  }

  mutable Map map_;  // so that a search of a constant map can remember an iterator
  mutable std::vector<Slot> recent_ = std::vector<Slot>(kMinSlots);
  RowObserver<Id>* observer_;
};

}  // namespace claudefs
