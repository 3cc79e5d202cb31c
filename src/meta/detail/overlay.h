// The writes of a batch over one shard's rows.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/ordered_key.h"
#include "meta/detail/stored_state.h"

namespace claudefs::meta {

// Writes that are not in the store yet but that reads see. If a command fails, its writes are undone back to
// a mark.
class Overlay {
 public:
  explicit Overlay(const StoredState& stored) : stored_(stored) {}
  std::optional<std::string> get(std::string_view key) const;
  // For a row that the store is known to lack.
  std::optional<std::string> get_written(std::string_view key) const;
  void scan(std::string_view prefix, std::string_view first,
            const std::function<bool(std::string_view, std::string_view)>& visit) const;
  void put(std::string key, std::string value) { change(std::move(key), std::move(value)); }
  void remove(std::string key) { change(std::move(key), std::nullopt); }

  std::size_t mark() const { return undo_.size(); }
  void undo_to(std::size_t mark);
  // The keys that were written since a mark, each with the position of its first write.
  using Changes = std::map<std::string_view, std::size_t>;
  Changes changes_since(std::size_t mark) const;
  std::optional<std::string> value_before(std::size_t position) const;
  // Returns the batch to write. Do not read from the overlay afterwards.
  store::KvBatch finish();

 private:
  using Value = std::optional<std::string>;  // nothing: removed
  using Writes = KeyMap<Value>;
  struct Undo {
    Writes::iterator at;
    std::optional<Value> before;  // nothing: the key was not in the overlay
  };
  void change(std::string key, Value value);

  const StoredState& stored_;
  Writes writes_;
  std::vector<Undo> undo_;
  // An iterator costs more than a seek, so keep one for the scans of the batch that do not nest.
  mutable std::unique_ptr<store::KvIterator> spare_;
};

}  // namespace claudefs::meta
