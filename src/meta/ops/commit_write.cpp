#include <algorithm>

#include "base/mutant.h"
#include "meta/detail/context_around.h"
#include "meta/detail/extents.h"
#include "meta/detail/lock_table.h"
#include "meta/detail/locks.h"
#include "meta/detail/namespace.h"
#include "meta/level.h"
#include "meta/levels.h"
#include "meta/ops/ops.h"
#include "meta/retention/checks.h"

namespace claudefs::meta {
namespace {

Result<void> check(const ApplyContext& context, const CommitWrite& op, const Inode& inode) {
  if (inode.type != FileType::regular) return fail(Errc::invalid_argument, "only regular files have content");
  if (op.if_data_version && *op.if_data_version != inode.data_version &&
      !CFS_MUTANT(meta_rewrite_ignores_version))
    return fail(Errc::conflict, "the file was written meanwhile");
  if (op.valid_until != Hlc{} && context.hlc() > op.valid_until)
    return fail(Errc::conflict, "the promise that its chunks stay has run out; write again");
  if (op.size_at_least && *op.size_at_least > kFileSizeMax) return fail(Errc::file_too_big);
  for (const Extent& extent : op.extents) TRY(check_extent(extent));
  for (const SetAttributes& change : op.then)
    if (change.size) return fail(Errc::invalid_argument, "a change of size is no part of a write");
  for (const CommitWrite::Range& range : op.punch) {
    if (range.length > kFileSizeMax || range.offset > kFileSizeMax - range.length)
      return fail(Errc::file_too_big);
  }
  return {};
}

bool goes_on(u64 end, const Extent& next) {
  return next.offset == end || (CFS_MUTANT(meta_run_fills_gaps) && next.offset > end);
}

// A client that appends knows only an old end of the file. Moves its bytes to the end as it is here.
CommitWrite at_the_end(const CommitWrite& asked, u64 end) {
  CommitWrite op = asked;
  const u64 from = *asked.appended_from;
  // What the same commit writes before the appended bytes counts too.
  for (const Extent& extent : asked.extents)
    if (extent.offset < from) end = std::max(end, extent.offset + extent.length);
  if (end == from) return op;
  const auto moved = [&](u64 offset) { return offset < from ? offset : offset - from + end; };
  if (CFS_MUTANT(meta_appends_where_told)) return op;
  for (Extent& extent : op.extents) extent.offset = moved(extent.offset);
  if (op.size_at_least) op.size_at_least = moved(*op.size_at_least);
  return op;
}

// Only servers rewrite. A client's word that the bytes are the same does not count for a protected file.
enum class WriteSource : u8 { client, range_lease, rewrite };

Result<InodeReply> commit(ApplyContext& context, const CommitWrite& asked, WriteSource source,
                          std::optional<Time> changed = {}, std::optional<u32> writer = {}) {
  TRY(check_free(context, inode_lock(asked.inode), false));
  TRY_ASSIGN(const Inode before, load_inode(context, asked.inode));
  Inode inode = before;
  const Time now = std::max(inode.changed, changed.value_or(context.now()));
  std::optional<CommitWrite> appended;
  if (asked.appended_from) appended = at_the_end(asked, inode.size);
  const CommitWrite& op = appended ? *appended : asked;
  TRY(check(context, op, inode));
  if (source != WriteSource::rewrite) TRY(retention::check_write(inode, op));
  if (!op.keep_data_version) TRY(check_write_not_denied(context, inode));

  u64 size = std::max(inode.size, op.size_at_least.value_or(0));
  ContentEdit edit(context, inode);
  for (const CommitWrite::Range& range : op.punch)
    if (range.length != 0) edit.cut(range.offset, range.offset + range.length);
  // The extents of a stream follow each other, so make room for all of them at once.
  for (auto next = op.extents.begin(); next != op.extents.end();) {
    const auto first = next;
    u64 end = first->offset;
    for (; next != op.extents.end() && goes_on(end, *next); ++next) end = next->offset + next->length;
    edit.cut(first->offset, end);
    std::for_each(first, next, [&edit](const Extent& extent) { edit.add(extent); });
    size = std::max(size, end);
  }
  edit.finish(!op.keep_data_version);

  change_usage(context, {.logical_bytes = static_cast<i64>(size - inode.size)});
  inode.size = size;
  if (!op.keep_data_version) ++inode.data_version;
  if (op.modified) {
    // A time beyond ctime was set explicitly, and is no write's.
    const bool is_overtaken = source == WriteSource::range_lease && *op.modified < inode.modified &&
                              inode.modified <= inode.changed;
    if (!is_overtaken) inode.modified = *op.modified;
    inode.changed = now;
  }
  store_inode(context, before, inode);
  if (!op.keep_data_version) context.note_change(EventKind::written, inode, writer);
  if (op.then.empty()) return InodeReply{std::move(inode)};
  for (SetAttributes change : op.then) {
    // Replicas of earlier releases do not squash these, and all must come to the same result.
    if (is_squashed(context.request().session) && level_of(context) >= 3) squash(change.caller);
    TRY_ASSIGN(inode, set_attributes(context, change, inode));
  }
  if (changed && inode.changed != now) {
    const Inode stamped = inode;
    inode.changed = now;
    store_inode(context, stamped, inode);
  }
  return InodeReply{std::move(inode)};
}

class SetAsideContext final : public ContextAround {
 public:
  using ContextAround::ContextAround;
  bool lacks(const QuotaSubject&, const QuotaUse&) override { return false; }
  bool uses_allowance() const override { return true; }
};

class AwaitedContext final : public ContextAround {
 public:
  using ContextAround::ContextAround;
  bool is_awaited() const override {
    return level_of(*this) >= kAwaitedWriteLevel && !CFS_MUTANT(meta_quota_excuses_new_writes);
  }
};

Result<InodeReply> apply_timed_write(ApplyContext& context, const TimedWrite& op) {
  const bool stamps_anew = CFS_MUTANT(meta_write_changes_when_applied);
  const std::optional<Time> changed = stamps_anew ? std::nullopt : op.changed;
  const std::optional<u32> writer =
      op.writer == 0 && is_squashed(context.request().session) ? kNobody : op.writer;
  const WriteSource source = op.shared ? WriteSource::range_lease : WriteSource::client;
  if (op.set_aside) {
    SetAsideContext set_aside(context);
    return commit(set_aside, op, source, changed, writer);
  }
  if (!op.is_awaited) return commit(context, op, source, changed, writer);
  AwaitedContext awaited(context);
  return commit(awaited, op, source, changed, writer);
}

Result<RewriteContents::Reply> apply_rewrite_contents(ApplyContext& context, const RewriteContents& op) {
  for (const CommitWrite& rewrite : op.rewrites)
    if (!rewrite.keep_data_version || !rewrite.then.empty())
      return fail(Errc::invalid_argument, "only a rewrite of the same bytes can be one of many");
  RewriteContents::Reply reply;
  // Each rewrite either is refused before it changes anything, or is done completely.
  for (const CommitWrite& rewrite : op.rewrites)
    if (commit(context, rewrite, WriteSource::rewrite)) reply.done.push_back(rewrite.inode);
  return reply;
}

// Without a new data version the content stays the same, so caches of it stay right.
void claim_written(ClaimCollector& out, const TimedWrite& op) {
  if (!op.keep_data_version || !op.then.empty()) return out.change(op.inode);
  out.name(op.inode);
  out.cover();
}

}  // namespace

void register_commit_write(OperationTable& table) {
  table.command<TimedWrite>(apply_timed_write, claim_written);
  table.command<RewriteContents>(apply_rewrite_contents, claims_nothing);  // the same bytes at another place
}

}  // namespace claudefs::meta
