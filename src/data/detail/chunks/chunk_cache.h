// The plain chunks that a client keeps in memory. All its reactors use the one cache, so a hit needs no hop.
#pragma once

#include <algorithm>
#include <deque>
#include <optional>

#include "base/buffer.h"
#include "base/lru.h"
#include "codec/chunk_hash.h"
#include "runtime/thread_lock.h"

namespace claudefs::data {

class ChunkCache {
 public:
  ChunkCache(u64 bytes, std::size_t reactors) {
    constexpr u64 kMinStripeBytes = 16_MiB;  // smaller ones would fill unevenly, and evict readahead
    const u64 count = std::clamp<u64>(bytes / kMinStripeBytes, 1, reactors);
    for (u64 i = 0; i < count; ++i) stripes_.emplace_back(bytes / count);
  }
  std::optional<Buffer> find(const codec::ChunkHash& hash) {
    Stripe& stripe = stripe_of(hash);
    const std::lock_guard guard(stripe.lock);
    const Buffer* found = stripe.chunks.find(hash);
    return found != nullptr ? std::optional(*found) : std::nullopt;
  }
  void put(const codec::ChunkHash& hash, const Buffer& plain) {
    Stripe& stripe = stripe_of(hash);
    const std::lock_guard guard(stripe.lock);
    stripe.chunks.put(hash, plain, plain.size());
  }

 private:
  struct alignas(64) Stripe {
    explicit Stripe(u64 bytes) : chunks(bytes) {}
    runtime::ThreadLock lock;
    Lru<codec::ChunkHash, Buffer> chunks;
  };
  Stripe& stripe_of(const codec::ChunkHash& hash) {
    return stripes_[static_cast<u8>(hash.bytes[8]) % stripes_.size()];  // a home does not change this byte
  }

  std::deque<Stripe> stripes_;
};

}  // namespace claudefs::data
