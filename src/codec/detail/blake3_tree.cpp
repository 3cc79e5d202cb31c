#include "codec/detail/blake3_tree.h"

#include <openssl/crypto.h>

#include <algorithm>
#include <bit>
#include <cstring>

#include "base/check.h"
#include "base/ids.h"

// LLVM's library has these two functions, but installs no header for them. block_hashes_test.cpp compares
// what comes of them with the library's public hasher.
extern "C" {
void llvm_blake3_hash_many(const std::uint8_t* const* inputs, std::size_t count, std::size_t steps,
                           const std::uint32_t* key, std::uint64_t counter, bool counts_up,
                           std::uint8_t flags, std::uint8_t first_flags, std::uint8_t last_flags,
                           std::uint8_t* out);
void llvm_blake3_compress_in_place(std::uint32_t* state, const std::uint8_t* input, std::uint8_t length,
                                   std::uint64_t counter, std::uint8_t flags);
}

namespace claudefs::codec::detail {
namespace {

static_assert(std::endian::native == std::endian::little);

constexpr std::size_t kStep = 64;  // what the compression function takes at once
// The flags of the specification.
constexpr u8 kLeafStart = 1, kLeafEnd = 2, kParent = 4, kRoot = 8, kKeyed = 16;

struct KeyWords {
  explicit KeyWords(const SecretKey& key) { std::memcpy(words.data(), key.bytes.data(), sizeof words); }
  ~KeyWords() { OPENSSL_cleanse(words.data(), sizeof words); }
  KeyWords(const KeyWords&) = delete;
  KeyWords& operator=(const KeyWords&) = delete;
  std::array<u32, 8> words;
};

// Where each whole input of this length begins.
std::vector<const u8*> inputs_in(ByteSpan bytes, std::size_t length) {
  std::vector<const u8*> inputs(bytes.size() / length);
  for (std::size_t i = 0; i < inputs.size(); ++i) inputs[i] = reinterpret_cast<const u8*>(&bytes[i * length]);
  return inputs;
}

TreeNode hash_short_leaf(const SecretKey& key, ByteSpan bytes, std::size_t number) {
  KeyWords state(key);
  for (std::size_t at = 0; at < bytes.size(); at += kStep) {
    const std::size_t length = std::min(kStep, bytes.size() - at);
    std::array<u8, kStep> padded{};
    std::memcpy(padded.data(), &bytes[at], length);
    const u8 flags = kKeyed | (at == 0 ? kLeafStart : 0) | (at + length == bytes.size() ? kLeafEnd : 0);
    llvm_blake3_compress_in_place(state.words.data(), padded.data(), static_cast<u8>(length), number, flags);
  }
  return std::bit_cast<TreeNode>(state.words);
}

std::vector<TreeNode> join_pairs(const SecretKey& key, std::span<const TreeNode> nodes, u8 flags) {
  const std::vector<const u8*> pairs = inputs_in(std::as_bytes(nodes), kStep);
  std::vector<TreeNode> parents((nodes.size() + 1) / 2);
  if (!pairs.empty())
    llvm_blake3_hash_many(pairs.data(), pairs.size(), 1, KeyWords(key).words.data(), 0, false, flags, 0, 0,
                          reinterpret_cast<u8*>(parents.data()));
  if (parents.size() > pairs.size()) parents.back() = nodes.back();
  return parents;
}

}  // namespace

std::vector<TreeNode> hash_leaves(const SecretKey& key, ByteSpan bytes, std::size_t first_leaf) {
  const std::vector<const u8*> whole = inputs_in(bytes, kLeafLength);
  std::vector<TreeNode> leaves((bytes.size() + kLeafLength - 1) / kLeafLength);
  if (!whole.empty())
    llvm_blake3_hash_many(whole.data(), whole.size(), kLeafLength / kStep, KeyWords(key).words.data(),
                          first_leaf, true, kKeyed, kLeafStart, kLeafEnd,
                          reinterpret_cast<u8*>(leaves.data()));
  if (leaves.size() > whole.size())
    leaves.back() =
        hash_short_leaf(key, bytes.subspan(whole.size() * kLeafLength), first_leaf + whole.size());
  return leaves;
}

std::vector<TreeNode> level_above(const SecretKey& key, std::span<const TreeNode> nodes) {
  return join_pairs(key, nodes, kKeyed | kParent);
}

TreeNode root_above(const SecretKey& key, std::span<const TreeNode> level) {
  CFS_CHECK(level.size() >= 2);
  std::vector<TreeNode> nodes(level.begin(), level.end());
  while (nodes.size() > 2) nodes = level_above(key, nodes);
  return join_pairs(key, nodes, kKeyed | kParent | kRoot).front();
}

}  // namespace claudefs::codec::detail
