// Converts structs to bytes and back, in the same way for messages, log records and stored values.
//
// A struct takes part by listing its fields in stored order:
//   struct Point {
//     u64 x;
//     std::string name;
//     static auto fields(auto& self) { return field_list(self.x, self.name); }
//   };
//
// Integers and strong ids are LEB128 varints (signed ones zigzag). u8, bool and byte arrays are stored
// unchanged. Strings, Buffers and vectors are a varint length followed by the content, optionals a flag and
// the content, variants an index and the content.
//
// encode(T) puts the fields into an envelope (docs/formats/envelope.md): u8 version, u8 least readable
// version, u32 little-endian length, fields. A reader skips unknown fields at the end; fields that an older
// writer did not send keep their defaults. decode() rejects data that is truncated, too long, or newer than
// it can read: Errc::corrupt or Errc::wrong_version.
#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <limits>
#include <map>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "base/buffer.h"
#include "base/fields.h"
#include "base/ids.h"
#include "base/result.h"

namespace claudefs::wire {

template <class T>
concept Fielded = requires(T& t) { T::fields(t); };
template <class T>
concept StrongId = requires(T t) {
  typename T::rep;
  t.value;
};

namespace detail {
// The bytes of a varint are worked on as one word, which has the first of them in its lowest bits.
inline u64 little_endian(u64 word) {
  return std::endian::native == std::endian::little ? word : std::byteswap(word);
}
inline constexpr u64 kMoreBits = 0x8080'8080'8080'8080;  // of each byte: another one follows

// Puts each 7 bits of a number below 2^56 into a byte of their own.
constexpr u64 spread_sevens(u64 v) {
  v = (v & 0x0fff'ffff) | (v & 0x00ff'ffff'f000'0000) << 4;
  v = (v & 0x0000'3fff'0000'3fff) | (v & 0x0fff'c000'0fff'c000) << 2;
  return (v & 0x007f'007f'007f'007f) | (v & 0x3f80'3f80'3f80'3f80) << 1;
}
constexpr u64 gather_sevens(u64 v) {
  v = (v & 0x007f'007f'007f'007f) | (v & 0x7f00'7f00'7f00'7f00) >> 1;
  v = (v & 0x0000'3fff'0000'3fff) | (v & 0x3fff'0000'3fff'0000) >> 2;
  return (v & 0x0fff'ffff) | (v & 0x0fff'ffff'0000'0000) >> 4;
}
}  // namespace detail

class Writer {
 public:
  Writer() = default;
  Writer(const Writer&) = delete;  // it points into itself
  Writer& operator=(const Writer&) = delete;

  void raw(ByteSpan bytes) {
    if (bytes.empty()) return;
    make_room(bytes.size());
    std::memcpy(at_, bytes.data(), bytes.size());
    at_ += bytes.size();
  }
  void byte(u8 v) {
    make_room(1);
    *at_++ = static_cast<char>(v);
  }
  void varint(u64 v) {
    if (v >= 0x80 || at_ == end_) return long_varint(v);
    *at_++ = static_cast<char>(v);
  }
  void fixed32(u32 v) {
    make_room(4);
    at_ += 4;
    patch32(size() - 4, v);
  }
  std::size_t size() const { return static_cast<std::size_t>(at_ - begin_); }
  void patch32(std::size_t at, u32 v) {
    const u64 word = detail::little_endian(v);
    std::memcpy(begin_ + at, &word, 4);
  }
  Buffer finish() && {
    if (large_.empty()) return Buffer::copy_of(std::string_view(begin_, size()));
    return Buffer::adopt(std::move(*this).take());
  }
  std::string take() && {
    if (large_.empty()) return std::string(begin_, size());
    large_.resize(size());
    return std::move(large_);
  }

  template <class T>
  void put(const T& v);

