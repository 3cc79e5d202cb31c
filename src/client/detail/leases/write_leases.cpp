#include "client/detail/leases/write_leases.h"

namespace claudefs::client {
namespace {

using namespace std::chrono_literals;
constexpr int kAcquireAttempts = 1000;
constexpr int kRefusalsMax = 5;  // after that many, other clients want to write as much as we do

}  // namespace

Task<Result<LeaseCache::Use>> WriteLeases::get(InodeId inode, IfShared if_shared) {
  if (promises_.has(inode)) co_await promises_.take_back(inode);
  if (leases_.held(inode) == LeaseMode::write) co_return leases_.use(inode);
  const runtime::Instant began = common_.env.now();
  int refused = 0;
  for (int attempt = 0; attempt < kAcquireAttempts && refused < kRefusalsMax; ++attempt) {
    while (if_shared == IfShared::acquire && leases_.is_leaving(inode)) co_await clock_.changed.wait();
    co_await leases_.settled(inode);
    if (leases_.held(inode) == LeaseMode::write) co_return leases_.use(inode);
    if ((is_shared(inode) && if_shared == IfShared::do_without) || leases_.is_leaving(inode))
      co_return LeaseCache::Use();
    meta::AcquireLease acquire;
    acquire.inode = inode;
    acquire.write = true;
    const u64 started = clock_.now;
    const Result<meta::InodeReply> reply = co_await session_.ask(inode.shard(), std::move(acquire)).result();
    if (!reply) {
      const Error error = reply.error();
      if (!co_await session_.may_try_again(began, error)) co_return fail(error);
      continue;
    }
    leases_.learn_attributes(started, reply->inode);
    (void)files_.present(reply->inode);
    if (leases_.held(inode) == LeaseMode::write) continue;
    // Either the lease was granted but the shard's leader has not answered a keep-alive since, or others want
    // to write too.
    if (leases_.granted(inode) != LeaseMode::write) ++refused;
    leaders_.hurry();
    co_await clock_.changed.wait_until(common_.env.now() + 5ms);
  }
  written_elsewhere(inode);
  co_return LeaseCache::Use();
}

}  // namespace claudefs::client
