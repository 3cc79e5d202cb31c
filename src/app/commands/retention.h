// `claudefs retention`. See app/cli.h.
#pragma once

#include "app/cli.h"

namespace claudefs::app {

void add_retention(Cli& cli);

}  // namespace claudefs::app
