// What the answers of a store mean that are no success.
#pragma once

#include "objects/s3.h"
#include "runtime/http.h"

namespace claudefs::objects::detail {

// A 404 alone does not say so: proxies send it when they have no route to the store.
bool is_missing_object(const runtime::HttpReply& reply);
// Buckets with Object Lock refuse a PUT without Content-MD5.
bool demands_checksum(const runtime::HttpReply& reply);
// Errors: unavailable (it may help to ask again), not_found, out_of_range, corrupt (archived), access_denied,
// invalid_argument. The text says what to change, where that is known. It holds printable ASCII, whatever the
// store sends.
Error error_of(const runtime::HttpReply& reply, const runtime::HttpRequest& request,
               const S3Options& options);
// How long the store wants to be left alone, up to 5 minutes.
runtime::Duration wait_of(const runtime::HttpReply& reply);

}  // namespace claudefs::objects::detail
