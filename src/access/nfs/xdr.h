// Converts structs to XDR (RFC 4506) and back. A struct lists its fields in order, as for wire/codec.h:
//   static auto fields(auto& self) { return field_list(self.x, self.name); }
//
// bool, enums and u32 take 4 bytes, i64 and u64 take 8. Strings and Buffers are variable-length opaque data,
// byte arrays fixed-length ones, vectors are counted, optionals are "optional-data", and a Chain is a linked
// list. What depends on a discriminant has put_xdr() and get_xdr() of its own.
#pragma once

#include <array>
#include <bit>
#include <cstring>
#include <optional>
#include <string>
#include <type_traits>
#include <vector>

#include "base/buffer.h"
#include "base/ids.h"
#include "wire/codec.h"

namespace claudefs::access::nfs {

class XdrWriter;
class XdrReader;

// The other way round, too.
constexpr u32 big_endian(u32 v) { return std::endian::native == std::endian::big ? v : std::byteswap(v); }

template <class T>
struct Chain {
  std::vector<T> items;
};

// Collects an answer. Large content is attached, not copied.
class XdrWriter {
 public:
  void number(u32 v) {
    const u32 sent = big_endian(v);
    text_.append(reinterpret_cast<const char*>(&sent), sizeof(sent));
  }
  void opaque(ByteSpan bytes) {
    text_.append(reinterpret_cast<const char*>(bytes.data()), bytes.size());
    pad(bytes.size());
  }
  void raw(ByteSpan xdr) { text_.append(reinterpret_cast<const char*>(xdr.data()), xdr.size()); }
  void append(XdrWriter other);
  // Variable-length opaque data of several pieces.
  void attach(std::vector<Buffer> pieces);
  std::size_t size() const { return attached_ + text_.size(); }
  std::vector<Buffer> finish() &&;

  template <class T>
  void put(const T& value);

 private:
  void pad(std::size_t length) { text_.append((4 - length % 4) % 4, '\0'); }
  std::vector<Buffer> done_;
  std::size_t attached_ = 0;
  std::string text_;
};

// Never reads past its end: after the first bad field ok() is false, and all values read as zero.
class XdrReader {
 public:
  explicit XdrReader(Buffer bytes) : bytes_(std::move(bytes)) {}
  bool ok() const { return ok_; }
  void spoil() { ok_ = false; }
  std::size_t left() const { return ok_ ? bytes_.size() - at_ : 0; }
  Buffer rest() const { return bytes_.slice(at_); }
  u32 number() {
    u32 sent = 0;
    if (const std::byte* at = step(sizeof(sent))) std::memcpy(&sent, at, sizeof(sent));
    return big_endian(sent);
  }
  // Shares the block of what is read.
  Buffer opaque(std::size_t length) {
    const std::size_t from = at_;
    step(length);
    step((4 - length % 4) % 4);
    return ok_ ? bytes_.slice(from, length) : Buffer();
  }

  template <class T>
  void get(T& value);

 private:
  // Where the next bytes are; nullptr if there are not so many.
  const std::byte* step(std::size_t length) {
    if (!ok_ || length > bytes_.size() - at_) {
      ok_ = false;
      return nullptr;
    }
    const std::byte* out = bytes_.data() + at_;
    at_ += length;
    return out;
  }
  Buffer bytes_;
  std::size_t at_ = 0;
  bool ok_ = true;
};

// Reads a struct that may be followed by more. Nothing: it is cut off, or not XDR of this kind.
template <class T>
std::optional<T> read_xdr(XdrReader& in) {
  T out;
  in.get(out);
  return in.ok() ? std::optional(std::move(out)) : std::nullopt;
}

namespace detail {
template <class T>
inline constexpr bool is_chain = false;
template <class T>
inline constexpr bool is_chain<Chain<T>> = true;
}  // namespace detail

template <class T>
void XdrWriter::put(const T& value) {
  if constexpr (requires { value.put_xdr(*this); }) {
    value.put_xdr(*this);
  } else if constexpr (wire::StrongId<T>) {
    put(value.value);
  } else if constexpr (std::is_same_v<T, bool> || std::is_enum_v<T>) {
    number(static_cast<u32>(value));
  } else if constexpr (std::is_integral_v<T>) {
    if constexpr (sizeof(T) == 8) number(static_cast<u32>(static_cast<u64>(value) >> 32));
    number(static_cast<u32>(value));
  } else if constexpr (std::is_same_v<T, std::string>) {
    number(static_cast<u32>(value.size()));
    opaque(as_bytes(value));
  } else if constexpr (std::is_same_v<T, Buffer>) {
    number(static_cast<u32>(value.size()));
    opaque(value.span());
  } else if constexpr (wire::detail::is_byte_array<T>) {
    opaque(value);
  } else if constexpr (wire::detail::is_vector<T>) {
    number(static_cast<u32>(value.size()));
    for (const auto& item : value) put(item);
  } else if constexpr (wire::detail::is_optional<T>) {
    put(value.has_value());
    if (value) put(*value);
  } else if constexpr (detail::is_chain<T>) {
    for (const auto& item : value.items) {
      put(true);
      put(item);
    }
    put(false);
  } else {
    static_assert(wire::Fielded<const T>, "list the struct's fields()");
    T::fields(value)([this](const auto&... field) { (this->put(field), ...); });
  }
}

template <class T>
void XdrReader::get(T& value) {
  if constexpr (requires { value.get_xdr(*this); }) {
    value.get_xdr(*this);
  } else if constexpr (wire::StrongId<T>) {
    get(value.value);
  } else if constexpr (std::is_same_v<T, bool>) {
    const u32 flag = number();
    if (flag > 1) spoil();
    value = flag == 1;
  } else if constexpr (std::is_enum_v<T>) {
    value = static_cast<T>(number());
  } else if constexpr (std::is_integral_v<T>) {
    u64 wide = number();
    if constexpr (sizeof(T) == 8) wide = wide << 32 | number();
    value = static_cast<T>(wide);
  } else if constexpr (std::is_same_v<T, std::string>) {
    value = std::string(opaque(number()).text());
  } else if constexpr (std::is_same_v<T, Buffer>) {
    value = opaque(number());
  } else if constexpr (wire::detail::is_byte_array<T>) {
    const Buffer bytes = opaque(value.size());
    if (ok_) std::copy_n(bytes.data(), value.size(), value.begin());
  } else if constexpr (wire::detail::is_vector<T>) {
    const u32 count = number();
    value.clear();
    // Each item takes at least four bytes, so a huge count cannot make us allocate too much.
    if (count > left() / 4) spoil();
    for (u32 i = 0; ok_ && i < count; ++i) get(value.emplace_back());
  } else if constexpr (wire::detail::is_optional<T>) {
    bool there = false;
    get(there);
    value.reset();
    if (there) get(value.emplace());
  } else if constexpr (detail::is_chain<T>) {
    value.items.clear();
    for (bool more = false; get(more), ok_ && more;) get(value.items.emplace_back());
  } else {
    static_assert(wire::Fielded<T>, "list the struct's fields()");
    T::fields(value)([this](auto&... field) { (this->get(field), ...); });
  }
}

}  // namespace claudefs::access::nfs
