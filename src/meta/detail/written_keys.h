// Remembers which rows a shard writes, for copies that hold only changes. Every write passes here, so it does
// no more than append the key to a text.
#pragma once

#include "meta/shard_cut.h"

namespace claudefs::meta {

bool is_left_out_of_backups(std::string_view key);

class WrittenKeys {
 public:
  static constexpr std::size_t kMost = 32_MiB;  // of a shard. With more changes than that, nothing is known

  void add(std::string_view key) {
    if (now_ != nullptr) note(key);
  }
  // What is written from now on comes after the cut `number`. Forgets what came before the cut `needed`.
  void begin(u64 number, u64 needed);
  std::optional<KeyTexts> since(u64 cut) const;  // nothing: that is not known
  void forget();                                 // until the next cut

 private:
  struct Part {
    u64 cut = 0;  // after which it was written
    std::shared_ptr<std::string> keys;
  };
  void note(std::string_view key);

  std::vector<Part> parts_;     // by cut
  std::string* now_ = nullptr;  // of the last part; nullptr: nothing is remembered
  std::size_t before_ = 0;      // bytes in the other parts
};

}  // namespace claudefs::meta
