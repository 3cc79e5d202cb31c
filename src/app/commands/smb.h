// `claudefs smb`. docs/smb.md
#pragma once

#include "app/cli.h"

namespace claudefs::app {

void add_smb(Cli& cli);

}  // namespace claudefs::app
