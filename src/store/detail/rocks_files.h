// RocksDB's files, each in plaintext or under any of the node's keys: docs/formats/node-keys.md.
#pragma once

#include <rocksdb/file_system.h>

#include "store/encryption.h"

namespace claudefs::store::detail {

std::shared_ptr<rocksdb::FileSystem> make_rocks_files(CipherPtr cipher);

// Finds the tables and manifests whose key version is below `version`. Blocks.
rocksdb::Status find_stale_files(const std::string& directory, u32 version, std::vector<KvFile>& out);

}  // namespace claudefs::store::detail
