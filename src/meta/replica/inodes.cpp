// Gives an inode the content and attributes that another site has, in one command.
#include "meta/acl.h"
#include "meta/detail/extents.h"
#include "meta/detail/locks.h"
#include "meta/detail/volumes.h"
#include "meta/ops/ops.h"
#include "meta/replica/content.h"
#include "meta/replica/open_files.h"
#include "meta/replica/tracker.h"
#include "meta/retention/checks.h"
#include "meta/service/namespace_service.h"
#include "meta/session_volume.h"
#include "meta/steps.h"
#include "meta/xattr_limit.h"

namespace claudefs::meta {
namespace replica {
namespace {

constexpr std::size_t kStagedBytesPerStep = 256 << 10;  // of rows

struct Staging {
  u64 generation = 0, allocated_bytes = 0;
  std::optional<std::string> inline_row;
  static auto fields(auto& self) {
    return field_list(self.generation, self.allocated_bytes, self.inline_row);
  }
};

std::string staging_key(VolumeId volume, InodeId inode) {
  return key_of(volume, Section::staging).be64(inode.value).take();
}

std::unexpected<Error> changed_here() { return fail(Errc::conflict, "it is being changed at this site"); }

void swap_inline_row(ApplyContext& context, InodeId inode, Staging& staging) {
  const std::string key = inline_key(inode);
  const std::optional<std::string> row = std::exchange(staging.inline_row, context.get(key));
  row ? context.put(key, *row) : context.remove(key);
}

Result<StageContent::Reply> apply_stage(ApplyContext& context, const StageContent& op) {
  const std::string row = staging_key(volume_of(context.request().session), op.inode);
  Staging staging = context.load<Staging>(row).value_or(Staging{});
  if (op.generation != 0 && op.generation != staging.generation) return changed_here();
  if (op.abandon || op.generation == 0) abandon_staging(context, row);
  if (op.abandon) return StageContent::Reply{};
  // Far above the generations that truncations reach meanwhile.
  if (op.generation == 0) staging = {context.next("staging") << 32};
  StageContent::Reply reply{staging.generation};
  ContentDelta delta = op.delta;
  if (op.source != InodeId{}) {
    TRY_ASSIGN(const Inode source, load_inode(context, op.source));
    if (source.data_version != op.source_version) return changed_here();
    std::size_t bytes = 0;
    scan_extents(context, source, op.offset, source.size, [&](Extent extent, std::size_t row_bytes) {
      if ((bytes += row_bytes) > kStagedBytesPerStep) reply.next = extent.offset + extent.length;
      delta.extents.push_back(std::move(extent));
      return !reply.next;
    });
  }
  TRY_ASSIGN(Inode shadow, load_inode(context, op.inode));
  shadow.extent_generation = staging.generation;
  shadow.allocated_bytes = staging.allocated_bytes;
  shadow.size = kFileSizeMax;
  swap_inline_row(context, op.inode, staging);
  TRY(edit_content(context, shadow, delta));
  swap_inline_row(context, op.inode, staging);
  staging.allocated_bytes = shadow.allocated_bytes;
  context.store(row, staging);
  return reply;
}

Result<void> replace_content(ApplyContext& context, const InodeWrite& write, const Inode& before) {
  if (before.type != FileType::regular || write.inode.size > kFileSizeMax)
    return fail(Errc::invalid_argument);
  TRY(retention::check_unprotected(before));
  Inode inode = before;
  if (write.staged_generation != 0) {
    const std::string row = staging_key(inode.volume, inode.id);
    Staging staging = context.load<Staging>(row).value_or(Staging{});
    if (staging.generation != write.staged_generation) return changed_here();
    context.remove(row);
    context.put(purge_key(inode.id, inode.extent_generation), "");
    swap_inline_row(context, inode.id, staging);
    inode.extent_generation = staging.generation;
    inode.allocated_bytes = staging.allocated_bytes;
  }
  inode.size = std::max(inode.size, write.inode.size);
  TRY(edit_content(context, inode, *write.content));
  inode.size = write.inode.size;
  ++inode.data_version;
  inode.changed = std::max(inode.changed, context.now());
  change_usage(context, {.logical_bytes = static_cast<i64>(inode.size) - static_cast<i64>(before.size)});
  store_inode(context, before, inode);
  context.note_change(EventKind::written, inode, std::nullopt);
  return {};
}

Inode create_unnamed_replica(ApplyContext& context, Inode inode) {
  inode.id = InodeId::make(SiteId{}, context.shard(), context.next("inode") + 1);
  inode.size = inode.target.size();
  inode.accessed = inode.changed = inode.born = context.now();
  store_newborn(context, {inode});
  context.store(orphan_key(inode.id), OrphanRecord{context.hlc(), true, true});
  return inode;
}

bool overwrites_local_change(const InodeWrite& write, const Inode& inode, Tracking tracking) {
  if (CFS_MUTANT(site_overwrites_unobserved)) return false;
  const auto is_newer = [&](Aspect aspect) { return tracking.changes[aspect].at > write.observed; };
  const SetAttributes& set = write.attributes;
  return inode.born != write.inode.born ||
         (write.content && inode.data_version != write.inode.data_version) ||
         (set.mode && is_newer(Aspect::mode)) || (set.uid && is_newer(Aspect::owner)) ||
         (set.gid && is_newer(Aspect::group)) || (set.modified && is_newer(Aspect::mtime)) ||
         (!write.xattrs.empty() && is_newer(Aspect::xattrs));
}

template <class Op>
Result<Buffer> run_nested(ApplyContext& context, const Op& op) {
  return (*namespace_operations().find_command(Op::kKind))(context, wire::encode(op));
}

Result<Inode> write_inode(ApplyContext& context, const InodeWrite& write) {
  const bool is_new = write.inode.id == InodeId{};
  TRY(check_free(context, inode_lock(write.inode.id), false));
  TRY_ASSIGN(const Inode before,
             is_new ? create_unnamed_replica(context, write.inode) : load_inode(context, write.inode.id));
  const LocalId local{before.id, before.born};
  Tracking tracking = load_tracking(context, before.volume, local);
  if (!is_new &&
      (overwrites_local_change(write, before, tracking) || (before.nlink == 0 && write.inode.nlink != 0)))
    return changed_here();
  if (write.content) TRY(replace_content(context, write, before));
  // A new owner clears capabilities, so extended attributes follow it.
  SetAttributes attributes = write.attributes;
  attributes.inode = before.id;
  if (!is_new) TRY(run_nested(context, attributes));
  for (const auto& [name, value] : write.xattrs)
    if (value)
      TRY(run_nested(context, RestoreXattr{{before.id, name, Buffer::copy_of(*value)}}));
    else if (context.get(xattr_key(before.id, name)))
      TRY(run_nested(context, RemoveXattr{before.id, name}));
  // Where a merged mode and ACL disagree, the mode wins at every site.
  if (write.xattrs.contains(std::string(kAccessAcl)))
    TRY(run_nested(context, SetAttributes{before.id, write.inode.mode}));
  TRY_ASSIGN(const Inode after, load_inode(context, before.id));
  tracking.id = write.id;
  tracking.intent = write.intent;
  tracking.intent_version = write.content ? after.data_version : write.inode.data_version;
  context.store(tracking_key(after.volume, local), tracking);
  return after;
}

Result<WriteInodes::Reply> apply_write_inodes(ApplyContext& context, const WriteInodes& op) {
  TRY(active_head(context, volume_of(context.request().session)));
  WriteInodes::Reply reply;
  for (const InodeWrite& write : op.items) {
    TRY_ASSIGN(Inode inode, write_inode(context, write));
    reply.inodes.push_back(std::move(inode));
  }
  return reply;
}

runtime::Task<Result<Buffer>> run_write_inodes(NamespaceService& leader, Asked<WriteInodes> asked) {
  for (const InodeWrite& write : asked.op.items)
    if (write.content && write.inode.nlink != 0) co_await check_not_in_use(leader, asked.shard, write.inode);
  co_return co_await leader.service()
      .propose(asked.shard, WriteInodes::kKind, asked.id, std::move(asked.body))
      .result();
}

void claim_inodes(ClaimCollector& out, const WriteInodes& op) {
  for (const InodeWrite& write : op.items)
    if (write.inode.id != InodeId{}) out.change(write.inode.id);
}

}  // namespace

Result<void> edit_content(ApplyContext& context, Inode& inode, const ContentDelta& delta) {
  if (context.hlc() > delta.valid_until) return fail(Errc::conflict, "the pins of its chunks have expired");
  ContentEdit edit(context, inode);
  for (const CommitWrite::Range& hole : delta.holes) edit.cut(hole.offset, hole.offset + hole.length);
  for (const Extent& extent : delta.extents) {
    TRY(check_extent(extent));
    edit.cut(extent.offset, extent.offset + extent.length);
    edit.add(extent);
  }
  edit.finish(true);
  return {};
}

void abandon_staging(ApplyContext& context, const std::string& row) {
  const std::optional<Staging> staging = context.load<Staging>(row);
  if (!staging) return;
  context.put(purge_key(InodeId{number_in(row, 10)}, staging->generation), "");
  context.remove(row);
}

}  // namespace replica

void register_replica_inodes(OperationTable& table) {
  table.command<StageContent>(replica::apply_stage, claims_nothing);
  table.command<WriteInodes>(replica::apply_write_inodes, replica::claim_inodes,
                             {.procedure = replica::run_write_inodes});
}

}  // namespace claudefs::meta