 private:
  static constexpr std::size_t kSmall =
      256;  // most rows and messages fit, and cost one allocation at the end
  void make_room(std::size_t bytes) {
    if (static_cast<std::size_t>(end_ - at_) < bytes) grow(bytes);
  }
  [[gnu::noinline]] void grow(std::size_t bytes) {
    const std::size_t used = size();
    const std::size_t room = std::max(2 * static_cast<std::size_t>(end_ - begin_), used + bytes + kSmall);
    std::string larger;
    larger.resize_and_overwrite(room, [room](char*, std::size_t) { return room; });
    std::memcpy(larger.data(), begin_, used);
    large_ = std::move(larger);
    begin_ = large_.data();
    at_ = begin_ + used;
    end_ = begin_ + room;
  }
  [[gnu::noinline]] void long_varint(u64 v) {
    make_room(10);
    char* at = at_;
    for (; v >> 56 != 0; v >>= 7) *at++ = static_cast<char>(v | 0x80);
    const unsigned more = static_cast<unsigned>(std::bit_width(v | 1) - 1) / 7;  // bytes before the last
    const u64 word =
        detail::little_endian(detail::spread_sevens(v) | (detail::kMoreBits & ((u64{1} << 8 * more) - 1)));
    std::memcpy(at, &word, 8);
    at_ = at + more + 1;
  }

  // NOLINTNEXTLINE(cppcoreguidelines-pro-type-member-init): written before it is read
  std::array<char, kSmall> small_;
  std::string large_;
  char* begin_ = small_.data();
  char* at_ = begin_;
  char* end_ = begin_ + kSmall;
};

// Never reads past its end: after the first bad field, `ok()` is false, nothing is left, and all values read
// as zero.
class Reader {
 public:
  explicit Reader(ByteSpan bytes) : at_(bytes.data()), end_(at_ + bytes.size()) {}
  // Buffers that are read from here share the block of `whole` instead of copying.
  explicit Reader(const Buffer& whole) : at_(whole.data()), end_(at_ + whole.size()), whole_(&whole) {}
  bool ok() const { return ok_; }
  void spoil() {
    ok_ = false;
    end_ = at_;
  }
  std::size_t left() const { return static_cast<std::size_t>(end_ - at_); }
  ByteSpan raw(std::size_t n) {
    if (n > left()) {
      spoil();
      return {};
    }
    return {std::exchange(at_, at_ + n), n};
  }
  u8 byte() {
    if (at_ != end_) return static_cast<u8>(*at_++);
    spoil();
    return 0;
  }
  u64 varint() {
    if (at_ == end_ || static_cast<u8>(*at_) >= 0x80) return long_varint();
    return static_cast<u8>(*at_++);
  }
  u32 fixed32() {
    u64 word = 0;
    if (const ByteSpan bytes = raw(4); !bytes.empty()) std::memcpy(&word, bytes.data(), 4);
    return static_cast<u32>(detail::little_endian(word));
  }
  Buffer buffer(std::size_t n) {
    const ByteSpan bytes = raw(n);
    if (!ok_) return {};
    if (whole_ == nullptr) return Buffer::copy_of(bytes);
    return whole_->slice(static_cast<std::size_t>(bytes.data() - whole_->data()), n);
  }
  void limit_to(std::size_t n) { end_ = at_ + std::min(n, left()); }

  template <class T>
  void get(T& v);

 private:
  [[gnu::noinline]] u64 long_varint() {
    if (left() >= 8) {
      u64 word = 0;
      std::memcpy(&word, at_, 8);
      word = detail::little_endian(word);
      if (const u64 last_bytes = ~word & detail::kMoreBits; last_bytes != 0) {
        at_ += std::countr_zero(last_bytes) / 8 + 1;
        return detail::gather_sevens(word & (last_bytes ^ (last_bytes - 1)));
      }
    }
    const std::size_t most = std::min<std::size_t>(left(), 10);
    u64 v = 0;
    for (std::size_t i = 0; i < most; ++i) {
      const u8 b = static_cast<u8>(at_[i]);
      if (i == 9 && b > 1) break;
      v |= u64{b & 0x7fu} << (7 * i);
      if ((b & 0x80) != 0) continue;
      at_ += i + 1;
      return v;
    }
    spoil();
    return 0;
  }

