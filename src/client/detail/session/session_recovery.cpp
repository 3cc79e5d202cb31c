// The session's part in crash recovery.
#include "client/detail/session/session.h"
#include "client/detail/session/volume_codec.h"
#include "meta/quota.h"
#include "meta/session_volume.h"

namespace claudefs::client {

// The key is not among the records. A session that attaches nowhere leaves nothing behind.
Task<Result<void>> ClusterSession::recover(SessionId session, u32 level, u64 last_request) {
  co_await find_volume();
  if (session != SessionId{} && meta::volume_of(session) != volume_.id)
    co_return fail(Errc::stale, fmt::format("the volume '{}' was deleted", volume_.name));
  const meta::OpenSessionReply other = co_await router_.call(ShardId{0}, open_request());
  id_ = session == SessionId{} ? other.session : session;
  key_ = other.domain_key;
  level_ = level;
  sequence_.continue_after(last_request);
  chunk_io_ = make_chunk_io_(id_, key_);
  chunk_io_->set_codec(codec_of(volume_.policy));
  co_return Result<void>();
}

// A shard answers all requests of one number alike. So a request without an effect either gets the reply of
// the original, or takes its place. Its own reply must differ from that one.
Task<Result<std::optional<Buffer>>> ClusterSession::cancel_or_fetch(SavedRequest request) {
  const bool has_empty_reply = request.kind == meta::ApplySteps::kKind ||
                               request.kind == meta::SetXattr::kKind ||
                               request.kind == meta::RemoveXattr::kKind;
  const u16 kind = has_empty_reply ? meta::ReserveQuota::kKind : meta::NoteAccessed::kKind;
  const Buffer body = has_empty_reply ? wire::encode(meta::ReserveQuota{.release = true})
                                      : wire::encode(meta::NoteAccessed());
  const cluster::RequestId id{request.session, request.sequence, 0};
  for (int verdicts = 0;;) {
    Result<cluster::ShardReply> reply =
        co_await router_.call_for_leases(request.shard, kind, id, body).result();
    if (reply && reply->code == Errc::ok) {
      const bool is_original = (reply->body == wire::encode(meta::Nothing())) == has_empty_reply;
      co_return is_original ? std::optional(std::move(reply->body)) : std::nullopt;
    }
    const Error error = reply ? Error{reply->code, reply->text} : reply.error();
    // The first error may be that of an attempt which was still under way, and which the shard has not
    // stored. These two requests need no space, so that error is the original's.
    const bool is_final =
        reply && error.code != Errc::busy && (!is_undecided(error.code) || error.code == Errc::no_space);
    if (is_final && ++verdicts == 2) co_return std::nullopt;
    if (!is_final) co_await wait_to_retry(SessionId{}, error);
  }
}

Task<void> ClusterSession::end_of_replay() {
  while (replaying_) co_await gone_on_.wait();
}

}  // namespace claudefs::client
