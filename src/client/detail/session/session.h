// The client's session with the cluster: sends every request, and opens another session when one has expired.
#pragma once

#include <functional>
#include <memory>

#include "client/detail/common.h"
#include "client/detail/leases/lease_cache.h"
#include "client/detail/session/operation.h"
#include "client/detail/session/outage.h"
#include "client/detail/session/request_sequence.h"
#include "client/detail/session/server_clock.h"
#include "client/detail/snapshots/write_through.h"
#include "client/snapshot_inode.h"
#include "meta/mounted_volume.h"
#include "meta/steps.h"
#include "meta/timed_write.h"

namespace claudefs::client {

inline Error lost_with_session() {
  return {Errc::io_error, "the session expired before the last changes were durable; they are lost"};
}

inline constexpr std::string_view kConflictText = "changes conflicted after an outage";
inline Error kept_for_recovery(std::string_view directory) {
  return {Errc::io_error,
          fmt::format("{}; see {}/changes.txt, unless you have recovered them", kConflictText, directory)};
}
inline bool is_kept_for_recovery(const Error& error) { return error.text.starts_with(kConflictText); }

// A node does not let this client connect. That says nothing about the request, and an operator may mend it.
inline bool is_connection_refusal(Errc code) {
  return code == Errc::access_denied || code == Errc::wrong_cluster || code == Errc::wrong_version;
}
// The shard has not decided about the request, for example because its leader's disk is full or fails.
inline bool is_undecided(Errc code) {
  return (is_retryable(code) && code != Errc::conflict) || code == Errc::no_space || code == Errc::io_error ||
         code == Errc::cancelled;
}
// For errors of the data path: true if neither waiting nor another session helps.
inline bool is_verdict(Errc code) {
  return !is_retryable(code) && !is_connection_refusal(code) && code != Errc::fenced &&
         code != Errc::cancelled;
}

template <class Op>
bool is_about_snapshot(const Op& op) {
  const auto is_of_snapshot = []<class Field>(const Field& field) {
    if constexpr (std::is_same_v<Field, InodeId>) return is_in_snapshot(field);
    return false;
  };
  return Op::fields(op)([&](const auto&... fields) { return (is_of_snapshot(fields) || ...); });
}

// Stores the chunks of a commit once more, since the promise that they stay runs out after some minutes.
struct StoreAgain {
  std::function<Task<Result<Buffer>>()> run;  // returns the body of the commit that refers to them
  u64 bytes = 0;                              // of the chunks
  bool is_copy = false;     // the chunks are those of another file, so `run` can only pin them again
  bool is_awaited = false;  // by an fsync
  std::shared_ptr<const std::vector<Buffer>> chunks;  // for a replay
  // For a request about a file's buffer: holds its sequence number while it is under way.
  u64* sequence = nullptr;
  // Checked before each attempt, because a replay in between may find that locks are lost.
  std::function<Result<void>()> precondition;
  CallId call = {};         // of which the request is the effect
  bool only_local = false;  // fails with `locked` unless a delegation lets this client execute it
};

// Sees every request of the session before it is sent, and may answer it itself.
class RequestFilter {
 public:
  virtual ~RequestFilter() = default;
  // `store_again`: set for a commit that refers to stored content.
  virtual Task<Result<Buffer>> execute(const Operation& op, cluster::RequestId id,
                                       StoreAgain store_again) = 0;
  // For a request that is repeated: only the servers know whether they have done it.
  virtual Task<Result<Buffer>> resend(const Operation& op, cluster::RequestId id) = 0;
};

class ClusterSession {
 public:
  // Both are called at the moment when it happens: from then on nothing counts that was learnt before.
  struct Endings {
    std::function<void(SessionId expired)> session;
    std::function<void()> volume;
  };
  ClusterSession(Common common, cluster::Router& router, ChunkIoFactory make_chunk_io, LeaseCache& leases,
                 ShardLeaders& leaders, Endings on_end);

  Task<Result<void>> open();
  template <class Op>
  Task<Result<typename Op::Reply>> ask(ShardId shard, Op op);
  // Executes `op` exactly once. If the session was fenced, sends `op` again under a new one, unless it
  // commits a buffer, or relies on leases or locks that are not carried over. `never_twice`: the caller would
  // send a write that was not answered again as another request, and other clients may write in between. So
  // ask for its answer instead, as for an append.
  template <class Op>
  Task<Result<typename Op::Reply>> command(ShardId shard, Op op, bool never_twice = false,
                                           StoreAgain store_again = {});
  template <class Op>
  Task<Result<typename Op::Reply>> command(ShardId shard, Op op, CallId call) {
    return command(shard, std::move(op), false, {.call = call});
  }
  void set_filter(RequestFilter* filter) { filter_ = filter; }
  // It answers all requests about inodes in snapshots.
  using SnapshotReader = std::function<Task<Result<Buffer>>(u16 kind, Buffer body)>;
  void set_snapshot_reader(SnapshotReader reader) { snapshot_reader_ = std::move(reader); }
  WriteThroughWindows& write_through() { return write_through_; }
  bool may_buffer() const { return !write_through_.is_on(); }
  // For the filter.
  Task<Result<Buffer>> send_to_servers(ShardId shard, u16 kind, cluster::RequestId id, Buffer body);
  // Errors: conflict (some content must be stored again); any other means that the session is another.
  Task<Result<void>> apply_steps(ShardId shard, meta::ApplySteps batch);

