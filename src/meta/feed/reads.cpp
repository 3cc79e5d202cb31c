// What readers of a change feed ask a shard.
#include "meta/commands.h"
#include "meta/feed/log.h"
#include "meta/history/versions.h"
#include "meta/service/namespace_service.h"

namespace claudefs::meta {
namespace feed {
namespace {

constexpr std::size_t kMaxPerReply = 4096;

std::unexpected<Error> expired() { return fail(Errc::stale, "changes after this cursor are no longer kept"); }
std::string commit_key(VolumeId volume, u64 at) { return key_of(Section::commit, volume).be64(at).take(); }

Result<FeedStatus::Reply> read_status(const ReadContext& state, const FeedStatus& op) {
  TRY_ASSIGN(const Head head, active_head(state, op.volume));
  const Hlc trimmed = std::max(head.began, head.events_trimmed);
  FeedStatus::Reply reply{head.newest, std::max(trimmed, head.names_trimmed), {.gap = op.from <= trimmed}};
  if (op.from > head.newest) return reply;
  const std::string from = commit_key(op.volume, std::max(op.from, trimmed).value);
  if (const auto row = history::first_row(state, key_of(Section::commit, op.volume).take(), from)) {
    const auto oldest = history::decode_row<FeedCommit>(row->value);
    reply.lag.pending = head.events - oldest.number;
    reply.lag.oldest = oldest.at;
  }
  return reply;
}

Result<ReadFeed::Reply> read_commits(const ReadContext& state, const ReadFeed& op) {
  TRY_ASSIGN(const Head head, active_head(state, op.volume));
  if (op.after < std::max(head.began, head.events_trimmed)) return expired();
  // Its decision may be before `through`, and its names have not arrived here yet.
  for (const history::KeyValue& row :
       history::read_rows(state, key_of_table(Table::prepared), history::kAllRows))
    if (history::decode_row<Prepare>(row.value).at <= op.through)
      return fail(Errc::busy, "a transaction has not ended yet");
  ReadFeed::Reply reply{{}, op.through};
  if (op.after >= op.through) return reply;
  std::size_t events = 0;
  state.scan(key_of(Section::commit, op.volume).take(), commit_key(op.volume, op.after.value + 1),
             [&](std::string_view key, std::string_view value) {
               if (number_in(key, 10) > op.through.value) return false;
               events += reply.commits.emplace_back(history::decode_row<FeedCommit>(value)).events.size();
               if (events < std::min<std::size_t>(op.max_events, kMaxPerReply)) return true;
               reply.through = reply.commits.back().at;
               return false;
             });
  return reply;
}

runtime::Task<Result<Buffer>> close_and_read(NamespaceService& leader, Asked<ReadFeed> asked) {
  ShardService& service = leader.service();
  co_await service.barrier(asked.shard);
  co_await active_head(leader.state(asked.shard), asked.op.volume);
  const ShardMachine& machine = *service.machine(asked.shard);
  // The request has brought the reader's clock, so the command's stamp is later than all that it has seen.
  if (machine.last_hlc() < asked.op.through)
    co_await service.propose_op(asked.shard, TrimFeed(asked.op.volume, 0));
  if (machine.last_hlc() < asked.op.through)
    co_return fail(Errc::invalid_argument, "the cursor is in this cluster's future");
  co_return wire::encode(co_await read_commits(machine.reader(), asked.op));
}

std::vector<EntryName> names_before(const ReadContext& state, InodeId inode, Hlc before) {
  std::map<std::string, EntryName> by_row;  // the first change since then tells what a row was
  const std::string past = key_of(Section::past_name).be64(inode.value).take();
  state.scan(past, key_of(Section::past_name).be64(inode.value).be64(before.value).take(),
             [&](std::string_view key, std::string_view value) {
               by_row.try_emplace(std::string(key.substr(18)), history::decode_row<EntryName>(value));
               return true;
             });
  for (const history::KeyValue& link :
       history::read_rows(state, history::links_prefix(inode), history::kAllRows)) {
    const InodeId parent{number_in(link.key, 9)};
    const std::string row = dentry_key(parent, number_in(link.key, 17));
    if (number_in(link.key, 25) != history::kLive.value || by_row.contains(row)) continue;
    const std::optional<Inode> directory = state.load<Inode>(inode_key(parent));
    if (directory) by_row[row] = {directory_of(*directory), state.load<Dentry>(row).value_or(Dentry{}).name};
  }
  std::vector<EntryName> names;
  for (auto& [row, name] : by_row)
    if (!name.name.empty()) names.push_back(std::move(name));
  return names;
}

Result<FindPastNames::Reply> find_past_names(const ReadContext& state, const FindPastNames& op) {
  TRY_ASSIGN(const Head head, active_head(state, op.volume));
  if (op.before <= std::max(head.began, head.names_trimmed)) return expired();
  FindPastNames::Reply reply;
  if (state.get(history::row_key(history::Section::indexing, op.volume))) return reply;
  for (std::size_t work = 0; reply.done < op.inodes.size() && work < kMaxPerReply; ++reply.done) {
    std::vector<EntryName> names = names_before(state, op.inodes[reply.done], op.before);
    work += 4 + names.size();
    if (!names.empty()) reply.names[op.inodes[reply.done]] = std::move(names);
  }
  return reply;
}

}  // namespace
}  // namespace feed

void register_feed_reads(OperationTable& table) {
  table.query<FeedStatus>(feed::read_status, claims_nothing);
  table.query<FindPastNames>(feed::find_past_names, claims_nothing);
  table.procedure<ReadFeed>(feed::close_and_read, claims_nothing);
}

}  // namespace claudefs::meta
