// What a restore needs of the cluster file, as it lies in the object store: wrapped under a passphrase, so
// that who has that and the store can bring a lost cluster back. docs/formats/wrapped-keys.md
#pragma once

#include <string_view>

#include "cluster/spec.h"
#include "codec/passphrase.h"
#include "runtime/env.h"

namespace claudefs::node {

inline constexpr const char* kWrappedKeysName = "claudefs-keys";  // of the object, behind the prefix
inline constexpr u64 kWrappedKeysMost = 1_MiB;

// Takes some tenths of a second and 128 MiB with the default cost, as does unwrap_cluster_file().
Result<Buffer> wrap_cluster_file(runtime::Random& random, const cluster::ClusterSpec& spec,
                                 std::string_view passphrase, codec::PassphraseCost cost = {});
// Errors: access_denied (another passphrase), corrupt, wrong_version
Result<cluster::ClusterSpec> unwrap_cluster_file(ByteSpan object, std::string_view passphrase);
// Whose keys they are; needs no passphrase. Errors: corrupt, wrong_version
Result<net::ClusterId> owner_of_wrapped_keys(ByteSpan object);

// Whether the file in them could restore backups under the newest secret of `spec`. Needs no passphrase.
bool has_newest_secret(ByteSpan object, const cluster::ClusterSpec& spec);

}  // namespace claudefs::node
