// Sends a state machine's snapshot, piece by piece, to a follower whose next entries are no longer here.
#include <fmt/format.h>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "net/client_reactors.h"
#include "raft/detail/host/reactor_host.h"

namespace claudefs::raft {
namespace {
constexpr std::size_t kStreamsMax = 4;  // sent by this node at the same time
constexpr runtime::Duration kPieceTimeout{10'000'000'000};
// How long to wait for a follower that does not answer.
constexpr runtime::Duration kResumeFor{15'000'000'000};
constexpr runtime::Duration kBetweenSnapshots{200'000'000};
}  // namespace

runtime::Task<void> ReactorHost::stream_snapshot(Group* group, NodeId peer) {
  std::optional<LogIndex> sent;
  if (state_->snapshot_streams++ < kStreamsMax) {
    Result<LogIndex> result = co_await send_snapshot(group, peer).result();
    if (result) sent = *result;
    const std::string how = result ? "installed" : result.error().to_string();
    log::info("raft", "snapshot sent",
              {log::kv("group", group->id), log::kv("to", peer), log::kv("result", how)});
  }
  --state_->snapshot_streams;
  if (!sent) group->catching_up.erase(peer);
  group->core.snapshot_sent(peer, sent);
  mark(*group);
}

runtime::Task<Result<LogIndex>> ReactorHost::send_snapshot(Group* group, NodeId peer) {
  Core& core = group->core;
  SnapshotPiece piece;
  piece.group = group->id;
  piece.from = options_.self;
  piece.term = core.term();
  std::unique_ptr<SnapshotSource> source = co_await group->machine.snapshot();
  const std::optional<Term> at = core.log().term_at(source->index());
  if (!at) co_return fail(Errc::conflict, "the snapshot is older than the log");
  piece.start = LogStart{source->index(), *at, core.configuration_at(source->index())};
  group->catching_up[peer] = source->index();
  while (true) {
    Buffer content = co_await source->next();
    piece.last = content.empty();
    const std::size_t size = content.size();
    const bool wanted = co_await send_piece(group, peer, piece, std::move(content));
    if (!wanted || piece.last) break;
    piece.offset += size;
  }
  co_return piece.start.index;
}

// Sends a piece until it has arrived. Returns false if the follower already has what the snapshot would
// bring. Tries again after broken connections and refusals, because the follower keeps what it has.
runtime::Task<Result<bool>> ReactorHost::send_piece(Group* group, NodeId peer, SnapshotPiece piece,
                                                    Buffer content) {
  const u64 end = piece.offset + content.size();
  net::Client& client = net::to_partition(parts_.client, net::partition_of(group->id));
  runtime::Instant give_up = env_.now() + kResumeFor;
  while (true) {
    if (stopping_ || !group->core.is_leader() || group->core.term() != piece.term)
      co_return fail(Errc::not_leader, "leadership was lost");
    auto reply = co_await net::call(client, parts_.address_of(peer), piece, kPieceTimeout, content).result();
    if (reply) {
      const SnapshotReply& said = reply->message;
      if (said.have) co_return false;
      if (said.accepted || (!piece.last && said.next_offset >= end)) co_return true;
      // The answer belongs to an older stream of this leader, or the snapshot has just been installed.
      if (said.next_offset != piece.offset) co_return fail(Errc::conflict, "the follower lost what it had");
      CFS_PROBE(raft_host_snapshot_piece_again, "a piece of a snapshot is refused and sent again");
      if (piece.offset != 0) give_up = env_.now() + kResumeFor;
    } else if (CFS_MUTANT(raft_host_snapshot_half) && !piece.last) {
      co_return true;
    }
    if (env_.now() >= give_up) {
      if (!reply) co_return fail(std::move(reply.error()));
      co_return fail(Errc::conflict, "the follower refused a piece");
    }
    co_await env_.executor().sleep(kBetweenSnapshots);
  }
}

runtime::Task<Result<net::TypedReply<SnapshotReply>>> ReactorHost::on_snapshot(SnapshotPiece piece,
                                                                               NodeId from, Buffer content) {
  Group* group = find(piece.group);
  if (group == nullptr || group->stopped || !takes_part_ || !is_running() || is_muted_)
    co_return fail(Errc::unavailable, fmt::format("group {} is not hosted here", piece.group));
  if (from.value != 0 && from != piece.from)
    co_return fail(Errc::access_denied, "a snapshot in another node's name");
  net::TypedReply<SnapshotReply> reply;
  reply.message = co_await install_piece(group, std::move(piece), std::move(content));
  mark(*group);
  co_return std::move(reply);
}

// Drops the old state. There is one stream at a time: a newer one replaces what an older one has brought.
Result<void> ReactorHost::begin_install(Group& group, const SnapshotPiece& piece) {
  group.install.reset();
  CFS_PROBE(raft_host_snapshot_begins, "the state of a replica is replaced by a snapshot");
  group.core.snapshot_begins();
  TRY(group.machine.begin_install());
  group.install = Group::Install{piece.from, piece.term, piece.start.index, 0};
  return {};
}

runtime::Task<Result<SnapshotReply>> ReactorHost::install_piece(Group* group, SnapshotPiece piece,
                                                                Buffer content) {
  Core& core = group->core;
  SnapshotReply reply;
  if (!core.snapshot_heard(piece.from, piece.term, env_.now())) co_return reply;
  reply.have = !core.needs_snapshot() && piece.start.index <= core.applied_index();
  if (reply.have) co_return reply;
  // Everything before the log's start is committed. A leader that has not applied that much yet will try
  // again later.
  if (piece.start.index < core.log().start()) {
    CFS_PROBE(raft_host_snapshot_too_old, "a snapshot that ends before the log begins is refused");
    co_return reply;
  }
  auto& install = group->install;
  const auto is_of_it = [&] {
    return install && install->from == piece.from && install->term == piece.term &&
           install->index == piece.start.index;
  };
  if (install && install->finishing) {
    CFS_PROBE(raft_host_snapshot_late_piece, "a piece comes while its snapshot is being made durable");
    if (is_of_it()) reply.next_offset = install->next_offset;
    co_return reply;
  }
  if (group->preparing_since && !CFS_MUTANT(raft_host_installs_while_preparing))
    co_return reply;  // sent again
  if (piece.offset == 0 && !is_of_it()) co_await begin_install(*group, piece);
  if (!is_of_it()) co_return reply;
  reply.next_offset = install->next_offset;
  const bool next = install->next_offset == piece.offset || CFS_MUTANT(raft_host_snapshot_half);
  if (!next || must_pause_writes()) co_return reply;
  if (!piece.last) {
    if (!CFS_MUTANT(raft_host_snapshot_pieces_lost)) co_await group->machine.install(content);
    install->next_offset += content.size();
    reply.next_offset = install->next_offset;
  } else {
    install->finishing = true;
    const Result<void> finished =
        co_await group->machine.finish_install(piece.start.index, piece.start.term).result();
    install.reset();
    if (!finished) co_return fail(finished.error());
    core.snapshot_installed(piece.start, env_.now());
    wake_applied(*group);
  }
  reply.accepted = true;
  co_return reply;
}

}  // namespace claudefs::raft
