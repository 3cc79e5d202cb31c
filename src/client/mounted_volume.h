#pragma once

#include "client/file_system.h"
#include "meta/mounted_volume.h"

namespace claudefs::client {

// FileSystem::volume() with the settings that are newer than its released type.
const meta::MountedVolume& mounted_volume(const FileSystem& files);

}  // namespace claudefs::client
