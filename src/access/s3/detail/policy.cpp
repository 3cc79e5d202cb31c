#include "access/s3/detail/policy.h"

#include <algorithm>

#include "access/s3/detail/fault.h"
#include "access/s3/detail/json.h"
#include "access/s3/detail/text.h"

namespace claudefs::access::s3 {
namespace {

constexpr std::size_t kMaxPolicyBytes = 20_KiB;

constexpr Action kActions[] = {
    {"ListBucket", Rights::list},
    {"ListBucketVersions", Rights::list},
    {"ListBucketMultipartUploads", Rights::bucket},
    {"GetBucketLocation", Rights::bucket},
    {"GetBucketAcl", Rights::bucket},
    {"GetBucketCORS", Rights::bucket},
    {"GetBucketTagging", Rights::bucket},
    {"GetBucketVersioning", Rights::bucket},
    {"GetBucketObjectLockConfiguration", Rights::bucket},
    {"GetEncryptionConfiguration", Rights::bucket},
    {"GetLifecycleConfiguration", Rights::bucket},
    {"GetObject", Rights::read},
    {"GetObjectVersion", Rights::read},
    {"GetObjectAcl", Rights::read},
    {"GetObjectVersionAcl", Rights::read},
    {"GetObjectAttributes", Rights::read},
    {"GetObjectVersionAttributes", Rights::read},
    {"GetObjectTagging", Rights::read},
    {"GetObjectVersionTagging", Rights::read},
    {"GetObjectRetention", Rights::read},
    {"GetObjectLegalHold", Rights::read},
    {"PutObjectAcl", Rights::change},
    {"PutObjectVersionAcl", Rights::change},
    {"PutObjectTagging", Rights::change},
    {"PutObjectVersionTagging", Rights::change},
    {"DeleteObjectTagging", Rights::change},
    {"DeleteObjectVersionTagging", Rights::change},
    {"PutObject", Rights::write},
    {"DeleteObject", Rights::write},
    {"DeleteObjectVersion", Rights::write},
    {"AbortMultipartUpload", Rights::write},
    {"ListMultipartUploadParts", Rights::write},
    {"PutObjectRetention", Rights::not_granted},
    {"PutObjectLegalHold", Rights::not_granted},
    {"BypassGovernanceRetention", Rights::not_granted},
    {"DeleteBucket", Rights::not_granted},
    {"PutBucketAcl", Rights::not_granted},
    {"PutBucketCORS", Rights::not_granted},
    {"PutBucketTagging", Rights::not_granted},
    {"PutBucketVersioning", Rights::not_granted},
    {"PutBucketObjectLockConfiguration", Rights::not_granted},
    {"PutEncryptionConfiguration", Rights::not_granted},
    {"PutLifecycleConfiguration", Rights::not_granted},
    {"GetBucketPolicyStatus", Rights::not_granted},
    {"GetBucketPublicAccessBlock", Rights::not_granted},
    {"PutBucketPublicAccessBlock", Rights::not_granted},
};

std::unexpected<Error> malformed_policy(std::string_view message) {
  return refuse(400, "MalformedPolicy", message);
}

Result<void> check_members(const JsonValue& object, std::initializer_list<std::string_view> known) {
  if (object.kind != JsonValue::Kind::object)
    return malformed_policy("a statement or principal must be an object");
  for (const JsonValue& member : object.children)
    if (std::ranges::count(known, member.name) == 0)
      return malformed_policy(member.name + " is not supported");
  return {};
}

// A string, or a list of them.
Result<std::vector<std::string>> strings_of(const JsonValue* value, std::string_view what) {
  std::vector<std::string> out;
  if (value != nullptr && value->kind == JsonValue::Kind::scalar) out.push_back(value->text);
  if (value != nullptr && value->kind == JsonValue::Kind::array)
    for (const JsonValue& each : value->children)
      if (each.kind == JsonValue::Kind::scalar) out.push_back(each.text);
  if (out.empty() || out.size() < value->children.size())
    return malformed_policy(fmt::format("{} must be a string or a list of strings", what));
  if (std::ranges::any_of(out, [](const std::string& each) { return each.contains("${"); }))
    return malformed_policy("policy variables are not supported");
  return out;
}

Result<void> read_principals(const JsonValue* principal, PolicyStatement& statement) {
  constexpr std::string_view kBefore = "arn:aws:iam::", kAfter = ":root";
  if (principal != nullptr && principal->kind == JsonValue::Kind::object) {
    TRY(check_members(*principal, {"AWS"}));
    principal = principal->find("AWS");
  }
  TRY_ASSIGN(const std::vector<std::string> names, strings_of(principal, "Principal"));
  for (std::string_view name : names) {
    if (name.starts_with(kBefore) && name.substr(kBefore.size()).ends_with(kAfter))
      name = name.substr(kBefore.size(), name.size() - kBefore.size() - kAfter.size());
    if (name == "*")
      statement.is_for_all = true;
    else if (const std::optional<u64> uid = parse_number(name); uid && *uid <= UINT32_MAX)
      statement.users.push_back(static_cast<u32>(*uid));
    else
      return malformed_policy(
          fmt::format("the principal {} must be *, a UID or arn:aws:iam::UID:root", name));
  }
  return {};
}

Result<void> read_policy_actions(const JsonValue* given, PolicyStatement& statement) {
  TRY_ASSIGN(const std::vector<std::string> patterns, strings_of(given, "Action"));
  for (const std::string& pattern : patterns) {
    const std::size_t before = statement.actions.size();
    for (const Action& action : kActions)
      if ((!statement.allows || action.rights != Rights::not_granted) &&
          matches_pattern(lower_case(pattern), "s3:" + lower_case(action.name)))
        statement.actions.push_back(&action);
    if (statement.actions.size() == before)
      return malformed_policy(
          fmt::format("a policy cannot {} {}", statement.allows ? "allow" : "deny", pattern));
  }
  return {};
}

Result<void> read_resources(const JsonValue* given, std::string_view bucket, PolicyStatement& statement) {
  constexpr std::string_view kArn = "arn:aws:s3:::";
  TRY_ASSIGN(const std::vector<std::string> names, strings_of(given, "Resource"));
  for (const std::string& name : names) {
    const std::string pattern = name.starts_with(kArn) ? name.substr(kArn.size()) : "";
    if (!matches_pattern(pattern.substr(0, pattern.find('/')), bucket))
      return malformed_policy(fmt::format("the resource {} is not {}{} or in it", name, kArn, bucket));
    statement.resources.push_back(pattern);
  }
  return {};
}

Result<PolicyCondition> read_condition(std::string_view test, const JsonValue& given) {
  constexpr std::string_view kIfExists = "IfExists";
  PolicyCondition condition{.if_exists = test.ends_with(kIfExists), .key = lower_case(given.name)};
  const std::string_view name = test.substr(0, test.size() - (condition.if_exists ? kIfExists.size() : 0));
  condition.is_negated = name.starts_with("StringNot");
  if (name == "StringLike" || name == "StringNotLike")
    condition.test = PolicyCondition::Test::like;
  else if (test == "Null")
    condition.test = PolicyCondition::Test::is_absent;
  else if (name != "StringEquals" && name != "StringNotEquals")
    return malformed_policy(fmt::format("the condition {} is not supported", test));
  if (condition.key != "s3:prefix" && condition.key != "s3:delimiter" &&
      condition.key != fmt::format("s3:{}", kEncryptionHeader))
    return malformed_policy(fmt::format("the condition key {} is not supported", given.name));
  TRY_ASSIGN(condition.values, strings_of(&given, given.name));
  if (test == "Null" && condition.values != std::vector<std::string>{"true"} &&
      condition.values != std::vector<std::string>{"false"})
    return malformed_policy("Null is true or false");
  return condition;
}

Result<PolicyStatement> read_statement(const JsonValue& given, std::string_view bucket) {
  TRY(check_members(given, {"Sid", "Effect", "Principal", "Action", "Resource", "Condition"}));
  PolicyStatement statement{.allows = given.text_of("Effect") == "Allow"};
  if (!statement.allows && given.text_of("Effect") != "Deny")
    return malformed_policy("Effect must be Allow or Deny");
  TRY(read_principals(given.find("Principal"), statement));
  TRY(read_policy_actions(given.find("Action"), statement));
  TRY(read_resources(given.find("Resource"), bucket, statement));
  const JsonValue* conditions = given.find("Condition");
  if (conditions == nullptr) return statement;
  if (conditions->kind != JsonValue::Kind::object) return malformed_policy("Condition must be an object");
  for (const JsonValue& test : conditions->children) {
    if (test.kind != JsonValue::Kind::object || test.children.empty())
      return malformed_policy(test.name + " needs condition keys");
    for (const JsonValue& key : test.children) {
      TRY_ASSIGN(PolicyCondition condition, read_condition(test.name, key));
      statement.conditions.push_back(std::move(condition));
    }
  }
  return statement;
}

bool condition_holds(const PolicyCondition& condition, const Pairs& values) {
  const auto found = values.find(condition.key);
  if (condition.test == PolicyCondition::Test::is_absent)
    return (found == values.end()) == (condition.values.front() == "true");
  if (found == values.end()) return condition.if_exists || condition.is_negated;
  return condition.is_negated != std::ranges::any_of(condition.values, [&](const std::string& value) {
           return condition.test == PolicyCondition::Test::like ? matches_pattern(value, found->second)
                                                                : value == found->second;
         });
}

bool statement_covers(const PolicyStatement& statement, const PolicyQuestion& question) {
  const auto is_resource = [&](const std::string& pattern) {
    return matches_pattern(pattern, question.resource);
  };
  const auto holds = [&](const PolicyCondition& each) { return condition_holds(each, question.values); };
  return std::ranges::count(statement.actions, question.action) != 0 &&
         std::ranges::any_of(statement.resources, is_resource) &&
         std::ranges::all_of(statement.conditions, holds);
}

}  // namespace

const Action* find_action(std::string_view name) {
  const auto* found = std::ranges::find(kActions, name, &Action::name);
  return found == std::end(kActions) ? nullptr : found;
}

bool matches_pattern(std::string_view pattern, std::string_view text) {
  std::size_t in_pattern = 0, in_text = 0, star = pattern.npos, star_end = 0;
  while (in_text < text.size()) {
    const bool has_more = in_pattern < pattern.size();
    if (has_more && pattern[in_pattern] == '*') {
      star = in_pattern++;
      star_end = in_text;
    } else if (has_more && (pattern[in_pattern] == '?' || pattern[in_pattern] == text[in_text])) {
      in_text +=
          pattern[in_pattern++] == '?' ? std::max<std::size_t>(utf8_length(text.substr(in_text)), 1) : 1;
    } else if (star != pattern.npos) {
      in_pattern = star + 1;
      in_text = ++star_end;
    } else {
      return false;
    }
  }
  return pattern.find_first_not_of('*', in_pattern) == pattern.npos;
}

Result<Policy> Policy::parse(std::string_view document, std::string_view bucket) {
  const std::optional<JsonValue> root =
      document.size() <= kMaxPolicyBytes ? parse_json_object(document) : std::nullopt;
  if (!root) return malformed_policy("a policy is a JSON object of at most 20 KiB, without repeated names");
  TRY(check_members(*root, {"Version", "Id", "Statement"}));
  if (const std::string version = root->text_of("Version");
      !version.empty() && version != "2012-10-17" && version != "2008-10-17")
    return malformed_policy("Version must be 2012-10-17");
  const JsonValue* given = root->find("Statement");
  if (given == nullptr || given->children.empty()) return malformed_policy("a policy needs a Statement");
  Policy policy;
  for (const JsonValue& each :
       given->kind == JsonValue::Kind::array ? std::span(given->children) : std::span(given, 1)) {
    TRY_ASSIGN(PolicyStatement statement, read_statement(each, bucket));
    policy.statements.push_back(std::move(statement));
  }
  return policy;
}

bool Policy::is_public() const {
  return std::ranges::any_of(statements,
                             [](const PolicyStatement& each) { return each.allows && each.is_for_all; });
}

PublicAccess public_access_of(const Bucket& bucket) {
  const std::optional<PublicAccessBlock>& block = bucket.public_access_block;
  if (!bucket.policy.empty() && !(block && block->restrict_buckets))
    if (const Result<Policy> policy = Policy::parse(bucket.policy, bucket.name);
        policy && policy->is_public())
      return PublicAccess::granted;
  if (block && block->ignore_acls) return PublicAccess::none;
  return bucket.acl == CannedAcl::owner_only ? PublicAccess::possible : PublicAccess::granted;
}

Policy::Verdict Policy::judge(const PolicyQuestion& question, bool ignores_public_grants) const {
  Verdict verdict = Verdict::none;
  for (const PolicyStatement& statement : statements) {
    const bool is_named = question.user && std::ranges::count(statement.users, *question.user) != 0;
    const bool is_one_of_all = statement.is_for_all && !(statement.allows && ignores_public_grants);
    if ((!is_named && !is_one_of_all) || !statement_covers(statement, question)) continue;
    if (!statement.allows) return Verdict::deny;
    verdict = Verdict::allow;
  }
  return verdict;
}

}  // namespace claudefs::access::s3
