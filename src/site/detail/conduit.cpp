#include "site/conduit.h"

#include "base/log.h"
#include "runtime/accept.h"
#include "runtime/scope.h"
#include "site/detail/transport.h"

namespace claudefs::site {
namespace {

constexpr std::size_t kMaxConduitConnections = 1024;

struct Conduit {
  runtime::Task<void> attend(StreamPtr stream) {
    const Result<Preamble> preamble = co_await read_preamble(env, stream.get(), "");
    if (!preamble) co_return;
    const std::pair own{preamble->link, preamble->role == Role::initiator};
    if (const auto other = waiting.extract({own.first, !own.second})) {
      other.mapped()->set(std::move(stream));
      co_return;
    }
    runtime::Promised<StreamPtr> arrival(env->executor());
    waiting[own] = &arrival;
    ++stats->waiting;
    std::optional<StreamPtr> other = co_await arrival.wait_until(env->now() + kDialTimeout * 2 / 3);
    --stats->waiting;
    if (const auto entry = waiting.find(own); entry != waiting.end() && entry->second == &arrival)
      waiting.erase(entry);
    if (!co_await send_verdict(stream.get(), other ? Verdict::accepted : Verdict::unavailable) || !other)
      co_return;
    if (!co_await send_verdict(other->get(), Verdict::accepted)) co_return;
    log::info("conduit", "sites connected",
              {log::kv("one", stream->peer()), log::kv("other", (*other)->peer())});
    ++stats->links;
    co_await splice(env, std::move(stream), std::move(*other), &stats->bytes);
    --stats->links;
  }

  runtime::Env* env;
  ConduitStats* stats;
  std::map<std::pair<u64, bool>, runtime::Promised<StreamPtr>*> waiting;
};

}  // namespace

runtime::Task<void> run_conduit(runtime::Env* env, runtime::Listener* listener, ConduitStats* stats) {
  Conduit conduit{env, stats};
  runtime::Scope connections(env->executor());
  while (StreamPtr stream = co_await runtime::accept_next(env->executor(), *listener))
    if (connections.running() < kMaxConduitConnections) connections.spawn(conduit.attend(std::move(stream)));
}

}  // namespace claudefs::site
