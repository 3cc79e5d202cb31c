#include <algorithm>

#include "access/s3/detail/lifecycle.h"
#include "access/s3/detail/text.h"
#include "base/percent_encode.h"

namespace claudefs::access::s3 {
namespace {

constexpr std::size_t kMaxLifecycleRules = 1000, kMaxLifecycleBytes = 256_KiB;
constexpr i64 kLifecycleDay = 86'400;

// Only Rule and the tags of an And may be repeated.
Result<void> check_children(const XmlElement& parent, std::initializer_list<std::string_view> known) {
  if (!trim(parent.text, " \t\r\n").empty()) return malformed_xml(parent.name + " cannot have text");
  std::set<std::string_view> seen;
  for (const XmlElement& child : parent.children) {
    if (child.name.ends_with("Transition"))
      return not_implemented("a transition to another storage class (see `claudefs tier`)");
    const bool may_repeat = child.name == "Rule" || (child.name == "Tag" && parent.name == "And");
    if (std::ranges::count(known, child.name) == 0 || (!seen.insert(child.name).second && !may_repeat))
      return malformed_xml(fmt::format("{} has an unknown or repeated element {}", parent.name, child.name));
  }
  return {};
}

// 0 if the element is missing.
Result<u32> positive_number(const XmlElement& parent, std::string_view name) {
  if (parent.find(name) == nullptr) return 0;
  const u64 value = parse_number(parent.text_of(name)).value_or(0);
  if (value == 0 || value > INT32_MAX)
    return invalid_argument(fmt::format("{} must be a positive number", name));
  return static_cast<u32>(value);
}

Result<void> read_prefix(const XmlElement& parent, LifecycleRule& rule) {
  if (const XmlElement* prefix = parent.find("Prefix"); prefix != nullptr && !prefix->children.empty())
    return malformed_xml("a Prefix is text");
  rule.prefix = parent.text_of("Prefix");
  return {};
}

Result<void> read_filter(const XmlElement& filter, LifecycleRule& rule) {
  if (filter.children.size() > 1) return malformed_xml("put several conditions of a Filter into an And");
  const XmlElement* all = filter.find("And");
  const XmlElement& conditions = all != nullptr ? *all : filter;
  TRY(check_children(conditions, {"Prefix", "Tag", "ObjectSizeGreaterThan", "ObjectSizeLessThan"}));
  TRY(read_prefix(conditions, rule));
  for (const XmlElement* tag : conditions.all("Tag")) {
    TRY(check_children(*tag, {"Key", "Value"}));
    if (tag->text_of("Key").empty() || !rule.tags.emplace(tag->text_of("Key"), tag->text_of("Value")).second)
      return invalid_request("the tags of a Filter need distinct keys");
  }
  for (const auto& [name, size] : {std::pair("ObjectSizeGreaterThan", &rule.larger_than),
                                   std::pair("ObjectSizeLessThan", &rule.smaller_than)}) {
    *size = parse_number(conditions.text_of(name));
    if (!*size && conditions.find(name) != nullptr)
      return invalid_argument(fmt::format("{} must be a number", name));
  }
  return {};
}

Result<void> read_expiration(const XmlElement& expiration, LifecycleRule& rule) {
  TRY(check_children(expiration, {"Days", "Date", "ExpiredObjectDeleteMarker"}));
  TRY_ASSIGN(rule.days, positive_number(expiration, "Days"));
  if (expiration.find("Date") != nullptr) {
    rule.date = parse_iso_date(expiration.text_of("Date")).value_or(0);
    if (rule.date <= 0 || rule.date % kLifecycleDay != 0 || iso_date(rule.date) == iso_date(rule.date + 1))
      return invalid_argument("Date must be a midnight in UTC, such as 2033-12-31T00:00:00Z");
  }
  rule.removes_markers = expiration.text_of("ExpiredObjectDeleteMarker") == "true";
  if ((rule.days != 0) + (rule.date != 0) + rule.removes_markers > 1)
    return malformed_xml("Expiration has only one of Days, Date and ExpiredObjectDeleteMarker");
  return {};
}

Result<void> read_actions(const XmlElement& element, LifecycleRule& rule) {
  if (const XmlElement* expiration = element.find("Expiration")) TRY(read_expiration(*expiration, rule));
  if (const XmlElement* old = element.find("NoncurrentVersionExpiration")) {
    TRY(check_children(*old, {"NoncurrentDays", "NewerNoncurrentVersions"}));
    TRY_ASSIGN(rule.noncurrent_days, positive_number(*old, "NoncurrentDays"));
    TRY_ASSIGN(rule.kept_versions, positive_number(*old, "NewerNoncurrentVersions"));
    if (rule.noncurrent_days == 0) return malformed_xml("NoncurrentVersionExpiration needs NoncurrentDays");
  }
  if (const XmlElement* uploads = element.find("AbortIncompleteMultipartUpload")) {
    TRY(check_children(*uploads, {"DaysAfterInitiation"}));
    TRY_ASSIGN(rule.upload_days, positive_number(*uploads, "DaysAfterInitiation"));
  }
  const bool ignores_objects = rule.removes_markers || rule.upload_days != 0;
  if (!ignores_objects && rule.days == 0 && rule.date == 0 && rule.noncurrent_days == 0)
    return invalid_request("a rule needs an action");
  if (ignores_objects && (!rule.tags.empty() || rule.larger_than || rule.smaller_than))
    return invalid_request("delete markers and uploads cannot be selected by tags or size");
  return {};
}

Result<LifecycleRule> read_rule(const XmlElement& element) {
  TRY(check_children(element, {"ID", "Status", "Prefix", "Filter", "Expiration",
                               "NoncurrentVersionExpiration", "AbortIncompleteMultipartUpload"}));
  const std::string status = element.text_of("Status");
  if (status != "Enabled" && status != "Disabled") return malformed_xml("Status must be Enabled or Disabled");
  const XmlElement* filter = element.find("Filter");
  LifecycleRule rule{
      .id = element.text_of("ID"), .is_enabled = status == "Enabled", .has_filter = filter != nullptr};
  if (rule.id.size() > 255) return invalid_argument("a rule's ID has at most 255 bytes");
  if (rule.has_filter == (element.find("Prefix") != nullptr))
    return malformed_xml("a rule needs either a Filter or a Prefix; an empty one selects all objects");
  TRY(filter != nullptr ? read_filter(*filter, rule) : read_prefix(element, rule));
  TRY(read_actions(element, rule));
  return rule;
}

void write_filter(XmlWriter& xml, const LifecycleRule& rule) {
  const std::size_t others = rule.tags.size() + rule.larger_than.has_value() + rule.smaller_than.has_value();
  const bool needs_and = others + !rule.prefix.empty() > 1;
  if (rule.has_filter) xml.open("Filter");
  if (needs_and) xml.open("And");
  if (others == 0 || !rule.prefix.empty()) xml.add("Prefix", rule.prefix);
  for (const auto& [key, value] : rule.tags) xml.open("Tag").add("Key", key).add("Value", value).close();
  if (rule.larger_than) xml.add("ObjectSizeGreaterThan", *rule.larger_than);
  if (rule.smaller_than) xml.add("ObjectSizeLessThan", *rule.smaller_than);
  if (needs_and) xml.close();
  if (rule.has_filter) xml.close();
}

}  // namespace

Result<std::vector<LifecycleRule>> lifecycle_from_xml(std::string_view document) {
  TRY_ASSIGN(const XmlElement root, parse_xml(document, "LifecycleConfiguration"));
  TRY(check_children(root, {"Rule"}));
  if (root.children.empty() || root.children.size() > kMaxLifecycleRules ||
      document.size() > kMaxLifecycleBytes)
    return malformed_xml("give 1 to 1000 rules, in at most 256 KiB");
  std::vector<LifecycleRule> rules;
  std::set<std::string> ids;
  for (const XmlElement& element : root.children) {
    TRY_ASSIGN(LifecycleRule rule, read_rule(element));
    if (rule.id.empty()) rule.id = fmt::format("unnamed-rule-{}", rules.size() + 1);
    if (!ids.insert(rule.id).second) return invalid_argument("each rule needs an ID of its own");
    rules.push_back(std::move(rule));
  }
  return rules;
}

http::Response lifecycle_response(const std::vector<LifecycleRule>& rules) {
  XmlWriter xml("LifecycleConfiguration");
  for (const LifecycleRule& rule : rules) {
    xml.open("Rule").add("ID", rule.id).add("Status", rule.is_enabled ? "Enabled" : "Disabled");
    write_filter(xml, rule);
    if (rule.days != 0) xml.open("Expiration").add("Days", rule.days).close();
    if (rule.date != 0) xml.open("Expiration").add("Date", iso_date(rule.date)).close();
    if (rule.removes_markers) xml.open("Expiration").add_flag("ExpiredObjectDeleteMarker", true).close();
    if (rule.noncurrent_days != 0) {
      xml.open("NoncurrentVersionExpiration").add("NoncurrentDays", rule.noncurrent_days);
      if (rule.kept_versions != 0) xml.add("NewerNoncurrentVersions", rule.kept_versions);
      xml.close();
    }
    if (rule.upload_days != 0)
      xml.open("AbortIncompleteMultipartUpload").add("DaysAfterInitiation", rule.upload_days).close();
    xml.close();
  }
  return xml.finish();
}

i64 midnight_after(i64 since, u32 days) {
  constexpr i64 kFarFuture = i64{1} << 40;  // a mount may set any mtime
  return (std::clamp<i64>(since, 0, kFarFuture) / kLifecycleDay + days + 1) * kLifecycleDay;
}

bool rule_applies(const LifecycleRule& rule, std::string_view key, const Object& object) {
  return rule.is_enabled && key.starts_with(rule.prefix) &&
         std::ranges::includes(object.record.tags, rule.tags) &&
         (!rule.larger_than || object.size() > *rule.larger_than) &&
         (!rule.smaller_than || object.size() < *rule.smaller_than);
}

std::optional<Expiry> expiry_of(const Bucket& bucket, std::string_view key, const Object& object) {
  // The ctime covers a rename, a restore, and a write whose mtime `cp -p` or rsync has set back.
  const Inode& file = object.inode;
  const i64 arrived =
      std::max({file.born.seconds, file.modified.seconds, file.changed.seconds, object.parents_renamed});
  std::optional<Expiry> first;
  for (const LifecycleRule& rule : bucket.lifecycle) {
    const i64 at = rule.days != 0 ? midnight_after(arrived, rule.days) : rule.date;
    if (at != 0 && (!first || at < first->at) && rule_applies(rule, key, object)) first = Expiry{at, rule.id};
  }
  return first;
}

void add_expiration_header(Headers& headers, const Bucket& bucket, std::string_view key,
                           const Object& object) {
  if (const std::optional<Expiry> expiry = expiry_of(bucket, key, object))
    headers.emplace_back("x-amz-expiration",
                         fmt::format(R"(expiry-date="{}", rule-id="{}")", http_date(expiry->at),
                                     percent_encode(expiry->rule, "/")));
}

}  // namespace claudefs::access::s3
