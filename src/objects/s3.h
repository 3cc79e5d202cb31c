// Object stores that speak S3.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "objects/object_store.h"
#include "runtime/http.h"

namespace claudefs::objects {

struct S3Credentials {
  std::string key;     // "access key id"
  std::string secret;  // "secret access key"
  std::string token;   // of temporary credentials; else empty
};
enum class BucketIn : u8 {
  any = 0,   // as the endpoint is used to: Amazon's in the host, others in the path
  path = 1,  // https://HOST/BUCKET/OBJECT
  host = 2,  // https://BUCKET.HOST/OBJECT
};
struct S3Options {
  std::string endpoint;  // https://HOST[:PORT]
  std::string bucket;
  std::string prefix;  // of the names of all objects
  std::string region = "us-east-1";
  BucketIn bucket_in = BucketIn::any;
  std::string authorities;  // goes into signed requests; `http` has its own
  // A request that fails is made again after growing waits, for so long.
  runtime::Duration try_for = std::chrono::minutes(1);
  // Called when a DELETE only hides an object, because the bucket keeps versions. May be empty.
  std::function<void()> on_delete_marker = {};
};
// Errors: invalid_argument. Its text names the option.
Result<void> check_options(const S3Options& options);

// `http` must outlive it. `credentials` is asked before each request.
std::unique_ptr<ObjectStore> open_s3(runtime::Env& env, runtime::Http& http, S3Options options,
                                     std::function<S3Credentials()> credentials);

}  // namespace claudefs::objects
