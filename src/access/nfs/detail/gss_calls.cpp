#include "access/nfs/detail/gss_calls.h"

#include "access/nfs/detail/gss_body.h"
#include "base/log.h"
#include "base/mutant.h"
#include "runtime/compute.h"

namespace claudefs::access::nfs::detail {
namespace {

using namespace std::chrono_literals;

constexpr u32 kSequenceMost = 0x80000000;           // by the standard; then a client begins a new context
constexpr runtime::Duration kUserFor = 5min;        // then the system is asked for the user's groups again
constexpr runtime::Duration kUserAgainAfter = 10s;  // if it did not answer

struct Begun {
  Buffer context;
  u32 major = 0, minor = 0, window = 0;
  Buffer token;
  static auto fields(auto& self) {
    return field_list(self.context, self.major, self.minor, self.window, self.token);
  }
};

template <class T>
std::vector<Buffer> xdr_of(const T& value) {
  XdrWriter out;
  out.put(value);
  return std::move(out).finish();
}

meta::Security security_of(GssService service) {
  if (service == GssService::privacy) return meta::Security::krb5p;
  return service == GssService::integrity ? meta::Security::krb5i : meta::Security::krb5;
}

}  // namespace

struct GssCalls::Opened {
  bool is_signed = false;
  std::optional<Buffer> arguments;
};

Task<void> GssCalls::run_blocking(std::function<void()> work) {
  const auto turn = co_await blocking_.acquire();
  co_await env_.offload().run(std::move(work));
}

Task<std::vector<Buffer>> GssCalls::begin(GssCall call) {
  XdrReader in(call.call.arguments);
  const std::optional<Buffer> token = read_xdr<Buffer>(in);
  if (!token) co_return reply_to(call.call.id, {Accepted::bad_arguments, {}});
  const auto got = std::make_shared<runtime::KerberosAnswer>();
  const runtime::Kerberos* kerberos = &kerberos_;
  co_await run_blocking([got, kerberos, token] { *got = kerberos->accept(*token); });
  if (got->session == nullptr) {
    log::warn("nfs", "a client's Kerberos ticket is refused",
              {log::kv("client", call.call.peer), log::kv("error", got->error)});
    co_return reply_to(call.call.id,
                       {Accepted::success, xdr_of(Begun{{}, got->major, got->minor, 0, got->token})});
  }
  const auto context = std::make_shared<GssContext>(env_.executor());
  context->session = std::move(got->session);
  context->ends = env_.now() + got->lifetime;
  context->user = got->user;
  co_await learn_user(context);
  log::info("nfs", "a client has shown a Kerberos ticket",
            {log::kv("client", call.call.peer), log::kv("principal", got->principal),
             log::kv("user", context->who.known ? context->user : "nobody")});
  const Result<Buffer> signature = context->session->sign(word_of(GssWindow::kSize));
  if (!signature) co_return deny(call.call.id, Denial::bad_context);
  const Begun begun{contexts_.add(context), got->major, got->minor, GssWindow::kSize, got->token};
  co_return signed_reply_to(call.call.id, {Accepted::success, xdr_of(begun)}, *signature);
}

Task<void> GssCalls::learn_user(GssContextPtr context) {
  context->stale = env_.now() + kUserFor;
  if (context->user.empty()) co_return;
  const auto found = std::make_shared<Result<std::optional<runtime::SystemUser>>>();
  const runtime::Kerberos* kerberos = &kerberos_;
  co_await run_blocking([found, kerberos, name = context->user] { *found = kerberos->find_user(name); });
  if (!*found) {  // who was known stays so
    log::warn("nfs", "a user cannot be looked up", {log::kv("error", found->error().text)});
    context->stale = env_.now() + kUserAgainAfter;
    co_return;
  }
  const std::optional<runtime::SystemUser>& user = found->value();
  context->who = user ? Credentials{true, user->uid, user->gid, user->groups} : Credentials{};
}

Task<GssCalls::Opened> GssCalls::open(GssContextPtr context, GssCall call) {
  const auto out = std::make_shared<Opened>();
  const u64 size = call.call.arguments.size();
  co_await runtime::compute(env_, 1, size, [out, context, call = std::move(call)](std::size_t) {
    out->is_signed = context->session->is_signed(call.head, call.signature);
    if (out->is_signed) out->arguments = open_arguments(*context->session, call);
  });
  co_return std::move(*out);
}

Task<std::vector<Buffer>> GssCalls::close(GssContextPtr context, u32 id, u32 sequence, GssService service,
                                          Answer answer) {
  struct Closed {
    Result<std::vector<Buffer>> body;
    Result<Buffer> signature;
  };
  const auto out = std::make_shared<Closed>();
  u64 size = 0;
  if (service != GssService::none)
    for (const Buffer& piece : answer.body) size += piece.size();
  const auto turn = co_await context->turn.lock();
  co_await runtime::compute(env_, 1, size, [=, body = std::move(answer.body)](std::size_t) {
    out->body = close_results(*context->session, sequence, service, body);
    out->signature = context->session->sign(word_of(sequence));
  });
  if (!out->body || !out->signature) co_return deny(id, Denial::bad_context);
  answer.body = std::move(*out->body);
  co_return signed_reply_to(id, std::move(answer), *out->signature);
}

Task<std::vector<Buffer>> GssCalls::answer(GssCall call, Ask ask) {
  if (call.step == GssStep::begin) co_return co_await begin(std::move(call));
  const u32 id = call.call.id, sequence = call.sequence;
  const GssService service = call.service;
  // Kerberos needs one step to begin, so nobody has reason to go on with that.
  const GssContextPtr context =
      call.step == GssStep::go_on ? nullptr : contexts_.find(call.context, env_.now());
  if (context == nullptr) co_return deny(id, Denial::no_context);
  if (sequence >= kSequenceMost) co_return deny(id, Denial::bad_context);
  Answer answer;
  {
    const auto turn = co_await context->turn.lock();
    Opened opened = co_await open(context, call);
    if (!opened.is_signed) co_return deny(id, Denial::no_context);
    if (!context->window.take(sequence) && !CFS_MUTANT(nfs_secured_call_repeated))
      co_return std::vector<Buffer>();
    if (opened.arguments)
      call.call.arguments = std::move(*opened.arguments);
    else
      answer.accepted = Accepted::bad_arguments;
  }
  // The user's other calls do not wait for that.
  if (context->stale <= env_.now()) co_await learn_user(context);
  call.call.who = context->who;
  call.call.who.by = security_of(service);
  if (call.step == GssStep::end)
    contexts_.remove(call.context);
  else if (answer.accepted == Accepted::success)
    answer = co_await ask(std::move(call.call));
  co_return co_await close(context, id, sequence, service, std::move(answer));
}

}  // namespace claudefs::access::nfs::detail
