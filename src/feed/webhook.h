// Signed POST requests, as the Standard Webhooks specification defines them.
#pragma once

#include "runtime/env.h"
#include "runtime/http.h"

namespace claudefs::feed {

// Base64 of 24 to 64 bytes, with or without "whsec_" before it.
Result<std::string> parse_webhook_secret(std::string_view text);

// The id depends only on the body, so a retry has the same one.
runtime::HttpRequest webhook_request(std::string url, std::string_view secret, std::string_view body,
                                     runtime::WallTime now);

}  // namespace claudefs::feed
