#include "client/detail/session/operation.h"

#include <algorithm>

#include "base/mutant.h"
#include "meta/acl.h"

namespace claudefs::client {
namespace {

struct TraitsTable {
  using Traits = OperationTraits;
  using Needs = Traits::Needs;
  using enum Traits::Local;

  Traits operator()(std::monostate) const { return {}; }
  Traits operator()(const auto* op) const { return of(*op); }

  static Traits of(const meta::NoteAccessed&) { return {}; }
  static Traits of(const meta::ListTrash&) { return {.reads_unnamed = true}; }

  static Traits of(const meta::GetAttributes&) { return {.local = query}; }
  static Traits of(const meta::AcquireLease&) { return {.local = query}; }
  static Traits of(const meta::ReadFragments&) { return {.local = query}; }
  static Traits of(const meta::ReadDirectory&) { return {.local = query, .returns_entries = true}; }
  static Traits of(const meta::GetExtents&) { return {.local = query, .needs = Needs::contents}; }
  static Traits of(const meta::ListXattrs&) { return {.local = query, .needs = Needs::xattrs}; }
  static Traits of(const meta::Lookup&) {
    return {.local = query, .needs = Needs::contents, .returns_entries = true};
  }
  static Traits of(const meta::TestLock&) {
    return {.local = query, .needs = Needs::locks, .reads_unnamed = true};
  }
  // An inode that has a capability is delegated only with all its extended attributes.
  static Traits of(const meta::GetXattr& op) {
    const bool is_cached = meta::is_acl_name(op.name) || op.name == meta::kCapability;
    return {.local = query, .needs = is_cached ? Needs::attributes : Needs::xattrs};
  }

  static Traits of(const meta::CreateUnnamed&) { return {.local = mutation, .creates = true}; }
  static Traits of(const meta::Create& op) {
    return {.local = mutation, .new_name = {{op.parent, op.name}}, .creates = true};
  }
  static Traits of(const meta::MakeDirectory& op) {
    return {.local = mutation, .new_name = {{op.parent, op.name}}, .creates = true};
  }
  static Traits of(const meta::Link& op) {
    return {.local = mutation, .new_name = {{op.new_parent, op.new_name}}};
  }
  static Traits of(const meta::RemoveDirectory& op) {
    return {.local = mutation, .old_names = {{op.parent, op.name}}};
  }
  static Traits of(const meta::Unlink& op) {
    return {
        .local = mutation, .old_names = {{op.parent, op.name}}, .keeps_open = op.held_open_by != SessionId{}};
  }
  // A whiteout is a new inode, for which a queued rename has no ID.
  static Traits of(const meta::Rename& op) {
    return {.local = op.whiteout ? never : mutation,
            .old_names = {{op.old_parent, op.old_name}, {op.new_parent, op.new_name}},
            .new_name = {{op.new_parent, op.new_name}},
            .exchanges = op.mode == meta::RenameMode::exchange,
            .keeps_open = op.replaced_held_open_by != SessionId{}};
  }

  static Traits of(const meta::SetXattr& op) { return of_xattr_change(meta::is_acl_name(op.name)); }
  static Traits of(const meta::RemoveXattr& op) { return of_xattr_change(meta::is_acl_name(op.name)); }
  static Traits of_xattr_change(bool is_acl) {
    return {.local = mutation,
            .needs = is_acl ? Needs::attributes : Needs::xattrs,
            .sets_permissions = true,
            .attributes_only = is_acl};
  }
  static Traits of(const meta::SetAttributes& op) {
    return {.local = mutation,
            .sets_permissions = true,
            .attributes_only = !op.size,
            .writes = op.size.has_value(),
            .truncates_to_zero = op.size == u64{0},
            .overwrites_from = op.size > u64{0} ? *op.size : UINT64_MAX};
  }
  static Traits of(const meta::TimedWrite& op) {
    Traits out{.local = mutation, .writes = true, .punches = !op.punch.empty()};
    out.attributes_only = op.keep_data_version && op.extents.empty() && op.punch.empty() && !op.then.empty();
    if (CFS_MUTANT(client_overwrites_unknown_extents)) return out;
    for (const meta::Extent& extent : op.extents)
      if (extent.offset < op.appended_from.value_or(UINT64_MAX))
        out.overwrites_from = std::min(out.overwrites_from, extent.offset);
    return out;
  }
  // Only the shard can wake a waiter.
  static Traits of(const meta::SetLock& op) {
    return {.local = op.waits ? never : mutation,
            .needs = Needs::locks,
            .locks = !op.unlock,
            .unlocks = op.unlock};
  }

  template <class Op>
  static Traits decode(const Buffer& body) {
    const Result<Op> op = wire::decode<Op>(body);
    return op ? of(*op) : Traits();
  }
  template <class... Ops>
  static Traits decode_any(u16 kind, const Buffer& body, std::variant<std::monostate, const Ops*...>) {
    for (const auto& [its_kind, decoder] : {std::pair(Ops::kKind, &decode<Ops>)...})
      if (its_kind == kind) return decoder(body);
    return {};
  }
};

}  // namespace

Operation::Operation(ShardId to, u16 its_kind, Buffer encoded, Typed op)
    : OperationTraits(std::visit(TraitsTable(), op)),
      shard(to),
      kind(its_kind),
      body(std::move(encoded)),
      typed_(op) {
  // The table must agree with the shards. Without traits, a mutation would leave the cached rows stale.
  CFS_CHECK(!meta::can_be_step(kind) || !std::holds_alternative<std::monostate>(op));
  CFS_CHECK(local != Local::mutation || meta::can_be_step(kind));
  CFS_CHECK(creates == meta::makes_inode(kind));
}

OperationTraits decode_traits(u16 kind, const Buffer& body) {
  return TraitsTable::decode_any(kind, body, Operation::Typed());
}

}  // namespace claudefs::client
