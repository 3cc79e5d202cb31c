#include "meta/expiries.h"

#include <algorithm>
#include <map>

#include <fmt/format.h>

#include "meta/detail/credentials.h"
#include "meta/nodes.h"
#include "meta/ops/propose_if_known.h"
#include "meta/rights.h"

namespace claudefs::meta {
namespace {

constexpr u64 kExpiryWarningSeconds = u64{14} * 86'400;
constexpr std::size_t kMaxDueOfKind = 16;
constexpr std::size_t kMaxExpiryNameBytes = 512;

std::string expiry_row_key(const ReportExpiries& op) {
  return op.client != 0 ? credential_key(CredentialRow::client_report).be64(op.client).take()
                        : credential_key(CredentialRow::process_report).text(op.holder).take();
}
std::string client_expiry_key(u64 until, u64 client) {
  return credential_key(CredentialRow::client_by_expiry).be64(until).be64(client).take();
}

Result<void> check_expiry_report(const ReadContext& context, const ReportExpiries& op) {
  const auto is_valid = [&op](const Expiry& each) {
    return std::to_underlying(each.kind) < kCredentialNames.size() && each.from <= each.until &&
           each.name.size() <= kMaxExpiryNameBytes &&
           (each.kind == Credential::client_certificate) == (op.client != 0);
  };
  const bool fits =
      op.client != 0 ? op.expiries.size() == 1
                     : op.expiries.size() <= kMaxExpiriesInReport && op.holder.size() <= kMaxExpiryNameBytes;
  if (context.shard() == ShardId{0} && fits && std::ranges::all_of(op.expiries, is_valid)) return {};
  return fail(Errc::invalid_argument, "this is no report of a client's certificate, or of a process");
}

// A machine that is switched off keeps its certificate, so its row lasts. One with a shared token gets a new
// certificate when it boots, so it counts as due only while it reports. A client's row therefore changes only
// with a renewal or while it is due, and thousands of them cost no writes.
ExpiryRow expiry_row_of(const ReadContext& context, const ReportExpiries& op, u64 now) {
  const u64 missed_two_reports = (now / kExpiryReportSeconds + 3) * kExpiryReportSeconds;
  if (op.expiries.empty()) return {};
  if (op.client == 0) return {op.expiries, missed_two_reports};
  const Expiry& certificate = op.expiries.front();
  return {op.expiries, end_of_shared_token(context, op.client) == 0
                           ? certificate.until
                           : std::max(certificate.due(), missed_two_reports)};
}

void visit_process_rows(const ReadContext& context,
                        const std::function<void(std::string_view key, const ExpiryRow&)>& visit) {
  const std::string prefix = credential_key(CredentialRow::process_report).take();
  context.scan(prefix, prefix, [&visit](std::string_view key, std::string_view value) {
    const Result<ExpiryRow> row = wire::decode<ExpiryRow>(as_bytes(value));
    CFS_CHECK(row.has_value());
    visit(key, *row);
    return true;
  });
}

Result<Nothing> apply_report_expiries(ApplyContext& context, const ReportExpiries& op) {
  TRY(check_expiry_report(context, op));
  const u64 now = static_cast<u64>(context.now().seconds);
  std::vector<std::string> outdated = {expiry_row_key(op)};
  if (op.client == 0)
    visit_process_rows(context, [&](std::string_view key, const ExpiryRow& row) {
      if (row.lapses <= now) outdated.emplace_back(key);
    });
  else if (const auto before = context.load<ExpiryRow>(expiry_row_key(op)))
    outdated.push_back(client_expiry_key(before->expiries.front().until, op.client));
  for (std::string& key : outdated) context.remove(std::move(key));
  if (!op.expiries.empty()) context.store(expiry_row_key(op), expiry_row_of(context, op, now));
  if (op.client != 0) context.put(client_expiry_key(op.expiries.front().until, op.client), "");
  return Nothing{};
}

runtime::Task<Result<Buffer>> propose_changed_expiries(NamespaceService& leader,
                                                       Asked<ReportExpiries> asked) {
  co_await check_expiry_report(leader.state(asked.shard), asked.op);
  const u64 now = static_cast<u64>(leader.service().env().wall_now().ns / 1'000'000'000);
  if (leader.state(asked.shard).load<ExpiryRow>(expiry_row_key(asked.op)).value_or(ExpiryRow{}) ==
      expiry_row_of(leader.state(asked.shard), asked.op, now))
    co_return wire::encode(Nothing{});
  co_return co_await propose_if_known<ReportExpiries, kExpiryLevel>(leader, std::move(asked)).result();
}

std::string client_name_in(const std::string& rights) { return parse_rights(rights).value_or(Rights()).name; }

// Reads in the order of expiry, and only as far as keep_earliest() needs.
void add_client_expiries(const ReadContext& context, u64 now, std::vector<Expiry>& out) {
  const cluster::NodeMap map = load_nodes(context).value_or(cluster::NodeMap{});
  std::size_t found = 0;
  context.scan(credential_key(CredentialRow::client_by_expiry).take(), client_expiry_key(now + 1, 0),
               [&](std::string_view key, std::string_view) {
                 const u64 id = number_in(key, key.size() - 8);
                 if (map.is_revoked(id)) return true;
                 const ExpiryRow row = context.load<ExpiryRow>(expiry_row_key({.client = id})).value();
                 if (row.lapses <= now) return true;
                 const EnrolledClient client =
                     context.load<EnrolledClient>(client_key(id)).value_or(EnrolledClient{});
                 Expiry& expiry = out.emplace_back(row.expiries.front());
                 expiry.name = fmt::format("{} ({} on {})", id, client_name_in(client.rights), client.host);
                 return ++found < kMaxDueOfKind && expiry.due() <= now;
               });
}

Result<void> add_token_expiries(const ReadContext& context, u64 now, std::vector<Expiry>& out) {
  TRY_ASSIGN(const ListJoinTokens::Reply all, read_join_tokens(context, {}));
  for (const ListJoinTokens::Row& token : all.tokens) {
    const auto shared = std::ranges::find(all.shared, token.hash, &SharedToken::hash);
    const bool is_shared = shared != all.shared.end();
    if (is_shared ? !shared->is_listed(now) : token.until <= now) continue;
    const std::string name = token.enrols == Enrols::node ? "a node" : client_name_in(token.rights);
    out.push_back({Credential::join_token, fmt::format("{} ({})", join_token_id(token.hash), name),
                   is_shared ? shared->made : token.until, token.until});
  }
  return {};
}

Result<ListExpiries::Reply> read_expiries(const ReadContext& context, const ListExpiries& op) {
  ListExpiries::Reply out;
  add_client_expiries(context, op.now, out.expiries);
  TRY(add_token_expiries(context, op.now, out.expiries));
  visit_process_rows(context, [&](std::string_view, const ExpiryRow& row) {
    for (const Expiry& each : row.expiries)  // a gateway deletes its expired tokens
      if (op.now < row.lapses && (each.kind != Credential::api_token || op.now < each.until))
        out.expiries.push_back(each);
  });
  keep_earliest(out.expiries, op.now);
  return out;
}

}  // namespace

u64 Expiry::due() const {
  const u64 life = until - std::min(from, until);
  const bool is_token = kind == Credential::join_token || kind == Credential::api_token;
  return is_token && life <= kShortTokenSeconds ? UINT64_MAX
                                                : until - std::min(kExpiryWarningSeconds, life / 4);
}

void keep_earliest(std::vector<Expiry>& expiries, u64 now) {
  std::ranges::stable_sort(expiries, {}, &Expiry::until);
  std::map<Credential, std::size_t> kept;
  for (Expiry& each : std::exchange(expiries, {})) {
    std::size_t& count = kept[each.kind];
    if (count != 0 && (now < each.due() || count == kMaxDueOfKind)) continue;
    ++count;
    expiries.push_back(std::move(each));
  }
}

void register_expiries(OperationTable& table) {
  table.command<ReportExpiries>(apply_report_expiries, claims_nothing,
                                {.procedure = propose_changed_expiries});
  table.query<ListExpiries>(read_expiries, claims_nothing);
}

}  // namespace claudefs::meta
