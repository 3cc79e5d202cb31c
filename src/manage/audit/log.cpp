#include "manage/audit/log.h"

namespace claudefs::manage::audit {

Task<Result<ShardId>> Log::shard() const {
  if (router.shard_count() == 0) co_await router.refresh();
  co_return meta::shard_of_log(name, router.shard_count());
}

Task<Result<meta::AuditHead>> Log::head() const {
  co_return (co_await router.call(co_await shard(), meta::ReadAudit(name))).head;
}

Task<Result<meta::AuditHead>> Log::append(nlohmann::json record) const {
  const meta::AppendAudit op{name, {encode_record(std::move(record))}};
  co_return co_await router.call(co_await shard(), op);
}

Task<Result<void>> Log::read(u64 from, u64 end, Visit visit) const {
  constexpr u64 kPageLines = 2048;
  while (from < end) {
    const meta::ReadAudit ask{name, from, static_cast<u32>(std::min(end - from, kPageLines))};
    const meta::ReadAudit::Reply page = co_await router.call(co_await shard(), ask);
    if (page.head.first > from) co_return fail(Errc::stale, "the log was trimmed meanwhile; try again");
    if (page.lines.empty()) break;
    for (const std::string& line : page.lines) co_await visit(line);
    from += page.lines.size();
  }
  co_return Result<void>();
}

Task<Result<void>> Log::read_last(u64 count, Visit visit) const {
  const meta::AuditHead now = co_await head();
  co_return co_await read(now.next - std::min(count, now.next - now.first), now.next, std::move(visit))
      .result();
}

Task<Result<void>> Log::trim(u64 through, std::string hash) const {
  const meta::TrimAudit op{name, through, std::move(hash)};
  while ((co_await router.call(co_await shard(), op)).first <= through) continue;
  co_return Result<void>();
}

}  // namespace claudefs::manage::audit
