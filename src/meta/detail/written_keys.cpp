#include "meta/detail/written_keys.h"

#include <algorithm>

#include "base/mutant.h"
#include "meta/detail/keys.h"

namespace claudefs::meta {

// Rows that no new cluster takes from a copy (meta/ops/restore.cpp), and that change all the time: where the
// replica stands, and which copies there are.
bool is_left_out_of_backups(std::string_view key) {
  constexpr std::string_view kLeftOut = "ahBCW";
  return key.size() == 2 && key[0] == static_cast<char>(Table::machine) && kLeftOut.contains(key[1]);
}

void append_key(std::string& text, std::string_view key) {
  text.push_back(static_cast<char>(key.size() >> 8));
  text.push_back(static_cast<char>(key.size() & 0xff));
  text.append(key);
}

void WrittenKeys::note(std::string_view key) {
  if (is_left_out_of_backups(key)) return;
  if (key.size() > 0xffff || before_ + now_->size() + key.size() > kMost) return forget();
  append_key(*now_, key);
}

void WrittenKeys::begin(u64 number, u64 needed) {
  std::erase_if(parts_, [needed](const Part& part) { return part.cut < needed; });
  before_ = 0;
  for (const Part& part : parts_) before_ += part.keys->size();
  parts_.push_back({number, std::make_shared<std::string>()});
  now_ = parts_.back().keys.get();
}

std::optional<KeyTexts> WrittenKeys::since(u64 cut) const {
  const auto first = std::ranges::find(parts_, cut, &Part::cut);
  if (first == parts_.end()) return std::nullopt;
  KeyTexts out;
  for (auto part = first; part != parts_.end(); ++part) out.push_back(part->keys);
  if (CFS_MUTANT(meta_copy_forgets_failed_one)) out.erase(out.begin(), out.end() - 1);
  return out;
}

void WrittenKeys::forget() {
  parts_.clear();
  now_ = nullptr;
  before_ = 0;
}

std::vector<std::string_view> keys_in(const KeyTexts& texts) {
  std::vector<std::string_view> out;
  for (const auto& text : texts)
    for (std::string_view rest = *text; !rest.empty();) {
      const std::size_t length = static_cast<u8>(rest[0]) << 8 | static_cast<u8>(rest[1]);
      out.push_back(rest.substr(2, length));
      rest.remove_prefix(2 + length);
    }
  std::ranges::sort(out);
  out.erase(std::unique(out.begin(), out.end()), out.end());
  return out;
}

}  // namespace claudefs::meta