  // For an operation that began at `began` and has failed: waits before the next try, or returns false if
  // there is none.
  Task<bool> may_try_again(runtime::Instant began, const Error& error);
  // Opens a new session, and drops the caches and leases of the expired one. Unless replays(), its locks and
  // pending changes go too.
  Task<Result<void>> renew(SessionId expired);
  Task<void> watch_outage();
  // Leaves a shard in which the client has no lease, open file, queued change or request.
  Task<void> detach(ShardId shard);
  // Set while nodes refuse connections, for example after `client revoke`. Calls fail, but nothing is
  // dropped.
  const std::optional<Error>& refusal() const { return refusal_; }

  // --- Replay: docs/architecture/replay.md.
  void note_level(u32 level) { level_ = std::max(level_, level); }
  u32 level() const { return level_; }
  bool replays() const;
  // For a commit that was not applied because its session expired.
  Error expired_error() const;
  u64 batch_under_way(ShardId shard) const;  // its sequence number; 0: there is none
  void begin_replay() { replaying_ = true; }
  void end_replay(Result<void> outcome);
  bool is_replaying() const { return replaying_; }
  // The servers have all of its changes, so what its recall asks them need not wait for the rest.
  void note_replayed(SessionId session, InodeId inode) { replayed_.emplace(session, inode); }
  bool awaits_replay(InodeId inode) const { return replaying_ && !replayed_.contains({id_, inode}); }
  // Waits until no replay is under way. Errors: timed_out, refusal(), or why the replay was cut short.
  Task<Result<void>> replayed();
  // Bypasses the filter, takes no leases and waits for a verdict without a timeout. Errors: the shard's;
  // fenced (not applied, and the session is another now); cancelled (the mount ends).
  Task<Result<Buffer>> send_for_replay(ShardId shard, u16 kind, Buffer body, u64 replayed = 0);
  // Pauses after a failure under the session `used`, or replaces that session. Errors: cancelled.
  Task<Result<void>> wait_to_retry(SessionId used, Error error);

  // --- Crash recovery: docs/architecture/crash-recovery.md.
  Task<Result<void>> recover(SessionId session, u32 level, u64 last_request);
  // Shards keep the outcome of that request while the result lives.
  RequestSequence::Number adopt_request(u64 sequence) { return sequence_.adopt(sequence); }
  // Returns the reply if the request was applied; else it never will be. Errors: cancelled.
  Task<Result<std::optional<Buffer>>> cancel_or_fetch(SavedRequest request);
  Task<void> end_of_replay();  // without a timeout

  // The servers say that the volume was deleted: from now on nothing of it is shown or sent.
  void end_volume();
  // Fetches the volume's new policy. Called when the servers say that its version has changed.
  Task<void> follow_volume();

  const Common& common() const { return common_; }
  SessionId id() const { return id_; }
  // Any co_await may replace the session. Check this before relying on what `session` was granted.
  bool is_current(SessionId session) const { return session == id_; }
  const codec::DomainKey& domain_key() const { return key_; }
  u64 last_request() const { return sequence_.last(); }
  const meta::MountedVolume& volume() const { return volume_; }  // id 0 before the first session
  u32 tenant() const { return volume_.tenant; }
  bool audits_opens() const { return volume_.audits_opens; }
  // The option of the mount, or else the volume's policy. It may change at any time.
  NameSync names() const { return common_.options.names.value_or(volume_.policy.names); }
  cluster::Router& router() const { return router_; }
  std::shared_ptr<data::ChunkIo> chunk_io() const { return chunk_io_; }
  // Reclaimable space for which a write has waited in vain. Later writes do not wait for it again.
  u64& unreclaimed_bytes() { return unreclaimed_bytes_; }
  void note_round_trip(runtime::Duration time) { round_trip_ = std::min(time, round_trip_.value_or(time)); }
  runtime::Duration round_trip() const { return round_trip_.value_or(runtime::Duration()); }  // the shortest
  ServerClock& server_clock() { return server_clock_; }
  meta::Time stamp() { return server_clock_.stamp(); }
  Caller known_as(Caller caller) const;  // the caller as the servers know them

 private:
  Task<Result<Buffer>> send(ShardId shard, u16 kind, cluster::RequestId id, Buffer body);
  Task<Result<Buffer>> execute(const Operation& op, cluster::RequestId id, StoreAgain store_again = {}) {
    if (filter_ == nullptr) return send_to_servers(op.shard, op.kind, id, op.body);
    return filter_->execute(op, id, std::move(store_again));
  }
  // Repeats a write that was not answered, as the same request. It may have been done, and another request
  // would do it twice.
  Task<Result<Buffer>> ask_again(const Operation& op, cluster::RequestId id, Error why);
  template <class Reply>
  Result<Reply> answered(const Buffer& body) {
    Result<Reply> reply = wire::decode<Reply>(body);
    if constexpr (std::is_same_v<Reply, meta::InodeReply>)
      if (reply) server_clock_.saw(reply->inode.changed);
    return reply;
  }
  Task<Result<cluster::ShardReply>> call(ShardId shard, u16 kind, cluster::RequestId id, Buffer body);
  Task<Result<void>> send_batch(ShardId shard, cluster::RequestId id, meta::ApplySteps batch);
  Task<Result<void>> find_volume();
  meta::OpenSession open_request() const;
  Task<Result<void>> attach(ShardId shard);  // before its first other request
  Task<Result<void>> until_detached(ShardId shard);
  Task<bool> lives_everywhere(SessionId session);

