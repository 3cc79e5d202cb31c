// A key for ordered maps, with its first 16 bytes as two numbers. Most comparisons end with these, so a
// search seldom has to fetch the text, which may lie elsewhere in memory.
#pragma once

#include <bit>
#include <cstdint>
#include <cstring>
#include <map>
#include <string>
#include <string_view>

namespace claudefs {

template <class Text>
struct OrderedKey {
  explicit OrderedKey(Text key) : first(number(key, 0)), second(number(key, 8)), text(std::move(key)) {}
  template <class Other>
  bool operator<(const OrderedKey<Other>& other) const {
    if (first != other.first) return first < other.first;
    if (second != other.second) return second < other.second;
    if (text.size() <= 16 || other.text.size() <= 16) return text.size() < other.text.size();
    return std::string_view(text).substr(16) < std::string_view(other.text).substr(16);
  }
  // Big-endian, and filled with zeros: so the numbers have the order of the texts.
  static std::uint64_t number(std::string_view key, std::size_t at) {
    std::uint64_t out = 0;
    if (at + 8 <= key.size()) {
      std::memcpy(&out, key.data() + at, 8);
      return std::endian::native == std::endian::little ? std::byteswap(out) : out;
    }
    for (std::size_t i = at; i < key.size(); ++i)
      out |= std::uint64_t{static_cast<unsigned char>(key[i])} << (56 - 8 * (i - at));
    return out;
  }
  std::uint64_t first, second;
  Text text;
};

using KeptKey = OrderedKey<std::string>;
using SearchedKey = OrderedKey<std::string_view>;
template <class Value>
using KeyMap = std::map<KeptKey, Value, std::less<>>;

}  // namespace claudefs
