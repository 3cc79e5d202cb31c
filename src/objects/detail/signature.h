// Signatures of requests, as S3 wants them ("AWS Signature Version 4").
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "objects/s3.h"
#include "runtime/executor.h"
#include "runtime/http.h"

namespace claudefs::objects::detail {

std::string hash_of(const std::vector<Buffer>& content);      // SHA-256, in hexadecimal digits
std::string content_md5(const std::vector<Buffer>& content);  // in base64; empty: OpenSSL forbids MD5

// Adds the fields `x-amz-date`, `x-amz-content-sha256`, perhaps `x-amz-security-token`, and `authorization`,
// which signs all fields and the host. `path` and `query` are escaped, and `query` is sorted.
void sign(runtime::HttpRequest& request, std::string_view host, std::string_view path,
          const std::string& content_hash, const S3Credentials& credentials, std::string_view region,
          runtime::WallTime now, std::string_view query = {});

}  // namespace claudefs::objects::detail
