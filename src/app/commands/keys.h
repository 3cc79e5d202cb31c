// `claudefs keys` and `claudefs unlock`. See app/cli.h.
#pragma once

#include "app/cli.h"

namespace claudefs::app {

void add_keys(Cli& cli);

}  // namespace claudefs::app
