// The executable uses the names of the module `manage` without qualification.
#pragma once

namespace claudefs::manage {}

namespace claudefs::app {
using namespace manage;
}  // namespace claudefs::app
