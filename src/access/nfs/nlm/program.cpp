#include "access/nfs/nlm/program.h"

namespace claudefs::access::nfs::nlm {
namespace {

bool is_short(const Buffer& bytes) { return bytes.size() <= kNameMost; }
bool is_short(const Place& place) { return place.machine.size() <= kNameMost && is_short(place.owner); }
template <class Args>
bool is_short(const Args& args) {
  if constexpr (requires { args.place; })
    return is_short(args.cookie) && is_short(args.place);
  else
    return is_short(args.cookie) && args.machine.size() <= kNameMost && is_short(args.owner);
}

// Nothing: that is no such call.
template <class Args>
std::optional<Args> read_arguments(const Call& call) {
  XdrReader in(call.arguments);
  std::optional<Args> out = read_xdr<Args>(in);
  return out && is_short(*out) ? std::move(out) : std::nullopt;
}

Answer answer_of(XdrWriter out) { return {Accepted::success, std::move(out).finish()}; }

}  // namespace

Task<Answer> LockManager::answer(Call call) {
  locks_.hear(call.peer);
  switch (static_cast<Procedure>(call.procedure)) {
    case Procedure::nothing:
      co_return Answer{};
    case Procedure::test:
      if (std::optional<Test> args = read_arguments<Test>(call))
        co_return co_await test(std::move(*args), std::move(call));
      co_return Answer{Accepted::bad_arguments, {}};
    default:
      // A client that has lost its connection sends its calls again.
      co_return co_await replays_.once(call, [&] { return run(call); });
  }
}

Task<Answer> LockManager::run(Call call) {
  switch (static_cast<Procedure>(call.procedure)) {
    case Procedure::lock:
    case Procedure::lock_unmonitored:
      if (std::optional<LockArgs> args = read_arguments<LockArgs>(call))
        co_return co_await change(std::move(*args), std::move(call));
      break;
    case Procedure::cancel:
      if (std::optional<Cancel> args = read_arguments<Cancel>(call))
        co_return co_await change(std::move(*args), std::move(call));
      break;
    case Procedure::unlock:
      if (std::optional<Unlock> args = read_arguments<Unlock>(call))
        co_return co_await change(std::move(*args), std::move(call));
      break;
    case Procedure::share:
    case Procedure::unshare:
      if (std::optional<Share> args = read_arguments<Share>(call)) {
        const bool ends = static_cast<Procedure>(call.procedure) == Procedure::unshare;
        co_return co_await share(std::move(*args), std::move(call), ends);
      }
      break;
    case Procedure::free_all: {
      XdrReader in(call.arguments);
      const std::optional<Started> who = read_xdr<Started>(in);
      if (!who) break;
      locks_.free_all(call.peer, who->machine);
      co_return Answer{};
    }
    default:
      co_return Answer{Accepted::no_procedure, {}};
  }
  co_return Answer{Accepted::bad_arguments, {}};
}

// The kernel of the client has looked at how the program has opened the file. Here it must be one that the
// user may open at all.
Task<Result<Target>> LockManager::find(Buffer file, Call call) const {
  Target target = co_await context_.find(std::move(file), call);
  const Result<void> reads = co_await context_.check_content(target, meta::kMayRead).result();
  if (!reads) co_await context_.check_content(target, meta::kMayWrite);
  co_return target;
}

template <class Args>
Task<Answer> LockManager::change(Args args, Call call) {
  XdrWriter out;
  out.put(args.cookie);
  out.put(co_await run(std::move(args), std::move(call)));
  co_return answer_of(std::move(out));
}

Task<Status> LockManager::run(LockArgs args, Call call) {
  Result<Target> file = co_await find(args.place.file, call).result();
  if (!file) co_return status_of(file.error().code);
  co_await context_.addresses.locks(call.at, call.peer);
  co_return co_await locks_.lock(std::move(*file), call.peer, std::move(args));
}
Task<Status> LockManager::run(Cancel args, Call call) {
  co_return co_await locks_.cancel(call.peer, std::move(args));
}
Task<Status> LockManager::run(Unlock args, Call call) {
  co_return co_await locks_.unlock(call.peer, std::move(args));
}

Task<Answer> LockManager::test(Test args, Call call) {
  XdrWriter out;
  out.put(args.cookie);
  Result<Target> file = co_await find(args.place.file, call).result();
  Result<std::optional<Holder>> other = std::nullopt;
  if (file)
    other = co_await locks_.test(std::move(*file), call.peer, std::move(args)).result();
  else
    other = fail(file.error());
  if (!other) {
    out.put(status_of(other.error().code));
  } else {
    out.put(*other ? Status::denied : Status::granted);
    if (*other) out.put(**other);
  }
  co_return answer_of(std::move(out));
}

Task<Answer> LockManager::share(Share args, Call call, bool ends) {
  Status status = Status::granted;
  if (ends) {
    co_await locks_.unshare(call.peer, args);
  } else {
    const Result<Target> file = co_await find(args.file, call).result();
    if (file) {
      if (args.denies != 0) co_await context_.addresses.locks(call.at, call.peer);
      status = co_await locks_.share(*file, call.peer, args);
    } else {
      status = status_of(file.error().code);
    }
  }
  XdrWriter out;
  out.put(args.cookie);
  out.put(status);
  out.put(u32{0});  // a number that means nothing any more
  co_return answer_of(std::move(out));
}

Task<Answer> StatusMonitor::answer(Call call) {
  switch (static_cast<MonitorProcedure>(call.procedure)) {
    case MonitorProcedure::nothing:
      co_return Answer{};
    case MonitorProcedure::notify: {
      XdrReader in(call.arguments);
      const std::optional<Started> who = read_xdr<Started>(in);
      if (!who) co_return Answer{Accepted::bad_arguments, {}};
      locks_.free_all(call.peer, who->machine);
      co_return Answer{};
    }
    default:  // the others are for programs of the same machine
      co_return Answer{Accepted::no_procedure, {}};
  }
}

}  // namespace claudefs::access::nfs::nlm
