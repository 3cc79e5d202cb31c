// Goal: signatures are those that S3 computes. Method: the examples of Amazon's documentation.
#include "objects/detail/signature.h"
#include "base/percent_encode.h"

#include <gtest/gtest.h>

namespace claudefs::objects::detail {
namespace {

const S3Credentials kExample{
    .key = "AKIAIOSFODNN7EXAMPLE", .secret = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", .token = {}};
constexpr runtime::WallTime kThen{1'369'353'600'000'000'000};  // 2013-05-24

std::string signature_of(runtime::HttpRequest request, const std::string& path) {
  sign(request, "examplebucket.s3.amazonaws.com", path, hash_of(request.body), kExample, "us-east-1", kThen);
  const std::string& text = request.fields.back().value;
  return text.substr(text.rfind('=') + 1);
}

TEST(Signature, IsThatOfTheExamples) {
  EXPECT_EQ(
      signature_of({.method = "GET", .url = {}, .fields = {{"range", "bytes=0-9"}}, .body = {}}, "/test.txt"),
      "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41");
  EXPECT_EQ(signature_of({.method = "PUT",
                          .url = {},
                          .fields = {{"date", "Fri, 24 May 2013 00:00:00 GMT"},
                                     {"x-amz-storage-class", "REDUCED_REDUNDANCY"}},
                          .body = {Buffer::copy_of("Welcome to "), Buffer::copy_of("Amazon S3.")}},
                         percent_encode("/test$file.text", "/")),
            "98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd");
}

}  // namespace
}  // namespace claudefs::objects::detail