  const std::byte* at_;
  const std::byte* end_;
  const Buffer* whole_ = nullptr;
  bool ok_ = true;
};

namespace detail {
template <class T>
inline constexpr bool is_vector = false;
template <class T>
inline constexpr bool is_vector<std::vector<T>> = true;
template <class T>
inline constexpr bool is_optional = false;
template <class T>
inline constexpr bool is_optional<std::optional<T>> = true;
template <class T>
inline constexpr bool is_variant = false;
template <class... T>
inline constexpr bool is_variant<std::variant<T...>> = true;
template <class T>
inline constexpr bool is_map = false;
template <class K, class V>
inline constexpr bool is_map<std::map<K, V>> = true;
template <class T>
inline constexpr bool is_byte_array = false;
template <std::size_t N>
inline constexpr bool is_byte_array<std::array<std::byte, N>> = true;

// Not lambdas, so that structs with the same field types share one instantiation.
struct PutFields {
  Writer& out;
  void operator()(const auto&... field) const { (out.put(field), ...); }
};
// Fields that an older writer did not know keep their defaults.
struct GetFields {
  Reader& in;
  void operator()(auto&... field) const { ((in.left() != 0 || !in.ok() ? in.get(field) : void()), ...); }
};

template <class T>
inline constexpr u8 kVersionOf = 1;
template <class T>
  requires requires { T::kVersion; }
inline constexpr u8 kVersionOf<T> = T::kVersion;
template <class T>
inline constexpr u8 kLeastVersionOf = 1;
template <class T>
  requires requires { T::kLeastVersion; }
inline constexpr u8 kLeastVersionOf<T> = T::kLeastVersion;

template <std::size_t I = 0, class V>
void get_alternative(Reader& in, V& v, std::size_t index) {
  if constexpr (I < std::variant_size_v<V>) {
    if (index != I) return get_alternative<I + 1>(in, v, index);
    in.get(v.template emplace<I>());
  } else {
    in.spoil();
  }
}
}  // namespace detail

template <class T>
void Writer::put(const T& v) {
  if constexpr (StrongId<T>) {
    put(v.value);
  } else if constexpr (std::is_enum_v<T>) {
    put(static_cast<std::underlying_type_t<T>>(v));
  } else if constexpr (std::is_same_v<T, bool> || (std::is_integral_v<T> && sizeof(T) == 1)) {
    byte(static_cast<u8>(v));
  } else if constexpr (std::is_unsigned_v<T>) {
    varint(v);
  } else if constexpr (std::is_integral_v<T>) {
    const i64 s = v;
    varint((static_cast<u64>(s) << 1) ^ static_cast<u64>(s >> 63));
  } else if constexpr (std::is_same_v<T, std::string>) {
    varint(v.size());
    raw(as_bytes(v));
  } else if constexpr (std::is_same_v<T, Buffer>) {
    varint(v.size());
    raw(v.span());
  } else if constexpr (detail::is_byte_array<T>) {
    raw(v);
  } else if constexpr (detail::is_vector<T>) {
    varint(v.size());
    for (const auto& item : v) put(item);
  } else if constexpr (detail::is_map<T>) {
    varint(v.size());
    for (const auto& [key, value] : v) {
      put(key);
      put(value);
    }
  } else if constexpr (detail::is_optional<T>) {
    byte(v.has_value());
    if (v) put(*v);
  } else if constexpr (detail::is_variant<T>) {
    varint(v.index());
    std::visit([this](const auto& alternative) { put(alternative); }, v);
  } else {
    static_assert(Fielded<const T>, "list the struct's fields()");
    T::fields(v)(detail::PutFields{*this});
  }
}

template <class T>
void Reader::get(T& v) {
  if constexpr (StrongId<T>) {
    get(v.value);
  } else if constexpr (std::is_enum_v<T>) {
    std::underlying_type_t<T> raw_value{};
    get(raw_value);
    v = static_cast<T>(raw_value);
  } else if constexpr (std::is_same_v<T, bool> || (std::is_integral_v<T> && sizeof(T) == 1)) {
    v = static_cast<T>(byte());
  } else if constexpr (std::is_unsigned_v<T>) {
    const u64 wide = varint();
    if (wide > std::numeric_limits<T>::max()) spoil();
    v = static_cast<T>(wide);
  } else if constexpr (std::is_integral_v<T>) {
    const u64 wide = varint();
    const i64 s = static_cast<i64>(wide >> 1) ^ -static_cast<i64>(wide & 1);
    if (s < std::numeric_limits<T>::min() || s > std::numeric_limits<T>::max()) spoil();
    v = static_cast<T>(s);
  } else if constexpr (std::is_same_v<T, std::string>) {
    const ByteSpan text = raw(varint());
    if (text.empty())
      v.clear();
    else
      v = std::string(as_text(text));
  } else if constexpr (std::is_same_v<T, Buffer>) {
    v = buffer(varint());
  } else if constexpr (detail::is_byte_array<T>) {
    ByteSpan bytes = raw(v.size());
    if (!bytes.empty()) std::copy(bytes.begin(), bytes.end(), v.begin());
  } else if constexpr (detail::is_vector<T>) {
    const u64 count = varint();
    v.clear();
    // Every item takes at least one byte, so a huge count cannot make us allocate too much.
    if (count > left()) return spoil();
    v.reserve(std::min<u64>(count, 1024));
    for (u64 i = 0; i < count && ok_; ++i) get(v.emplace_back());
  } else if constexpr (detail::is_map<T>) {
    const u64 count = varint();
    v.clear();
    if (count > left()) return spoil();
    for (u64 i = 0; i < count && ok_; ++i) {
      typename T::key_type key{};
      get(key);
      get(v[std::move(key)]);
    }
  } else if constexpr (detail::is_optional<T>) {
    if (byte() != 0)
      get(v.emplace());
    else
      v.reset();
  } else if constexpr (detail::is_variant<T>) {
    detail::get_alternative(*this, v, varint());
  } else {
    static_assert(Fielded<T>, "list the struct's fields()");
    T::fields(v)(detail::GetFields{*this});
  }
}

// The envelope is compiled once, and reaches a message's fields through a function pointer.
namespace detail {
struct Encodable {
  const void* message;
  void (*put)(Writer& out, const void* message);
  u8 version;
  u8 least_version;

