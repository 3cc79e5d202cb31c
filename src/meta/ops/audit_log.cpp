// Shards number, stamp and chain the records themselves, so that any number of writers can share a log.
#include "meta/audit_log.h"

#include "base/hex.h"
#include "meta/detail/keys.h"
#include "meta/names.h"
#include "meta/ops/propose_if_known.h"
#include "net/certificates.h"

namespace claudefs::meta {
namespace {

constexpr std::size_t kAuditPageBytes = 512 << 10;
constexpr u64 kAuditLinesPerTrim = 4096;

std::string audit_head_key(std::string_view log) { return Key(Table::audit_log).text("h").text(log).take(); }
Key audit_lines_key(std::string_view log) {
  Key key(Table::audit_log);
  key.text("l").text(log).text("/");
  return key;
}
std::string audit_line_key(std::string_view log, u64 number) {
  return audit_lines_key(log).be64(number).take();
}

Result<AuditHead> load_audit_head(const ReadContext& state, std::string_view log) {
  if (log.size() > kNameMax || log.contains('/') || state.shard() != shard_of_log(log, state.shard_count()))
    return fail(Errc::invalid_argument, "an audit log has the name of a volume");
  return state.load<AuditHead>(audit_head_key(log)).value_or(AuditHead{});
}

Result<AuditHead> apply_append_audit(ApplyContext& context, const AppendAudit& op) {
  TRY_ASSIGN(AuditHead head, load_audit_head(context, op.log));
  if (op.volume != VolumeId{}) {
    if (op.volume < head.volume || (op.volume == head.volume && op.from < head.cursor))
      return fail(Errc::conflict, "these changes are in the audit log already");
    head.volume = op.volume;
    head.cursor = op.to;
  }
  for (const std::string& record : op.records) {
    if (record.size() > kMaxAuditRecordBytes || !record.starts_with('{') || record.contains('\n'))
      return fail(Errc::invalid_argument, "an audit record is a JSON object on one line, of at most 64 KiB");
    const std::string hashed = fmt::format(R"({{"seq":{},"time":{},"prev":"{}","record":{})", head.next,
                                           context.now().seconds, head.hash, record);
    head.hash = audit_hash(hashed);
    context.put(audit_line_key(op.log, head.next++),
                fmt::format("{}{}{}\"}}", hashed, kAuditHashMember, head.hash));
  }
  context.store(audit_head_key(op.log), head);
  return head;
}

Result<ReadAudit::Reply> read_audit_log(const ReadContext& state, const ReadAudit& op) {
  ReadAudit::Reply reply;
  TRY_ASSIGN(reply.head, load_audit_head(state, op.log));
  if (op.max == 0) return reply;
  std::size_t bytes = 0;
  state.scan(audit_lines_key(op.log).take(), audit_line_key(op.log, std::max(op.from, reply.head.first)),
             [&](std::string_view, std::string_view line) {
               bytes += reply.lines.emplace_back(line).size();
               return reply.lines.size() < op.max && bytes < kAuditPageBytes;
             });
  return reply;
}

Result<AuditHead> apply_trim_audit(ApplyContext& context, const TrimAudit& op) {
  TRY_ASSIGN(AuditHead head, load_audit_head(context, op.log));
  if (op.through < head.first) return head;
  const std::optional<std::string> last = context.get(audit_line_key(op.log, op.through));
  if (!last || !last->ends_with(fmt::format("{}{}\"}}", kAuditHashMember, op.hash)))
    return fail(Errc::conflict, "the cluster's audit log differs from that export");
  const u64 end = std::min(op.through + 1, head.first + kAuditLinesPerTrim);
  for (; head.first < end; ++head.first) context.remove(audit_line_key(op.log, head.first));
  context.store(audit_head_key(op.log), head);
  return head;
}

}  // namespace

ShardId shard_of_log(std::string_view log, u16 shard_count) {
  return ShardId{static_cast<u16>(log.empty() ? 0 : hash_of_name(log) % shard_count)};
}

std::string audit_hash(std::string_view text) { return hex_text(net::sha256(as_bytes(text))); }

void register_audit_log(OperationTable& table) {
  table.command<AppendAudit>(apply_append_audit, claims_nothing,
                             {.procedure = propose_if_known<AppendAudit, kAuditLevel>});
  table.command<TrimAudit>(apply_trim_audit, claims_nothing,
                           {.procedure = propose_if_known<TrimAudit, kAuditLevel>});
  table.query<ReadAudit>(read_audit_log, claims_nothing);
}

}  // namespace claudefs::meta
