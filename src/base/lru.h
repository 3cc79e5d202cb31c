// A map whose entries have costs. When these add up to more than its limit, the entries that were not used
// for longest go.
#pragma once

#include <list>
#include <map>
#include <type_traits>
#include <unordered_map>
#include <utility>

#include "base/id_table.h"

namespace claudefs {

template <class Key, class Value>
class Lru {
 public:
  explicit Lru(u64 cost_max) : cost_max_(cost_max) {}
  Lru(Lru&&) = default;  // a copy would point at the entries of the original
  // The pointer is valid until the next put() or erase().
  Value* find(const Key& key) {
    const auto it = index_.find(key);
    if (it == index_.end()) return nullptr;
    order_.splice(order_.begin(), order_, it->second);
    return &it->second->value;
  }
  // The same, but does not count as a use.
  const Value* peek(const Key& key) const {
    const auto it = index_.find(key);
    return it == index_.end() ? nullptr : &it->second->value;
  }
  void put(const Key& key, Value value, u64 cost) {
    if (cost > cost_max_) return erase(key);
    const auto [it, is_new] = index_.try_emplace(key);
    order_.push_front({&it->first, std::move(value), cost});
    cost_ += cost;
    if (!is_new) drop(it->second);
    it->second = order_.begin();
    while (cost_ > cost_max_) erase_at(index_.find(*order_.back().key));
  }
  void erase(const Key& key) {
    if (const auto it = index_.find(key); it != index_.end()) erase_at(it);
  }
  void clear() {
    order_.clear();
    index_.clear();
    cost_ = 0;
  }
  u64 cost() const { return cost_; }

 private:
  struct Entry;
  using Place = typename std::list<Entry>::iterator;
  using Index = std::conditional_t<std::is_invocable_v<IdHash, Key>, std::unordered_map<Key, Place, IdHash>,
                                   std::map<Key, Place>>;
  struct Entry {
    const Key* key;  // in the index
    Value value;
    u64 cost;
  };
  void drop(Place entry) {
    cost_ -= entry->cost;
    order_.erase(entry);
  }
  void erase_at(typename Index::iterator it) {
    drop(it->second);
    index_.erase(it);
  }

  const u64 cost_max_;
  u64 cost_ = 0;
  std::list<Entry> order_;
  Index index_;
};

}  // namespace claudefs
