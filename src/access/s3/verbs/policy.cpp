#include "access/s3/verbs/verbs.h"

namespace claudefs::access::s3 {
namespace {

constexpr std::pair<const char*, bool PublicAccessBlock::*> kBlockSettings[] = {
    {"BlockPublicAcls", &PublicAccessBlock::block_acls},
    {"IgnorePublicAcls", &PublicAccessBlock::ignore_acls},
    {"BlockPublicPolicy", &PublicAccessBlock::block_policy},
    {"RestrictPublicBuckets", &PublicAccessBlock::restrict_buckets}};

Result<PublicAccessBlock> block_from_xml(std::string_view document) {
  TRY_ASSIGN(const XmlElement root, parse_xml(document, "PublicAccessBlockConfiguration"));
  PublicAccessBlock block;
  std::size_t known = 0;
  for (const auto& [name, setting] : kBlockSettings) {
    const std::string value = root.text_of(name);
    block.*setting = value == "true";
    known += value == "true" || value == "false" ? 1 : 0;
  }
  if (known != root.children.size()) return malformed_xml("each of the four settings is true or false");
  return block;
}

}  // namespace

Reply get_bucket_policy(Call& call) {
  co_await check_bucket_owner(call);
  const std::string& policy = call.bucket->record.policy;
  if (policy.empty()) co_return refuse(404, "NoSuchBucketPolicy", "the bucket has no policy");
  co_return http::make_response(200, policy, "application/json");
}

Reply put_bucket_policy(Call& call) {
  const bool is_put = call.request.method == "PUT";
  bool is_public = false;
  if (is_put) is_public = (co_await Policy::parse(call.document, call.bucket_name)).is_public();
  bool is_blocked = false;
  co_await configure_bucket(call, [&](Bucket& bucket) {
    is_blocked = is_public && bucket.public_access_block && bucket.public_access_block->block_policy;
    if (is_blocked) return;
    bucket.policy = is_put ? call.document : "";
    bucket.policy_author = call.access_key.caller;
  });
  if (is_blocked)
    co_return access_denied("the policy grants public access; allow that with DeletePublicAccessBlock");
  co_return no_content();
}

Reply get_bucket_policy_status(Call& call) {
  co_await check_bucket_owner(call);
  const std::string& policy = call.bucket->record.policy;
  bool is_public = call.bucket->record.acl != CannedAcl::owner_only;
  if (!policy.empty()) is_public |= (co_await Policy::parse(policy, call.bucket_name)).is_public();
  co_return XmlWriter("PolicyStatus").add_flag("IsPublic", is_public).finish();
}

Reply get_public_access_block(Call& call) {
  co_await check_bucket_owner(call);
  const std::optional<PublicAccessBlock>& block = call.bucket->record.public_access_block;
  if (!block)
    co_return refuse(404, "NoSuchPublicAccessBlockConfiguration", "the bucket does not block public access");
  XmlWriter xml("PublicAccessBlockConfiguration");
  for (const auto& [name, setting] : kBlockSettings) xml.add_flag(name, (*block).*setting);
  co_return xml.finish();
}

Reply put_public_access_block(Call& call) {
  std::optional<PublicAccessBlock> block;
  if (call.request.method == "PUT") block = co_await block_from_xml(call.document);
  co_await configure_bucket(call, [&block](Bucket& bucket) { bucket.public_access_block = block; });
  co_return block ? http::Response() : no_content();
}

}  // namespace claudefs::access::s3
