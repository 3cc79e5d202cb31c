// No text crashes the verifier of audit logs, and any text can be recorded.
#include <ranges>

#include "base/check.h"
#include "manage/audit/chain.h"

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  using namespace claudefs;
  const std::string text(reinterpret_cast<const char*>(data), size);
  manage::audit::Chain chain;
  for (const auto part : std::views::split(text, '\n')) {
    const std::string line(part.begin(), part.end());
    (void)chain.add(line);
    (void)chain.add(line + std::string(meta::kAuditHashMember) + meta::audit_hash(line) + "\"}");
  }
  (void)chain.check_is_whole_export();
  const std::string record = manage::audit::encode_record({{"path", text}, {"arguments", {{"name", text}}}});
  CFS_CHECK(record.size() <= meta::kMaxAuditRecordBytes && !record.contains('\n'));
  return 0;
}
