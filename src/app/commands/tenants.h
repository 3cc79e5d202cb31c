// `claudefs tenant` and `claudefs qos`. See app/cli.h.
#pragma once

#include "app/cli.h"

namespace claudefs::app {

void add_tenant(Cli& cli);
void add_qos(Cli& cli);

}  // namespace claudefs::app
