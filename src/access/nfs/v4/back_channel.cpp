#include "access/nfs/v4/back_channel.h"

namespace claudefs::access::nfs::v4 {
namespace {

constexpr runtime::Duration kClientAnswersWithin = std::chrono::seconds(5);
constexpr u32 kCallbackVersion = 1, kCallbackCompound = 1;

struct CallbackHead {
  std::string tag;
  u32 minor = 1, identity = 0, count = 2;
  static auto fields(auto& self) { return field_list(self.tag, self.minor, self.identity, self.count); }
};
struct CallbackSequence {
  CallbackOp op = CallbackOp::sequence;
  SessionId session{};
  u32 sequence = 0, slot = 0, highest_slot = 0;
  bool keep = false;
  std::vector<u32> referring;
  static auto fields(auto& self) {
    return field_list(self.op, self.session, self.sequence, self.slot, self.highest_slot, self.keep,
                      self.referring);
  }
};

}  // namespace

void BackChannel::set_caller(u32 program, std::optional<SystemCredentials> who, u32 minor) {
  program_ = program;
  minor_ = minor;
  who_ = std::move(who);
}

bool BackChannel::is_up() const {
  const std::shared_ptr<ClientCalls> over = over_.lock();
  return who_ && over != nullptr && !over->has_ended();
}

runtime::Task<Result<Status>> BackChannel::ask(CallbackOp op, XdrWriter arguments,
                                               const runtime::Event* needless) {
  const auto turn = co_await turn_.lock();
  if (needless != nullptr && needless->is_set()) co_return fail(Errc::cancelled);
  const Buffer body = std::move(arguments).finish().front();
  for (;;) {
    const std::shared_ptr<ClientCalls> over = over_.lock();
    if (over == nullptr || !who_) co_return fail(Errc::unavailable, "the client has no back channel");
    const bool was_unsure = std::exchange(unsure_, true);
    const Status said = co_await send(over, op, body);
    unsure_ = false;
    // It has seen the number with a request whose answer was lost.
    const bool seen = said == Status::false_retry || said == Status::retry_uncached;
    ++sequence_;
    if (!seen || !was_unsure) co_return said;
  }
}

runtime::Task<Result<Status>> BackChannel::send(std::shared_ptr<ClientCalls> over, CallbackOp op,
                                                Buffer arguments) {
  XdrWriter out;
  out.put(CallbackHead{.minor = minor_});
  out.put(CallbackSequence{.session = session_, .sequence = sequence_});
  out.put(op);
  out.raw(arguments.span());
  OutgoingCall call{program_, kCallbackVersion, kCallbackCompound, *who_, std::move(out).finish()};
  XdrReader in(co_await over->call(std::move(call), kClientAnswersWithin));
  const std::optional<Status> status = read_xdr<Status>(in);
  if (!status) co_return fail(Errc::unsupported, "the client answers something else");
  co_return *status;
}

}  // namespace claudefs::access::nfs::v4
