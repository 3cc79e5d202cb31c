// Asks clients for their delegations, and takes them from those that do not answer.
#include "access/nfs/v4/compound.h"
#include "base/log.h"
#include "base/mutant.h"

namespace claudefs::access::nfs::v4 {
namespace {

using namespace std::chrono_literals;
// The cluster waits longer than that for the lease behind it.
constexpr runtime::Duration kGivenBackWithin = 5s;
constexpr runtime::Duration kAskAgain = 100ms;
constexpr runtime::Duration kNoneFor = 10min;  // for a client that did not answer

XdrWriter delegation_recall_of(const Delegation& given) {
  XdrWriter out;
  out.put(given.id);
  out.put(false);  // whether the file becomes empty
  out.put(given.handle);
  return out;
}

// A client that has not read yet that it has the delegation says that it knows none.
Task<void> ask_for(Server* server, DelegationPtr given, std::shared_ptr<bool> unknown) {
  while (!given->over.is_set()) {
    const std::shared_ptr<Session> session = server->clients.find_called(*given->client);
    Result<Status> said = fail(Errc::unavailable);
    if (session != nullptr)
      said =
          co_await session->back.ask(CallbackOp::recall, delegation_recall_of(*given), &given->over).result();
    if (said && *said == Status::ok) co_return;
    *unknown = said && (*said == Status::bad_stateid || *said == Status::bad_handle);
    (void)co_await given->over.wait_until(server->context.env.now() + kAskAgain);
  }
}

Task<void> recall_delegation(Server* server, DelegationPtr given) {
  const runtime::Instant now = server->context.env.now();
  const auto unknown = std::make_shared<bool>(false);
  server->scope.spawn(ask_for(server, given, unknown));
  if (co_await given->over.wait_until(now + kGivenBackWithin)) co_return;
  if (*unknown) {
    server->clients.delegations().end(given);
    co_return;
  }
  log::warn("nfs", "a client does not give back what it reads by itself, and has lost its delegations",
            {log::kv("client", given->client->name.text())});
  given->client->no_delegations_until = server->context.env.now() + kNoneFor;
  server->clients.revoke_delegations(*given->client);
}

}  // namespace

void begin_recall(Server& server, const DelegationPtr& given) {
  if (std::exchange(given->recalled, true)) return;
  ++server.delegations_recalled;
  if (given->told) server.scope.spawn(recall_delegation(&server, given));
}

Task<void> take_back(Server* server, std::vector<DelegationPtr> all) {
  for (const DelegationPtr& given : all) begin_recall(*server, given);
  if (CFS_MUTANT(nfs_delegation_not_awaited)) co_return;
  for (const DelegationPtr& given : all) co_await given->over.wait();
}

}  // namespace claudefs::access::nfs::v4
