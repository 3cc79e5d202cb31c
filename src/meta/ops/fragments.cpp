// Split directories: docs/architecture/directories.md.
#include "meta/detail/fragments.h"

#include "base/probe.h"
#include "meta/detail/locks.h"
#include "meta/detail/namespace.h"
#include "meta/ops/ops.h"
#include "meta/service/namespace_service.h"

namespace claudefs::meta {
namespace {

Result<ReadFragments::Reply> read_fragments(const ReadContext& context, const ReadFragments& op) {
  TRY(check_free(context, inode_lock(op.directory), true));
  ReadFragments::Reply reply;
  TRY_ASSIGN(reply.inode, load_directory(context, op.directory));
  if (std::optional<FragmentRecord> range = load_fragments(context, op.directory)) {
    reply.fragments = std::move(range->map);
    reply.first = range->first;
    reply.end = range->end;
  }
  return reply;
}

std::vector<InodeId> shown_by_fragments(const ReadFragments& op, const ReadFragments::Reply* reply) {
  return reply == nullptr ? std::vector<InodeId>() : std::vector<InodeId>{op.directory};
}

// Removes all fragments, which must be empty, in one transaction.
runtime::Task<Result<Buffer>> gather_fragments(NamespaceService& leader, Asked<GatherFragments> asked) {
  const InodeId at = asked.op.directory;
  co_await leader.service().barrier(asked.shard);
  const ReadFragments::Reply directory =
      co_await read_fragments(leader.state(asked.shard), ReadFragments(at));
  if (directory.inode.size != 0) co_return fail(Errc::not_empty);
  if (directory.fragments.empty()) co_return wire::encode(Nothing{});
  CFS_PROBE(meta_fragments_gathered, "a split directory is made whole before it goes");
  Coordinator::Work work;
  const FragmentMap& map = directory.fragments;
  for (std::size_t i = 0; i < map.size(); ++i)
    work.parts.push_back(
        CutEntries{map[i].inode, map[i].first, i + 1 < map.size() ? map[i + 1].first : 0, true});
  work.parts.push_back(SetFragments{at, map, {}});
  work.answer = [](const After&) { return wire::encode(Nothing{}); };
  co_return co_await leader.coordinator().run(asked.shard, {}, std::move(work)).result();
}

}  // namespace

void register_fragments(OperationTable& table) {
  table.query<ReadFragments>(read_fragments, claims_read<&ReadFragments::directory>,
                             {.shows = shown_by_fragments});
  table.procedure<GatherFragments>(gather_fragments, claims_change<&GatherFragments::directory>);
}

}  // namespace claudefs::meta
