#include "meta/detail/overlay.h"

#include <algorithm>

namespace claudefs::meta {

std::optional<std::string> Overlay::get(std::string_view key) const {
  const auto found = writes_.find(SearchedKey(key));
  return found != writes_.end() ? found->second : stored_.get(key);
}

std::optional<std::string> Overlay::get_written(std::string_view key) const {
  const auto found = writes_.find(SearchedKey(key));
  return found != writes_.end() ? found->second : std::nullopt;
}

void Overlay::scan(std::string_view prefix, std::string_view first,
                   const std::function<bool(std::string_view, std::string_view)>& visit) const {
  const std::string& shard_prefix = stored_.prefix();
  const std::string full_prefix = shard_prefix + std::string(prefix);
  const std::string start(std::max(prefix, first));
  std::unique_ptr<store::KvIterator> it = spare_ ? std::move(spare_) : stored_.iterate();
  it->seek(shard_prefix + start, store::end_of_prefix(full_prefix));
  auto own = writes_.lower_bound(SearchedKey(start));
  for (bool go_on = true; go_on;) {
    const bool in_store = it->valid();
    if (!in_store && !it->status()) break;
    const bool in_own = own != writes_.end() && own->first.text.starts_with(prefix);
    if (!in_store && !in_own) break;
    const std::string_view stored_key = in_store ? it->key().substr(shard_prefix.size()) : std::string_view();
    if (in_own && (!in_store || own->first.text <= stored_key)) {
      const auto current = own;
      if (in_store && own->first.text == stored_key) it->next();
      // Copy the value, because the visitor may write this very key.
      const std::optional<std::string> value = current->second;
      if (value) go_on = visit(current->first.text, *value);
      own = std::next(current);
      continue;
    }
    const std::string last(stored_key);
    go_on = visit(stored_key, it->value());
    it->next();
    own = writes_.upper_bound(SearchedKey(last));  // the visitor may have written
  }
  if (const Result<void> read = it->status(); !read) read_failed(stored_.shard(), read.error());
  spare_ = std::move(it);
}

void Overlay::change(std::string key, Value value) {
  const auto [at, fresh] = writes_.try_emplace(KeptKey(std::move(key)));
  undo_.push_back({at, fresh ? std::nullopt : std::optional<Value>(std::move(at->second))});
  at->second = std::move(value);
}

Overlay::Changes Overlay::changes_since(std::size_t mark) const {
  Changes changes;
  for (; mark < undo_.size(); ++mark) changes.try_emplace(undo_[mark].at->first.text, mark);
  return changes;
}

std::optional<std::string> Overlay::value_before(std::size_t position) const {
  const Undo& undo = undo_[position];
  return undo.before ? *undo.before : stored_.get(undo.at->first.text);
}

void Overlay::undo_to(std::size_t mark) {
  while (undo_.size() > mark) {
    Undo& undo = undo_.back();
    if (undo.before)
      undo.at->second = std::move(*undo.before);
    else
      writes_.erase(undo.at);
    undo_.pop_back();
  }
}

store::KvBatch Overlay::finish() {
  spare_.reset();
  undo_.clear();
  store::KvBatch batch;
  for (auto& [key, value] : writes_) {
    std::string full = stored_.prefix() + key.text;
    if (value)
      batch.put(std::move(full), std::move(*value));
    else
      batch.remove(std::move(full));
  }
  writes_.clear();
  return batch;
}

}  // namespace claudefs::meta
