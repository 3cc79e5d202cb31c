#include "access/s3/detail/text.h"
#include "access/s3/verbs/verbs.h"

namespace claudefs::access::s3 {

Result<u64> Call::number(std::string_view name, u64 otherwise) const {
  const std::string_view text = request.parameter(name);
  if (text.empty()) return otherwise;
  if (const std::optional<u64> value = parse_number(text)) return *value;
  return invalid_argument(fmt::format("{} must be a whole number", name));
}

void Call::add_version_header(const Object& object) {
  const bool is_named = request.query.contains("versionId") && bucket->record.versioning != Versioning::off;
  if (is_named || !object.record.version.empty()) headers.emplace_back("x-amz-version-id", object.version());
}

}  // namespace claudefs::access::s3
