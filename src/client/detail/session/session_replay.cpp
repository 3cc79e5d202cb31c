// The session's part in a replay.
#include "base/mutant.h"
#include "client/detail/session/session.h"
#include "meta/replay.h"

namespace claudefs::client {
namespace {

using namespace std::chrono_literals;

}  // namespace

bool ClusterSession::replays() const {
  if (CFS_MUTANT(replay_skipped)) return false;
  const Options& options = common_.options;
  return options.replay && !options.leaves_locks && level_ >= meta::kReplayLevel && !volume_deleted_ &&
         common_.scope.accepting();
}

Error ClusterSession::expired_error() const {
  return replays() ? Error{Errc::fenced, "the session has expired"} : lost_with_session();
}

u64 ClusterSession::batch_under_way(ShardId shard) const {
  const auto batch = batches_.find(shard);
  return batch == batches_.end() ? 0 : batch->second;
}

void ClusterSession::end_replay(Result<void> outcome) {
  replaying_ = false;
  replayed_.clear();
  last_replay_ = std::move(outcome);
  gone_on_.notify_all();
}

bool ClusterSession::overtakes_replay(u16 kind, const Buffer& body) const {
  if (kind == meta::GetExtents::kKind) return !awaits_replay(wire::decode<meta::GetExtents>(body)->inode);
  if (kind != meta::HoldOpen::kKind) return false;
  const std::vector<InodeId> open = wire::decode<meta::HoldOpen>(body)->inodes;
  return open.size() == 1 && !awaits_replay(open.front());
}

Task<Result<void>> ClusterSession::replayed() {
  if (!replaying_) co_return Result<void>();
  const runtime::Instant began = common_.env.now();
  while (replaying_) {
    if (refusal_) co_return fail(*refusal_);
    if (common_.env.now() - began >= common_.options.patience)
      co_return fail(Errc::timed_out, "the cluster has not taken the changes from before the outage yet");
    (void)co_await gone_on_.wait_until(common_.env.now() + runtime::Duration(1s));
  }
  co_return last_replay_;
}

Task<Result<void>> ClusterSession::wait_to_retry(SessionId used, Error error) {
  if (is_connection_refusal(error.code)) refusal_ = error;
  for (;;) {
    if (common_.stopping.is_set()) co_return fail(Errc::cancelled, "the mount is ending");
    if (volume_deleted_) co_return fail(Errc::cancelled, "the volume was deleted");
    if (error.code == Errc::fenced && co_await renew(used).result()) co_return Result<void>();
    co_await common_.env.executor().sleep(100ms);
    if (error.code != Errc::fenced) co_return Result<void>();
  }
}

Task<Result<Buffer>> ClusterSession::send_for_replay(ShardId shard, u16 kind, Buffer body, u64 replayed) {
  const RequestSequence::Number number = sequence_.next();
  const cluster::RequestId id = number.id(id_);
  const Recorder::Request recorded(common_.recorder,
                                   {id.session, id.sequence, shard, kind, {}, {}, replayed});
  while (!leaders_.is_attached(shard) && is_current(id.session))
    if (const Result<void> attached = co_await attach(shard).result(); !attached)
      co_await wait_to_retry(id.session, attached.error());
  if (!is_current(id.session)) co_return fail(Errc::fenced);
  for (;;) {
    Result<cluster::ShardReply> reply = co_await call(shard, kind, id, body).result();
    if (reply && reply->code == Errc::ok) co_return std::move(reply->body);
    const Error error = reply ? Error{reply->code, reply->text} : reply.error();
    const bool again = !reply || is_undecided(error.code);
    if (again || error.code == Errc::fenced) co_await wait_to_retry(id.session, error);
    if (!again) co_return fail(error);
  }
}

}  // namespace claudefs::client
