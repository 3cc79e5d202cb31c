// No text crashes the parsers of periods, dates and policies, and a period survives being printed.
#include "base/check.h"
#include "manage/reports/retention_text.h"

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  using namespace claudefs::manage;
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  if (const auto seconds = parse_period(text))
    CFS_CHECK(parse_period(format_period(*seconds)).value() == *seconds);
  if (const auto until = parse_retain_until(text)) CFS_CHECK(*until > 0);
  RetentionWords words;
  if (words.take("retention", text)) (void)retention_policy_text(words.applied_to({}).value());
  return 0;
}
