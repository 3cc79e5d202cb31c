// The inner nodes of BLAKE3's tree, in keyed mode. Its leaves cover 1 KiB each. Each level joins the nodes of
// the level below in pairs, and takes over a last one that has no partner.
#pragma once

#include <array>
#include <span>
#include <vector>

#include "base/buffer.h"
#include "codec/secret_key.h"

namespace claudefs::codec::detail {

inline constexpr std::size_t kLeafLength = 1024;
using TreeNode = std::array<std::byte, 32>;

// `bytes` begin with the leaf of this number. Only the last leaf of a message may be short.
std::vector<TreeNode> hash_leaves(const SecretKey& key, ByteSpan bytes, std::size_t first_leaf);
// `nodes` begin with a left child. None of the results may be the root.
std::vector<TreeNode> level_above(const SecretKey& key, std::span<const TreeNode> nodes);
// What keyed_hash() gives for the message. `level` is a whole level with two nodes or more.
TreeNode root_above(const SecretKey& key, std::span<const TreeNode> level);

}  // namespace claudefs::codec::detail
