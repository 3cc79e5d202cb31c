// The release of this executable.
#pragma once

namespace claudefs::app {

const char* version_text();  // "claudefs 0.3.0 (5d779f28)"

}  // namespace claudefs::app