  [[gnu::noinline]] Buffer to_buffer() const {
    Writer out;
    put_with_envelope(out);
    return std::move(out).finish();
  }
  [[gnu::noinline]] std::string to_text() const {
    Writer out;
    put_with_envelope(out);
    return std::move(out).take();
  }
  [[gnu::always_inline]] void put_with_envelope(Writer& out) const {
    const std::array<u8, 6> header{version, least_version};
    out.raw(std::as_bytes(std::span(header)));
    put(out, message);
    out.patch32(2, static_cast<u32>(out.size() - header.size()));
  }
};
template <class T>
void put_message(Writer& out, const void* message) {
  T::fields (*static_cast<const T*>(message))(PutFields{out});
}

template <class T>
void get_message(Reader& in, void* message) {
  T::fields (*static_cast<T*>(message))(GetFields{in});
}
[[gnu::noinline]] inline Result<void> get_with_envelope(Reader& in, void* message,
                                                        void (*get)(Reader& in, void* message), u8 version) {
  in.byte();
  const u8 least = in.byte();
  const u32 length = in.fixed32();
  if (!in.ok() || length > in.left()) return fail(Errc::corrupt, "message is truncated");
  if (least > version) return fail(Errc::wrong_version, "message needs a newer claudefs; upgrade this node");
  in.limit_to(length);
  get(in, message);
  if (!in.ok()) return fail(Errc::corrupt, "message does not decode");
  return {};
}
}  // namespace detail

// Encodes one message or stored value, with its envelope.
template <Fielded T>
Buffer encode(const T& message) {
  return detail::Encodable{&message, detail::put_message<T>, detail::kVersionOf<T>,
                           detail::kLeastVersionOf<T>}
      .to_buffer();
}
template <Fielded T>
std::string encode_text(const T& message) {
  return detail::Encodable{&message, detail::put_message<T>, detail::kVersionOf<T>,
                           detail::kLeastVersionOf<T>}
      .to_text();
}

// Fills a message that has its defaults. This saves moving a large one from result to result.
template <Fielded T>
Result<void> decode_into(Reader in, T& message) {
  return detail::get_with_envelope(in, &message, detail::get_message<T>, detail::kVersionOf<T>);
}
template <Fielded T>
Result<T> decode(Reader in) {
  Result<T> message{std::in_place};
  if (Result<void> read = decode_into(in, *message); !read) {
    message.~Result();  // an assignment would instantiate that of T, and its move constructor
    ::new (&message) Result<T>(fail(std::move(read.error())));
  }
  return message;
}
// Buffers inside the result share the block of `bytes`.
template <Fielded T>
Result<T> decode(const Buffer& bytes) {
  return decode<T>(Reader(bytes));
}
template <Fielded T>
Result<T> decode(ByteSpan bytes) {
  return decode<T>(Reader(bytes));
}

}  // namespace claudefs::wire
