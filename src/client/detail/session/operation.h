// A request to a metadata shard, with the properties that delegation and replay need.
#pragma once

#include <variant>

#include "meta/lease_operations.h"
#include "meta/steps.h"
#include "meta/timed_write.h"
#include "meta/trash.h"

namespace claudefs::client {

// The defaults describe an operation that only the servers execute.
struct OperationTraits {
  using Name = std::pair<InodeId, std::string>;  // directory and name
  enum class Local : u8 { never, query, mutation };
  // What must be cached of each inode involved. `attributes` include ACLs; `contents` are entries or extents.
  enum class Needs : u8 { attributes, xattrs, contents, locks };

  Local local = Local::never;
  Needs needs = Needs::attributes;
  bool returns_entries = false;
  bool reads_unnamed = false;  // the reply may show inodes or locks that the request does not name

  std::vector<Name> old_names;  // the entries that it removes or replaces
  std::optional<Name> new_name;
  bool creates = false;
  bool exchanges = false;
  bool keeps_open = false;  // a file that loses its last name is still open here

  bool sets_permissions = false;  // possibly: mode, owner or ACLs
  bool attributes_only = false;   // or ACLs
  bool writes = false;            // a commit, or a change of size
  bool truncates_to_zero = false;
  bool punches = false;
  u64 overwrites_from = UINT64_MAX;  // the lowest offset at which it replaces or cuts off content

  bool locks = false;
  bool unlocks = false;

  bool changes_names() const { return new_name || !old_names.empty(); }
  bool needs_extents(u64 file_size) const { return punches || overwrites_from < file_size; }
};

// Refers to the typed request, which must outlive it.
class Operation : public OperationTraits {
  template <class... Ops>
  using PointerTo = std::variant<std::monostate, const Ops*...>;

 public:
  using Typed =
      PointerTo<meta::Lookup, meta::GetAttributes, meta::AcquireLease, meta::GetExtents, meta::GetXattr,
                meta::ListXattrs, meta::TestLock, meta::ReadDirectory, meta::ReadFragments, meta::ListTrash,
                meta::Create, meta::CreateUnnamed, meta::MakeDirectory, meta::Link, meta::Unlink,
                meta::RemoveDirectory, meta::Rename, meta::SetAttributes, meta::SetXattr, meta::RemoveXattr,
                meta::TimedWrite, meta::SetLock, meta::NoteAccessed>;

  template <class Op>
  Operation(ShardId to, const Op* op) : Operation(to, Op::kKind, wire::encode(*op), typed(op)) {}

  template <class Op>
  bool is() const {
    return kind == Op::kKind;
  }
  template <class Op>
  const Op* as() const {  // null if it is of another type
    return is<Op>() ? std::get<const Op*>(typed_) : nullptr;
  }

  const ShardId shard;
  const u16 kind;
  const Buffer body;

 private:
  Operation(ShardId to, u16 its_kind, Buffer encoded, Typed op);
  template <class Op>
  static Typed typed(const Op* op) {
    if constexpr (std::is_convertible_v<const Op*, Typed>) return op;
    return {};
  }

  Typed typed_;
};

// For queued requests, which are kept encoded.
OperationTraits decode_traits(u16 kind, const Buffer& body);

}  // namespace claudefs::client
