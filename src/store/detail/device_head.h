// The head of a raw device: two copies of its superblock, or nothing, or somebody else's data.
#pragma once

#include "store/superblock.h"

namespace claudefs::store::detail {

// Errors: invalid_argument (it holds something else), corrupt, wrong_version, not_found (there is no device),
// no_space (it is too small), those of the disk.
runtime::Task<Result<FoundDirectory>> look_at_device(runtime::Env& env, std::string path);
runtime::Task<Result<void>> write_device_head(runtime::Env& env, std::string path, Superblock superblock);
// Both copies must exist and be equal. Errors: corrupt, those of the disk.
runtime::Task<Result<Superblock>> read_device_head(runtime::Env& env, std::string path);

// Parses the part of a block that a superblock file would have.
Result<Superblock> parse_padded_superblock(ByteSpan block);
// The commands after which the device can be formatted again.
std::string how_to_empty(const std::string& path);
// A name for people, such as "an ext4 file system", for what the head of a device shows. Empty: all zeros.
std::string name_of_content(ByteSpan head);

}  // namespace claudefs::store::detail
