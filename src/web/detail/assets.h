// The web UI's files and the OpenAPI description, which tools/bundle-web embeds at build time.
#pragma once

#include "http/message.h"

namespace claudefs::web {

http::Response serve_asset(const http::Request& request);

}  // namespace claudefs::web
