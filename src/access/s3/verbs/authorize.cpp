// Applies a bucket's policy and ACLs. A request that only the policy allows runs with the rights of the
// policy's author, and one that only an ACL allows as a guest.
#include <algorithm>

#include "access/s3/detail/history.h"
#include "access/s3/detail/object_lock.h"
#include "access/s3/detail/uploads.h"
#include "access/s3/verbs/verbs.h"

namespace claudefs::access::s3 {
namespace {

Result<std::shared_ptr<const Policy>> policy_of(const OpenBucket& bucket) {
  const Bucket& record = bucket.record;
  const std::string text = record.name + ' ' + record.policy;
  if (const auto* known = bucket.context.policies.find(text)) return *known;
  TRY_ASSIGN(Policy parsed, Policy::parse(record.policy, record.name));
  const auto policy = std::make_shared<const Policy>(std::move(parsed));
  bucket.context.policies.put(text, policy, 4 * text.size());
  return policy;
}

const Action* action_for(std::string_view name, const std::string& version) {
  constexpr std::string_view kObject = "Object";
  std::string versioned(name);
  if (const std::size_t at = name.find(kObject); !version.empty() && at != name.npos)
    versioned.insert(at + kObject.size(), "Version");
  const Action* action = find_action(versioned);
  if (action == nullptr) action = find_action(name);
  CFS_CHECK(action != nullptr);
  return action;
}

// A request's own action, and what it does besides.
std::vector<const Action*> actions_of(const http::Request& request, std::string_view own,
                                      const std::string& version) {
  std::vector<const Action*> actions{action_for(own, version)};
  const bool puts = own == "PutObject";
  const auto add_if = [&](bool applies, std::string_view name) {
    if (applies) actions.push_back(action_for(name, puts ? "" : version));
  };
  add_if(own == "GetObjectAttributes", "GetObject");
  add_if(puts && parse_canned_acl(request).value_or(CannedAcl::owner_only) != CannedAcl::owner_only,
         "PutObjectAcl");
  add_if(puts && !request.header("x-amz-tagging").empty(), "PutObjectTagging");
  add_if(puts && !request.header("x-amz-object-lock-mode").empty(), "PutObjectRetention");
  add_if(puts && !request.header("x-amz-object-lock-legal-hold").empty(), "PutObjectLegalHold");
  add_if(bypasses_governance(request) && (own == "DeleteObject" || own == "PutObjectRetention"),
         "BypassGovernanceRetention");
  return actions;
}

Task<Result<Pairs>> condition_values(const Call& call, const OpenBucket& bucket, const Wanted& wanted) {
  Pairs values;
  if (wanted.action.starts_with("ListBucket"))
    for (const std::string name : {"prefix", "delimiter"})
      if (call.request.query.contains(name)) values["s3:" + name] = call.parameter(name);
  if (wanted.action != "PutObject") co_return values;
  std::string cipher(call.request.header(kEncryptionHeader));
  if (call.request.query.contains("uploadId")) {  // only the upload's first request has the header
    const OpenBucket as_root = bucket.on_behalf_of(Caller());
    const std::optional<Upload> upload = co_await find_upload(as_root, call.parameter("uploadId"));
    cipher = upload && upload->record.is_encrypted ? "AES256" : "";
  }
  if (!cipher.empty()) values[fmt::format("s3:{}", kEncryptionHeader)] = cipher;
  co_return values;
}

// In a sticky directory, the right to write does not cover the objects of other users.
Task<Result<void>> check_own_removal(const OpenBucket& bucket, const Location& at, std::string version) {
  if (!version.empty() && bucket.record.versioning != Versioning::off) {
    const History history = co_await History::load(bucket, at, co_await current_object(bucket, at));
    if (const std::optional<ArchivedVersion> old = history.find(version))
      co_return co_await history.check_may_remove(*old).result();
  }
  if (at.entry) co_await check_may_remove(bucket, at.directories.back(), at.entry->uid);
  co_return Result<void>();
}

// Errors: those with status 403, if the caller's own rights fall short.
Task<Result<void>> check_own_rights(const Call& call, const OpenBucket& bucket, const Wanted& wanted,
                                    Rights rights) {
  if (rights == Rights::read || rights == Rights::change) {
    Headers unused;
    const Object object = co_await find_readable(bucket, wanted.key, wanted.version, unused);
    if (rights == Rights::change) co_await bucket.check_access(object.inode, meta::kMayWrite);
    co_return Result<void>();
  }
  std::string key = wanted.key;
  if (rights == Rights::list)
    key = call.parameter("prefix").substr(0, call.parameter("prefix").rfind('/') + 1);
  const Location at = co_await locate(bucket, check_key(key) ? key : "");
  const meta::Access want = rights == Rights::list    ? meta::kMayRead
                            : rights == Rights::write ? meta::kMayWrite
                                                      : 0;
  co_await bucket.check_access(at.directories.back(), want | meta::kMayExecute);
  if (rights == Rights::write) co_await check_own_removal(bucket, at, wanted.version);
  co_return Result<void>();
}

// Errors: AccessDenied, if a statement denies the request.
Task<Result<bool>> is_granted_by_policy(const Call& call, const OpenBucket& bucket, const Wanted& wanted) {
  if (bucket.record.policy.empty()) co_return false;
  const std::shared_ptr<const Policy> policy = co_await policy_of(bucket);
  const bool is_restricted =
      bucket.record.public_access_block && bucket.record.public_access_block->restrict_buckets;
  PolicyQuestion question{.resource = wanted.key.empty() ? bucket.record.name
                                                         : bucket.record.name + "/" + wanted.key};
  if (!call.is_anonymous) question.user = bucket.caller.uid;
  question.values = co_await condition_values(call, bucket, wanted);
  const auto verdict_on = [&](const Action* action) {
    question.action = action;
    return policy->judge(question, is_restricted);
  };
  std::vector<const Action*> deniable = actions_of(call.request, wanted.action, wanted.version);
  const bool is_granted = std::ranges::all_of(
      deniable, [&](const Action* each) { return verdict_on(each) == Policy::Verdict::allow; });
  // POSIX rights allow what no statement denies, so naming a version must not evade a denial.
  if (!wanted.version.empty())
    std::ranges::copy(actions_of(call.request, wanted.action, ""), std::back_inserter(deniable));
  for (const Action* action : deniable)
    if (verdict_on(action) == Policy::Verdict::deny)
      co_return access_denied(fmt::format("the bucket policy denies s3:{}", action->name));
  co_return is_granted;
}

// Empty if no ACL can allow the action. That of an object is checked when it is found.
std::optional<OpenBucket> as_guest(const Call& call, const OpenBucket& bucket, std::string_view action) {
  const bool lists = action == "ListBucket" || action == "ListBucketVersions";
  const std::optional<PublicAccessBlock>& block = bucket.record.public_access_block;
  if ((block && block->ignore_acls) || (!lists && action != "GetObject" && action != "GetObjectAttributes"))
    return std::nullopt;
  OpenBucket opened = bucket.on_behalf_of(bucket.caller);
  opened.guest = call.is_anonymous ? OpenBucket::Guest::anonymous : OpenBucket::Guest::authenticated;
  if (lists && !opened.admits_guest(bucket.record.acl)) return std::nullopt;
  return opened;
}

}  // namespace

std::unexpected<Error> guest_refused() {
  return access_denied(
      "no permission, bucket policy or ACL allows this request; `claudefs s3 key create` makes a key");
}

Task<Result<OpenBucket>> authorize(const Call& call, OpenBucket bucket, Wanted wanted) {
  bool is_granted = false;
  if (!wanted.action.empty()) is_granted = co_await is_granted_by_policy(call, bucket, wanted);
  std::optional<OpenBucket> granted =
      is_granted ? bucket.on_behalf_of(bucket.record.policy_author) : as_guest(call, bucket, wanted.action);
  if (!granted && call.is_anonymous) co_return guest_refused();
  if (!granted) co_return bucket;
  if (!call.is_anonymous) {
    const Rights rights = action_for(wanted.action, wanted.version)->rights;
    const Result<void> own = co_await check_own_rights(call, bucket, wanted, rights).result();
    bucket.lists_as_author = is_granted && rights == Rights::list && bucket.caller.uid != 0;
    if (own || fault_of(own.error()).status != 403) co_return bucket;  // the operation reports other errors
  }
  co_return std::move(*granted);
}

}  // namespace claudefs::access::s3
