// A hash table by id, for rows that a request finds many times and that nobody needs in order. In a tree of
// a million rows, each search takes a dozen cache misses.
#pragma once

#include <algorithm>
#include <unordered_map>
#include <utility>
#include <vector>

#include "base/ids.h"

namespace claudefs {

struct IdHash {
  template <class Tag, class Rep>
  std::size_t operator()(Strong<Tag, Rep> id) const noexcept {
    return id.value;
  }
};

// Is told which ids a table has rows for.
template <class Id>
class RowObserver {
 public:
  virtual void on_insert(Id id) = 0;
  virtual void on_erase(Id id) = 0;

 protected:
  ~RowObserver() = default;
};

// A row keeps its address until it is erased. There are no iterators, since their order would differ between
// standard libraries, and so would a simulation.
template <class Id, class Value>
class IdTable {
 public:
  explicit IdTable(RowObserver<Id>* observer = nullptr) : observer_(observer) {}
  IdTable(const IdTable&) = delete;
  IdTable& operator=(const IdTable&) = delete;
  ~IdTable() { clear(); }

  Value* find(Id id) {
    const auto at = rows_.find(id);
    return at == rows_.end() ? nullptr : &at->second;
  }
  const Value* find(Id id) const {
    const auto at = rows_.find(id);
    return at == rows_.end() ? nullptr : &at->second;
  }
  // The row, and whether it is new.
  std::pair<Value&, bool> try_emplace(Id id) {
    const auto [at, is_new] = rows_.try_emplace(id);
    if (is_new && observer_ != nullptr) observer_->on_insert(id);
    return {at->second, is_new};
  }
  Value& operator[](Id id) { return try_emplace(id).first; }

  void erase(Id id) {
    if (rows_.erase(id) != 0 && observer_ != nullptr) observer_->on_erase(id);
  }
  void clear() {
    if (observer_ != nullptr)
      for (const auto& [id, value] : rows_) observer_->on_erase(id);
    Rows().swap(rows_);
  }

  std::vector<Id> sorted_ids() const {
    std::vector<Id> ids;
    ids.reserve(rows_.size());
    for (const auto& [id, value] : rows_) ids.push_back(id);
    std::ranges::sort(ids);
    return ids;
  }
  std::size_t size() const { return rows_.size(); }
  bool empty() const { return rows_.empty(); }

 private:
  using Rows = std::unordered_map<Id, Value, IdHash>;
  Rows rows_;
  RowObserver<Id>* observer_;
};

}  // namespace claudefs
