#include "client/detail/replay/replay_requests.h"

#include "client/detail/write/chunk_pins.h"
#include "client/detail/write/commit_parts.h"

namespace claudefs::client {
namespace {

Task<Result<void>> renew_chunks(ClusterSession* session, const PendingChange* change,
                                meta::TimedWrite* commit) {
  if (change->chunks == nullptr) {
    const std::optional<meta::Hlc> until = co_await pin_chunks(session, commit->extents);
    if (!until) co_return fail(Errc::stale, "the source of the copy was deleted");
    commit->valid_until = *until == kPinnedForever ? meta::Hlc{} : *until;
  } else if (!change->chunks->empty()) {
    const std::shared_ptr<data::ChunkIo> io = session->chunk_io();
    std::vector<Buffer> chunks = *change->chunks;
    const bool unique = session->volume().policy.data.dedupe == meta::Dedupe::off;
    if (unique)
      for (Buffer& chunk : chunks) chunk = data::unique_chunk(chunk, session->common().env.random());
    auto step = unique ? io->store_unique(chunks) : io->store(chunks);
    set_chunks(*commit, co_await std::move(step));
  }
  co_return Result<void>();
}

}  // namespace

Task<Result<meta::Step>> with_stored_content(ClusterSession* session, PendingChange change) {
  if (change.step.kind != meta::CommitWrite::kKind) co_return change.step;
  meta::TimedWrite commit = co_await wire::decode<meta::TimedWrite>(change.step.body);
  for (;;) {
    const SessionId used = session->id();
    const Result<void> renewed = co_await renew_chunks(session, &change, &commit).result();
    if (renewed) break;
    if (!is_verdict(renewed.error().code)) {
      co_await session->wait_to_retry(used, renewed.error());
      continue;
    }
    if (change.chunks == nullptr) co_return fail(renewed.error());
    // To wait for free space would block the programs that could free some.
    inline_chunks(commit, *change.chunks);
    break;
  }
  change.step.body = wire::encode(commit);
  co_return change.step;
}

}  // namespace claudefs::client
