#include "access/nfs/detail/messages.h"

namespace claudefs::access::nfs::detail {
namespace {

constexpr u32 kCall = 0, kReply = 1;
constexpr u32 kAccepted = 0, kDenied = 1;
constexpr u32 kRpcMismatch = 0, kAuthError = 1;
constexpr u32 kAuthNone = 0, kAuthSys = 1, kAuthGss = 6;
constexpr u32 kGssVersion = 1;
constexpr u32 kRpcVersion = 2;
constexpr u32 kCredentialsMost = 400;  // bytes, by the standard
constexpr u32 kGroupsMost = 16;

struct Opaque {
  u32 flavor = kAuthNone;
  Buffer body;
  static auto fields(auto& self) { return field_list(self.flavor, self.body); }
};
struct GssCredentials {
  u32 version = 0;
  GssStep step{};
  u32 sequence = 0;
  GssService service{};
  Buffer context;
  static auto fields(auto& self) {
    return field_list(self.version, self.step, self.sequence, self.service, self.context);
  }
};
struct Head {
  u32 version = 0, program = 0, program_version = 0, procedure = 0;
  Opaque credentials;
  static auto fields(auto& self) {
    return field_list(self.version, self.program, self.program_version, self.procedure, self.credentials);
  }
};

std::vector<Buffer> refusal(std::initializer_list<u32> words) {
  XdrWriter out;
  for (const u32 word : words) out.number(word);
  return std::move(out).finish();
}

std::optional<Credentials> credentials_of(const Opaque& from) {
  if (from.flavor == kAuthNone) return Credentials{};
  if (from.flavor != kAuthSys || from.body.size() > kCredentialsMost) return std::nullopt;
  XdrReader in(from.body);
  std::optional<SystemCredentials> who = read_xdr<SystemCredentials>(in);
  if (!who || who->groups.size() > kGroupsMost) return std::nullopt;
  return Credentials{true, who->uid, who->gid, std::move(who->groups)};
}

std::optional<GssCall> gss_call_of(const Opaque& from, Call call) {
  if (from.body.size() > kCredentialsMost) return std::nullopt;
  XdrReader in(from.body);
  std::optional<GssCredentials> by = read_xdr<GssCredentials>(in);
  if (!by || by->version != kGssVersion) return std::nullopt;
  const bool service_known = by->service >= GssService::none && by->service <= GssService::privacy;
  const bool is_null_call = call.procedure == 0;
  const bool is_data = by->step == GssStep::data;
  if (by->step > GssStep::end || (!is_data && !is_null_call)) return std::nullopt;
  if (!service_known && (is_data || by->step == GssStep::end)) return std::nullopt;
  return GssCall{std::move(call), by->step, by->sequence, by->service, by->context, {}, {}};
}

std::vector<Buffer> reply(u32 id, Answer answer, const Opaque& verifier) {
  if (answer.accepted == Accepted::too_weak) return deny(id, Denial::too_weak);
  XdrWriter out;
  for (const u32 word : {id, kReply, kAccepted}) out.number(word);
  out.put(verifier);
  out.put(answer.accepted);
  if (answer.accepted == Accepted::no_version) {
    out.number(answer.lowest);
    out.number(answer.highest);
  }
  std::vector<Buffer> whole = std::move(out).finish();
  if (answer.accepted != Accepted::success) return whole;
  for (Buffer& piece : answer.body) whole.push_back(std::move(piece));
  return whole;
}

}  // namespace

std::variant<Call, GssCall, Refusal, NoCall> read_call(const Buffer& record) {
  XdrReader in(record);
  const u32 id = in.number();
  const u32 direction = in.number();
  if (!in.ok() || direction != kCall) return NoCall{};
  const u32 rpc_version = XdrReader(in.rest()).number();
  if (rpc_version != kRpcVersion)
    return Refusal{refusal({id, kReply, kDenied, kRpcMismatch, kRpcVersion, kRpcVersion})};
  const std::optional<Head> head = read_xdr<Head>(in);
  const std::size_t head_size = record.size() - in.left();
  const std::optional<Opaque> verifier = read_xdr<Opaque>(in);
  if (!head || !verifier) return NoCall{};
  Call call{id, head->program, head->program_version, head->procedure, {}, {}, in.rest()};
  if (head->credentials.flavor == kAuthGss) {
    std::optional<GssCall> out = gss_call_of(head->credentials, std::move(call));
    if (!out) return Refusal{deny(id, Denial::bad_credentials)};
    out->head = record.slice(0, head_size);
    out->signature = verifier->body;
    return std::move(*out);
  }
  std::optional<Credentials> who = credentials_of(head->credentials);
  if (!who) return Refusal{deny(id, Denial::bad_credentials)};
  call.who = std::move(*who);
  return call;
}

std::vector<Buffer> deny(u32 id, Denial why) {
  return refusal({id, kReply, kDenied, kAuthError, static_cast<u32>(why)});
}

std::vector<Buffer> reply_to(u32 id, Answer answer) { return reply(id, std::move(answer), {}); }

std::vector<Buffer> signed_reply_to(u32 id, Answer answer, Buffer signature) {
  return reply(id, std::move(answer), {kAuthGss, std::move(signature)});
}

std::vector<Buffer> call_to(u32 id, OutgoingCall what) {
  XdrWriter who;
  who.put(what.who);
  XdrWriter out;
  for (const u32 word : {id, kCall}) out.number(word);
  out.put(Head{kRpcVersion, what.program, what.version, what.procedure,
               Opaque{kAuthSys, std::move(who).finish().front()}});
  out.put(Opaque());
  std::vector<Buffer> whole = std::move(out).finish();
  for (Buffer& piece : what.arguments) whole.push_back(std::move(piece));
  return whole;
}

std::optional<AnswerOfClient> read_answer(const Buffer& record) {
  XdrReader in(record);
  const u32 id = in.number();
  if (in.number() != kReply || !in.ok()) return std::nullopt;
  const bool accepted = in.number() == kAccepted && read_xdr<Opaque>(in) && in.number() == 0;
  if (!accepted || !in.ok())
    return AnswerOfClient{id, fail(Errc::unsupported, "the client refuses the call")};
  return AnswerOfClient{id, in.rest()};
}

std::vector<Buffer> as_record(std::vector<Buffer> message) {
  constexpr u32 kLast = u32{1} << 31;
  std::size_t length = 0;
  for (const Buffer& piece : message) length += piece.size();
  XdrWriter mark;
  mark.number(kLast | static_cast<u32>(length));
  std::vector<Buffer> out = std::move(mark).finish();
  for (Buffer& piece : message) out.push_back(std::move(piece));
  return out;
}

}  // namespace claudefs::access::nfs::detail
