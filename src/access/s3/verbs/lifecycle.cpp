#include "access/s3/detail/lifecycle.h"

#include "access/s3/verbs/verbs.h"

namespace claudefs::access::s3 {
namespace {

// There are no transitions, but Terraform waits until replies have the value that it has set.
constexpr const char* kTransitionSizeHeader = "x-amz-transition-default-minimum-object-size";
const char* transition_size_name(bool varies) {
  return varies ? "varies_by_storage_class" : "all_storage_classes_128K";
}

}  // namespace

Reply get_bucket_lifecycle(Call& call) {
  co_await check_bucket_readable(call);
  const std::vector<LifecycleRule>& rules = call.bucket->record.lifecycle;
  if (rules.empty())
    co_return refuse(404, "NoSuchLifecycleConfiguration", "the bucket has no lifecycle rules");
  call.headers.emplace_back(kTransitionSizeHeader,
                            transition_size_name(call.bucket->record.transition_size_varies));
  co_return lifecycle_response(rules);
}

Reply put_bucket_lifecycle(Call& call) {
  std::vector<LifecycleRule> rules;
  if (call.request.method == "PUT") rules = co_await lifecycle_from_xml(call.document);
  const bool varies = call.request.header(kTransitionSizeHeader) == transition_size_name(true);
  co_await configure_bucket(call, [&](Bucket& bucket) {
    bucket.lifecycle = rules;
    bucket.lifecycle_author = call.access_key.caller;
    bucket.lifecycle_due = 0;
    bucket.transition_size_varies = varies;
  });
  if (rules.empty()) co_return no_content();
  call.headers.emplace_back(kTransitionSizeHeader, transition_size_name(varies));
  co_return http::Response();
}

}  // namespace claudefs::access::s3
