// `claudefs audit`. See app/cli.h.
#pragma once

#include "app/cli.h"

namespace claudefs::app {

void add_audit(Cli& cli);

}  // namespace claudefs::app
