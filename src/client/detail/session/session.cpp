#include <fmt/format.h>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "client/detail/loans/lender.h"
#include "client/detail/session/session.h"
#include "client/detail/session/volume_codec.h"
#include "meta/operation_table.h"
#include "meta/session_volume.h"
#include "meta/squash.h"

namespace claudefs::client {

ClusterSession::ClusterSession(Common common, cluster::Router& router, ChunkIoFactory make_chunk_io,
                               LeaseCache& leases, ShardLeaders& leaders, Endings on_end)
    : common_(common),
      router_(router),
      make_chunk_io_(std::move(make_chunk_io)),
      leases_(leases),
      leaders_(leaders),
      on_end_(std::move(on_end)),
      gone_on_(common.env.executor()),
      server_clock_(common.env),
      outage_(common.env, common.options.outage_after,
              [this](ShardId shard) { return leaders_.hears(shard); }),
      renewal_(common.env.executor()) {}

namespace {

Error volume_gone(const std::string& name) {
  return {Errc::stale, fmt::format("the volume '{}' was deleted; unmount it", name)};
}

// The others go to all shards, and leave nothing there that belongs to the session.
bool needs_attach(u16 kind) { return kind != meta::ShardUsage::kKind && kind < meta::kFirstDataKind; }

bool is_silence(Errc code) {
  return code == Errc::timed_out || code == Errc::unavailable || code == Errc::connection_lost;
}

}  // namespace

Task<Result<Buffer>> ClusterSession::send_to_servers(ShardId shard, u16 kind, cluster::RequestId id,
                                                     Buffer body) {
  Outage::Watch watch(outage_, shard);
  Result<Buffer> reply = co_await send(shard, kind, id, std::move(body)).result();
  if (!reply && is_silence(reply.error().code))
    watch.gave_up(reply.error());
  else
    watch.answered();
  co_return reply;
}

Task<Result<Buffer>> ClusterSession::ask_again(const Operation& op, cluster::RequestId id, Error why) {
  const runtime::Instant began = common_.env.now();
  while (is_silence(why.code) && !CFS_MUTANT(client_append_sent_as_another)) {
    if (!co_await may_try_again(began, why))
      co_return fail(Errc::io_error, "a write was not answered, and may have been done: " + why.text);
    CFS_PROBE(client_append_asked_again, "an append that was not answered is asked for as the same request");
    const bool as_new = filter_ == nullptr || CFS_MUTANT(client_append_repeated_as_step);
    auto again = as_new ? execute(op, id) : filter_->resend(op, id);
    Result<Buffer> reply = co_await std::move(again).result();
    if (reply) co_return reply;
    why = reply.error();
    // The earlier attempt may have been applied, so the caller must not send it under the next session.
    if (why.code == Errc::fenced && !is_current(id.session)) why = lost_with_session();
  }
  co_return fail(std::move(why));
}

// An error is the transport's; the shard's verdict is in the reply.
Task<Result<cluster::ShardReply>> ClusterSession::call(ShardId shard, u16 kind, cluster::RequestId id,
                                                       Buffer body) {
  std::optional<ShardLeaders::InUse> in_use;
  if (needs_attach(kind)) in_use.emplace(leaders_, shard);
  const Recorder::Request recorded(common_.recorder, {id.session, id.sequence, shard, kind});
  if (id.sequence != 0 && common_.recorder.has_changes()) {
    co_await common_.env.executor()
        .yield();  // the task that spawned this one may be halfway through a change
    common_.recorder.commit();
  }
  Result<cluster::ShardReply> reply =
      co_await router_.call_for_leases(shard, kind, id, std::move(body)).result();
  if (reply)
    refusal_.reset();
  else if (is_connection_refusal(reply.error().code))
    refusal_ = reply.error();
  co_return reply;
}

Task<Result<void>> ClusterSession::attach(ShardId shard) {
  co_await until_detached(shard);
  const SessionId session = id_;
  const meta::AttachSession attach{session, common_.options.leaves_locks};
  const cluster::RequestId id{session, 0, 0};
  const cluster::ShardReply reply = co_await call(shard, attach.kKind, id, wire::encode(attach));
  if (reply.code != Errc::ok) co_return fail(reply.code, reply.text);
  if (!is_current(session)) co_return fail(Errc::fenced, "the session expired meanwhile");
  if (const auto told = wire::decode<meta::AttachReply>(reply.body))
    for (const meta::SnapshotRef snapshot : told->write_through) write_through_.begin(snapshot);
  leaders_.of(shard).attached = true;
  leaders_.hurry();  // leases may be trusted only after a keep-alive was answered
  co_return Result<void>();
}

Task<Result<Buffer>> ClusterSession::send(ShardId shard, u16 kind, cluster::RequestId id, Buffer body) {
  if (volume_deleted_) co_return fail(volume_gone(volume_.name));
  const SessionId used = id.sequence == 0 ? id_ : id.session;
  if (needs_attach(kind) && !leaders_.is_attached(shard)) {
    const Result<void> attached = co_await attach(shard).result();
    if (!attached && attached.error().code == Errc::fenced && id.sequence == 0)
      co_await renew(used);
    else if (!attached)
      co_return fail(attached.error());
  }
  // During a replay the servers lack changes that programs have seen.
  const bool reads_files = id.sequence == 0 && kind < meta::kFirstDataKind;
  if (reads_files && replaying_ && !overtakes_replay(kind, body)) co_await replayed();
  id.session = id.sequence == 0 ? id_ : used;
  const u64 started = leases_.begin_request();
  Result<cluster::ShardReply> reply = co_await call(shard, kind, id, std::move(body)).result();
  static const cluster::LeaseGrants kNone;
  leases_.end_request(started, reply && is_current(id.session) ? reply->grants : kNone);
  if (!reply) co_return fail(std::move(reply.error()));
  if (reads_files && !is_current(id.session) && replays()) co_return fail(expired_error());
  if (is_current(id.session) && !reply->grants.leases.empty()) leaders_.has_granted(shard);
  if (reply->code == Errc::stale && reply->text == meta::kVolumeDeletedText) {
    end_volume();  // the next keep-alive would tell it too late for this caller
    co_return fail(volume_gone(volume_.name));
  }
  if (reply->code != Errc::ok) co_return fail(reply->code, std::move(reply->text));
  co_return std::move(reply->body);
}

// Where the session is fenced, others may have changed what its steps rely on.
Task<bool> ClusterSession::lives_everywhere(SessionId session) {
  for (const ShardId shard : leaders_.attached())
    if (!is_current(session) || !co_await attach(shard).result()) co_return false;
  co_return true;
}

Task<Result<void>> ClusterSession::apply_steps(ShardId shard, meta::ApplySteps batch) {
  const RequestSequence::Number number = sequence_.next();
  const cluster::RequestId id = number.id(id_);
  batches_[shard] = id.sequence;
  const Recorder::Request recorded(common_.recorder, {id.session, id.sequence, shard, batch.kKind});
  const Result<void> done = co_await send_batch(shard, id, std::move(batch)).result();
  if (batch_under_way(shard) == id.sequence) batches_.erase(shard);
  co_return done;
}

Task<Result<void>> ClusterSession::send_batch(ShardId shard, cluster::RequestId id, meta::ApplySteps batch) {
  const SessionId used = id.session;
  const Buffer body = wire::encode(batch);
  while (is_current(used) && !volume_deleted_) {
    const Result<Buffer> reply = co_await send_to_servers(shard, meta::ApplySteps::kKind, id, body).result();
    if (reply) co_return Result<void>();
    if (reply.error().code == Errc::conflict) co_return fail(reply.error());
    if (is_current(used) && !is_retryable(reply.error().code) && !refusal_) {
      // The session has expired. Or the shard refuses what was answered already; then nothing that is known
      // here can be trusted, and a new session begins without it.
      bool is_refused = reply.error().code != Errc::fenced && !volume_deleted_;
      if (is_refused && !batch.shards.empty()) is_refused = co_await lives_everywhere(used);
      if (is_refused)
        log::error("client", "a shard refuses changes that programs were told are done",
                   {log::kv("shard", shard), log::kv("error", reply.error().to_string())});
      const Result<void> renewed = co_await renew(used).result();  // fails if the volume was deleted
      if (is_refused && renewed)
        CFS_PROBE(client_steps_refused, "a bug: a shard refuses what a client has answered");
    }
    if (common_.stopping.is_set()) break;
    if (is_current(used)) co_await common_.env.executor().sleep(runtime::Duration(100'000'000));
  }
  co_return fail(lost_with_session());
}

void ClusterSession::end_volume() {
  if (volume_deleted_) return;
  CFS_PROBE(client_volume_deleted, "a mount hears that its volume was deleted");
  volume_deleted_ = true;
  log::error("client", volume_gone(volume_.name).text);
  on_end_.volume();
}

// Finds the volume once. If it is deleted and another one gets the same name, that is not ours.
Task<Result<void>> ClusterSession::find_volume() {
  if (volume_.id != VolumeId{}) co_return Result<void>();
  if (common_.options.volume.empty())
    volume_.root = meta::kRootInode;
  else
    volume_ =
        co_await router_.call(ShardId{0}, meta::FindMountedVolume(meta::FindVolume(common_.options.volume)));
  co_return Result<void>();
}

Task<void> ClusterSession::follow_volume() {
  if (volume_.id == VolumeId{} || volume_asked_) co_return;
  volume_asked_ = true;
  const meta::FindMountedVolume find{{volume_.name}};
  const Result<meta::MountedVolume> now = co_await router_.call(ShardId{0}, find).result();
  volume_asked_ = false;
  if (!now || now->id != volume_.id || now->version <= volume_.version) co_return;
  CFS_PROBE(client_policy_followed, "a mount follows a change of its volume's policy");
  volume_ = *now;
  if (volume_.audits_opens && common_.lender != nullptr) common_.lender->end_all_loans();
  chunk_io_->set_codec(codec_of(volume_.policy));
}

meta::OpenSession ClusterSession::open_request() const {
  meta::OpenSession open;
  open.client_name = common_.options.client_name;
  open.squash_root = common_.options.squash_root;
  open.volume = volume_.id;
  return open;
}

Task<Result<void>> ClusterSession::open() {
  co_await find_volume();
  const meta::OpenSessionReply reply = co_await router_.call(ShardId{0}, open_request());
  id_ = reply.session;
  key_ = reply.domain_key;
  chunk_io_ = make_chunk_io_(id_, key_);
  chunk_io_->set_codec(codec_of(volume_.policy));
  co_return Result<void>();
}

Task<Result<void>> ClusterSession::renew(SessionId expired) {
  auto lock = co_await renewal_.lock();
  if (!is_current(expired)) co_return Result<void>();  // another task has renewed it
  // Nobody would end the new session, and other clients would have to wait until it expires.
  if (common_.stopping.is_set())
    co_return fail(Errc::fenced, "the session has expired, and the mount is ending");
  CFS_PROBE(client_session_renewed, "a session has expired and the client opens another");
  log::warn("client", "the session has expired; opening a new one", {log::kv("session", expired)});
  const Result<void> opened = co_await open().result();
  if (!opened && opened.error().code == Errc::stale) end_volume();
  co_await Result<void>(opened);
  on_end_.session(expired);
  co_return Result<void>();
}

Task<bool> ClusterSession::may_try_again(runtime::Instant began, const Error& error) {
  const bool in_time = common_.env.now() - began + common_.options.retry_after < common_.options.patience;
  if (!is_retryable(error.code) || !in_time || common_.stopping.is_set()) co_return false;
  // The first tries follow soon: a conflict is over in a moment, and the recall of a lease may wait for this.
  constexpr runtime::Duration kSoon{50'000'000};
  // A busy shard does answer, so the pause need not double: that would double a wait for a purge too.
  const runtime::Duration pause = (common_.env.now() - began) / (error.code == Errc::busy ? 8 : 1);
  co_await common_.env.executor().sleep(std::min(common_.options.retry_after, std::max(kSoon, pause)));
  co_return true;
}

Caller ClusterSession::known_as(Caller caller) const {
  if (common_.options.squash_root) meta::squash(caller);
  return caller;
}

Task<void> ClusterSession::watch_outage() {
  while (!co_await common_.stopping.wait_until(common_.env.now() + runtime::Duration(1'000'000'000)))
    outage_.check();
}

}  // namespace claudefs::client
