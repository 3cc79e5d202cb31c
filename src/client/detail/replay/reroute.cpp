#include "client/detail/replay/reroute.h"

#include <fmt/format.h>

#include "base/probe.h"
#include "client/detail/names/fragments.h"
#include "meta/replay.h"

namespace claudefs::client {
namespace {

using Rerouted = Task<Result<std::vector<PendingChange>>>;
constexpr u32 kTemporaryNamesMax = 1'000'000;  // far more than a directory has fragments

struct DirectoryLayout {
  InodeId directory{};
  Fragments fragments;
  InodeId place_of(const std::string& name) const { return fragments.place_of(directory, name); }
};

Task<Result<DirectoryLayout>> layout_around(ClusterSession* session, InodeId place) {
  const meta::InodeReply old = co_await replay_request(session, place.shard(), meta::GetAttributes(place));
  DirectoryLayout out{directory_of(old.inode)};
  const auto now =
      co_await replay_request(session, out.directory.shard(), meta::ReadFragments(out.directory));
  out.fragments.learn(out.directory, now.fragments);
  co_return out;
}

// Its inodes may be in several shards now, so the servers must plan it.
template <class Op>
PendingChange as_request(PendingChange change, InodeId place, const Op& op) {
  change.shard = place.shard();
  change.basis.request_kind = Op::kKind;
  change.basis.request = wire::encode(op);
  return change;
}

template <class Op>
Rerouted reroute_name(ClusterSession* session, PendingChange change, InodeId Op::* parent,
                      std::string Op::* name) {
  Op op = co_await wire::decode<Op>(change.body());
  const DirectoryLayout layout = co_await layout_around(session, op.*parent);
  op.*parent = layout.place_of(op.*name);
  if constexpr (std::is_same_v<Op, meta::Rename>)
    op.new_parent = (co_await layout_around(session, op.new_parent)).place_of(op.new_name);
  co_return std::vector(1, as_request(std::move(change), op.*parent, op));
}

// Programs know the new inode's id, which ties it to the old shard. So it is made there under a temporary
// name.
template <class Op>
Rerouted reroute_creation(ClusterSession* session, PendingChange change) {
  Op op = co_await wire::decode<Op>(change.body());
  const DirectoryLayout layout = co_await layout_around(session, op.parent);
  const meta::RequireName absent{layout.place_of(op.name), op.name};
  if (absent.parent == op.parent) co_return std::vector(1, change);  // the map is not complete yet
  const meta::ApplySteps check{{{absent.kKind, wire::encode(absent), change.step.at}}};
  co_await replay_request(session, absent.parent.shard(), check);
  for (u32 attempt = 0; layout.place_of(op.name) != op.parent; ++attempt) {
    if (attempt == kTemporaryNamesMax) co_return fail(Errc::stale, "the directory was reorganised");
    op.name = fmt::format(".replay-{}-{}", change.step.made.value, attempt);
  }
  change.step.body = wire::encode(op);
  const meta::Rename rename{op.parent, op.name, absent.parent, absent.name, meta::RenameMode::no_replace,
                            op.caller};
  const PendingChange move{.step = {rename.kKind, {}, change.step.at},
                           .inodes = change.inodes,
                           .basis = {.targets = {change.step.made, InodeId{}}}};
  std::vector<PendingChange> both{change, as_request(move, op.parent, rename)};
  co_return both;
}

// The fragments have copies of the directory's attributes.
Rerouted reroute_attributes(PendingChange change) {
  change.basis.request = change.body();
  change.basis.request_kind = change.kind();
  co_return std::vector(1, change);
}

}  // namespace

bool needs_reroute(const PendingChange& change, Errc verdict) {
  const bool is_plain_step = change.basis.request_kind == 0 && change.step.made == InodeId{};
  return verdict == Errc::moved || (verdict == Errc::cross_device && is_plain_step);
}

Task<Result<std::vector<PendingChange>>> reroute(ClusterSession* session, PendingChange change) {
  CFS_PROBE(client_replay_rerouted, "a directory was split before its changes were replayed");
  switch (change.kind()) {
    case meta::Create::kKind:
      return reroute_creation<meta::Create>(session, change);
    case meta::MakeDirectory::kKind:
      return reroute_creation<meta::MakeDirectory>(session, change);
    case meta::Unlink::kKind:
      return reroute_name(session, change, &meta::Unlink::parent, &meta::Unlink::name);
    case meta::RemoveDirectory::kKind:
      return reroute_name(session, change, &meta::RemoveDirectory::parent, &meta::RemoveDirectory::name);
    case meta::Link::kKind:
      return reroute_name(session, change, &meta::Link::new_parent, &meta::Link::new_name);
    case meta::Rename::kKind:
      return reroute_name(session, change, &meta::Rename::old_parent, &meta::Rename::old_name);
    default:
      return reroute_attributes(change);
  }
}

}  // namespace claudefs::client
