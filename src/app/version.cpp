// Only this file sees CLAUDEFS_COMMIT, so that a new commit recompiles nothing else.
#include "app/version.h"

namespace claudefs::app {

const char* version_text() { return "claudefs " CLAUDEFS_VERSION " (" CLAUDEFS_COMMIT ")"; }

}  // namespace claudefs::app