  Common common_;
  cluster::Router& router_;
  ChunkIoFactory make_chunk_io_;
  LeaseCache& leases_;
  ShardLeaders& leaders_;
  Endings on_end_;
  RequestFilter* filter_ = nullptr;
  SnapshotReader snapshot_reader_;
  WriteThroughWindows write_through_{common_};
  SessionId id_{};
  codec::DomainKey key_;
  meta::MountedVolume volume_;
  bool volume_deleted_ = false;
  bool volume_asked_ = false;  // follow_volume() is under way
  std::shared_ptr<data::ChunkIo> chunk_io_;
  RequestSequence sequence_;
  runtime::Condition gone_on_;
  ServerClock server_clock_;
  Outage outage_;
  runtime::Mutex renewal_;
  std::optional<Error> refusal_;
  u64 unreclaimed_bytes_ = 0;
  std::optional<runtime::Duration> round_trip_;
  u32 level_ = 0;
  std::map<ShardId, u64> batches_;  // see batch_under_way()
  bool overtakes_replay(u16 kind, const Buffer& body) const;
  bool replaying_ = false;
  std::set<std::pair<SessionId, InodeId>> replayed_;
  Result<void> last_replay_;
};

template <class Op>
Task<Result<typename Op::Reply>> ClusterSession::ask(ShardId shard, Op op) {
  for (int attempt = 1;; ++attempt) {
    const SessionId used = id_;
    if constexpr (std::is_same_v<Op, meta::TestLock>) op.lock.session = used;
    const Operation request(shard, &op);
    auto call = is_about_snapshot(op) ? snapshot_reader_(Op::kKind, request.body) : execute(request, {});
    Result<Buffer> reply = co_await std::move(call).result();
    if (reply) co_return answered<typename Op::Reply>(*reply);
    if (reply.error().code != Errc::fenced || (attempt >= 2 && !replays()))
      co_return fail(std::move(reply.error()));
    co_await renew(used);
  }
}

template <class Op>
Task<Result<typename Op::Reply>> ClusterSession::command(ShardId shard, Op op,
                                                         [[maybe_unused]] bool never_twice,
                                                         StoreAgain store_again) {
  if (is_about_snapshot(op))
    co_return wire::decode<typename Op::Reply>(co_await snapshot_reader_(Op::kKind, wire::encode(op)));
  if constexpr (std::is_same_v<Op, meta::TimedWrite>)
    if (!server_clock_.is_taken_by_all()) op.changed.reset();
  constexpr bool kIsLock = std::is_base_of_v<meta::SetLock, Op>;
  for (int attempt = 1;; ++attempt) {
    if (replaying_) co_await replayed();
    if (store_again.precondition) co_await store_again.precondition();
    const SessionId used = id_;
    if constexpr (kIsLock)
      if (replays()) op.lock.session = used;
    const Operation request(shard, &op);
    Result<Buffer> reply;
    {
      RequestSequence::Number number = sequence_.next();
      SavedRequest saved{used, number.id(used).sequence, shard, Op::kKind, store_again.call};
      if constexpr (std::is_same_v<Op, meta::TimedWrite> || std::is_same_v<Op, meta::SetAttributes>)
        saved.file = op.inode;
      if (store_again.sequence != nullptr) *store_again.sequence = saved.sequence;
      const Recorder::Request recorded(common_.recorder, std::move(saved));
      reply = co_await execute(request, number.id(used), store_again).result();
      if constexpr (std::is_same_v<Op, meta::TimedWrite>)
        if ((op.appended_from || never_twice) && !reply)
          reply = co_await ask_again(request, number.id(used), reply.error()).result();
      if (store_again.sequence != nullptr) *store_again.sequence = 0;
    }
    if (reply) common_.recorder.took_effect(store_again.call, Op::kKind, *reply);
    if (kIsLock && reply && !is_current(used) && replays()) continue;  // it may have been revoked since
    if (reply) co_return answered<typename Op::Reply>(*reply);
    if (reply.error().code != Errc::fenced || (attempt >= 2 && !replays()))
      co_return fail(std::move(reply.error()));
    co_await renew(used);
    // The bytes were buffered under the old session's lease, and others may have written since.
    if constexpr (std::is_same_v<Op, meta::TimedWrite>)
      if (store_again.sequence != nullptr || !replays()) co_return fail(expired_error());
    if (kIsLock && !replays()) co_return fail(Errc::fenced, "the session has expired");
  }
}

}  // namespace claudefs::client
