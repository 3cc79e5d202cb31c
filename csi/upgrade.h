// A mount of 0.4.0 or earlier reports a loss to `mount --replace`, and then no longer to the unmount. So each
// attempt counts as a loss until the command has shown that it was none. A process that outlasts the driver
// keeps that state, as a marker in the volume's directory:
//   claudefs-csi upgrade DIRECTORY CLAUDEFS STAGING
#pragma once

#include <functional>

#include "host.h"

namespace claudefs::csi {

constexpr int kMayBeLostStatus = 3;  // of `claudefs` with --detailed-status

int run_upgrade(const std::vector<std::string>& words);

// Returns false while an attempt runs. If the last one may have taken a report of a loss, it calls
// `record_loss`, and then removes the marker.
bool collect_upgrade(const fs::path& directory, const std::function<void()>& record_loss);

}  // namespace claudefs::csi
