#include "base/buffer.h"

#include <bit>
#include <new>

#include "base/check.h"
#include "base/heap.h"

namespace claudefs {

// Most blocks are a few hundred bytes of a message. These share one allocation with their count. Sanitizers
// would not see a write that ends within the last unit.
#ifdef CLAUDEFS_SANITIZED
constexpr std::size_t kSmallBlock = 0;
#else
constexpr std::size_t kSmallBlock = 1024;
#endif
struct alignas(16) SmallUnit {
  std::byte bytes[16];
};

Buffer Buffer::allocate(std::size_t size, std::size_t alignment) {
  if (size == 0) return {};
  if (size <= kSmallBlock && alignment <= alignof(SmallUnit)) {
    auto small =
        std::make_shared_for_overwrite<SmallUnit[]>((size + sizeof(SmallUnit) - 1) / sizeof(SmallUnit));
    auto* const begin = reinterpret_cast<std::byte*>(small.get());
    return Buffer(std::move(small), begin, size);
  }
  if (size >= kLargeBlock && large_block_flags != nullptr) {
    const int flags = large_block_flags();
    auto* large = static_cast<std::byte*>(mallocx(size, flags | std::countr_zero(alignment)));
    if (large == nullptr) throw std::bad_alloc();
    return Buffer({large, [flags](void* p) { dallocx(p, flags); }}, large, size);
  }
  auto* raw = static_cast<std::byte*>(::operator new(size, std::align_val_t{alignment}));
  std::shared_ptr<void> block(raw,
                              [alignment](void* p) { ::operator delete(p, std::align_val_t{alignment}); });
  return Buffer(std::move(block), raw, size);
}

Buffer Buffer::zeros(std::size_t size) {
  Buffer out = allocate(size);
  if (size != 0) std::memset(out.data(), 0, size);
  return out;
}

Buffer Buffer::copy_of(ByteSpan bytes) {
  Buffer out = allocate(bytes.size());
  if (!bytes.empty()) std::memcpy(out.data(), bytes.data(), bytes.size());
  return out;
}

Buffer Buffer::join(const std::vector<Buffer>& pieces) {
  if (pieces.size() == 1) return pieces.front();
  std::size_t size = 0;
  for (const Buffer& piece : pieces) size += piece.size();
  Buffer whole = allocate(size);
  std::size_t at = 0;
  for (const Buffer& piece : pieces) {
    if (piece.empty()) continue;
    std::memcpy(whole.data() + at, piece.data(), piece.size());
    at += piece.size();
  }
  return whole;
}

Buffer Buffer::adopt(std::vector<std::byte> bytes) {
  auto holder = std::make_shared<std::vector<std::byte>>(std::move(bytes));
  std::byte* data = holder->data();
  const std::size_t size = holder->size();
  return Buffer(std::move(holder), data, size);
}

Buffer Buffer::adopt(std::string text) {
  auto holder = std::make_shared<std::string>(std::move(text));
  auto* data = reinterpret_cast<std::byte*>(holder->data());
  const std::size_t size = holder->size();
  return Buffer(std::move(holder), data, size);
}

Buffer Buffer::slice(std::size_t offset, std::size_t length) const {
  CFS_CHECK(offset <= size_ && length <= size_ - offset);
  return Buffer(block_, data_ + offset, length);
}

}  // namespace claudefs
