#include "client/detail/delegation/held_inodes.h"

#include <algorithm>

#include "base/mutant.h"
#include "client/detail/replay/request_kinds.h"
#include "meta/move_directory.h"

namespace claudefs::client {
namespace {

constexpr int kHoldAttempts = 10;  // to hold all that one request needs
constexpr u64 kKeptMost = 1_MiB;   // of a commit; more would have to be kept in memory until it is durable
constexpr u32 kInodesTogether = 16'384;  // made within this time; then new directories go elsewhere
constexpr runtime::Duration kTogetherFor = std::chrono::minutes(10);
// To have a directory made elsewhere takes as long as some 50 files here. So a tree of very small
// directories must not pay that for each.
constexpr u32 kInodesForSpread = 256;
constexpr u32 kSpreadsAtOnce = 64;

// Answers that may differ at the shard, which knows more than this client.
bool is_for_servers(Errc code) {
  return code == Errc::cross_device || code == Errc::busy || code == Errc::stale || code == Errc::conflict ||
         code == Errc::quota_exceeded || code == Errc::moved || code == Errc::unsupported;
}

bool contains(const std::vector<InodeId>& inodes, InodeId inode) {
  return std::ranges::find(inodes, inode) != inodes.end();
}

// What a write adds to such a file depends on where its holes are.
bool has_holes(const Inode& file) {
  return file.allocated_bytes != file.size &&
         !CFS_MUTANT(client_overlooks_holes, "client: bytes in the holes of an older file are not counted");
}

bool spans_shards(ShardId shard, const meta::Claims& claims) {
  return std::ranges::any_of(claims.changes, [shard](InodeId inode) { return inode.shard() != shard; });
}

}  // namespace

HeldInodes::HeldInodes(Common common, ClusterSession& session, LeaseCache& leases, ShardLeaders& leaders,
                       Allowances& allowances)
    : common_(common),
      session_(session),
      leases_(leases),
      leaders_(leaders),
      allowances_(allowances),
      steps_(
          common,
          [this](ShardId shard, meta::ApplySteps batch) {
            return session_.apply_steps(shard, std::move(batch));
          },
          [this](InodeId inode) { settled(inode); }, &session.refusal()),
      worth_(common.env) {
  session.set_filter(this);
}

// Holding --------------------------------------------------------------------------------------------------

bool HeldInodes::is_on(ShardId shard) const {
  if (session_.names() != NameSync::fast || unseen_ != 0 || !common_.scope.accepting()) return false;
  if (!session_.may_buffer()) return false;
  const auto granted = granted_.find(shard);
  return granted == granted_.end() || common_.env.now() >= granted->second.not_before;
}

// After a change from names=fast to names=sync, requests wait behind the steps that are left, as before.
bool HeldInodes::turn_off() {
  if (session_.names() != NameSync::sync || !steps_.empty() || !loading_.empty()) return false;
  if (!held_.empty()) forget_all();  // from now on nothing keeps it up to date
  return true;
}

const HeldInodes::Held* HeldInodes::find(InodeId inode) const {
  const auto at = held_.find(inode);
  if (at == held_.end() || elsewhere_.contains(inode)) return nullptr;
  return leases_.write_since(inode) == at->second.since ? &at->second : nullptr;
}

bool HeldInodes::suffices(InodeId inode, u16 kind, const Buffer& body) const {
  const Held* held = find(inode);
  if (held == nullptr) return false;
  if (is_of_locks(kind)) return held->locks;
  if (kind == meta::Lookup::kKind || kind == meta::GetExtents::kKind) return held->whole;
  if (!held->current) return false;
  if (is_of_xattrs(kind)) return held->xattrs || !needs_other_xattrs(kind, body);
  if (!lacks_extents(inode, kind, body)) return true;
  // Other clients may wait for the quota that becomes free.
  if (leaders_.limited_at(inode.shard()) != meta::Hlc{} && !only_writes(kind, body)) return false;
  const std::optional<Inode> now = rows_.find_inode(inode);
  return now && !has_holes(*now);
}

bool HeldInodes::lacks_extents(InodeId file, u16 kind, const Buffer& body) const {
  if (kind != meta::CommitWrite::kKind && kind != meta::SetAttributes::kKind) return false;
  // Not find(): the lease may have run out since the caller has asked.
  if (const auto held = held_.find(file); held != held_.end() && held->second.whole) return false;
  const std::optional<Inode> now = rows_.find_inode(file);
  return !now || needs_extents(kind, body, now->size);
}

InodeId HeldInodes::missing(const meta::Claims& claims, u16 kind, const Buffer& body) const {
  const auto lacks = [&](InodeId inode) { return !suffices(inode, kind, body); };
  if (kind == meta::Lookup::kKind) return lacks(claims.named.front()) ? claims.named.front() : InodeId{};
  for (const std::vector<InodeId>* inodes : {&claims.changes, &claims.reads})
    for (const InodeId inode : *inodes)
      if (lacks(inode)) return inode;
  return {};
}

bool HeldInodes::keep_place(InodeId file, u64 from, u64 bytes) {
  const Held* held = find(file);
  if (held == nullptr || !held->current || held->directory || !is_on(file.shard())) return false;
  const std::optional<Inode> now = rows_.find_inode(file);
  if (!now || has_unlinked(file) || (!held->whole && from < now->size && has_holes(*now))) return false;
  if (bytes > kKeptMost || steps_.is_full() || steps_.has_place(file)) return false;
  // During an upgrade a shard takes no steps. Only its first ids tell that it does.
  if (granted_[file.shard()].next == InodeId{} &&
      !CFS_MUTANT(client_step_before_upgrade,
                  "client: a closed file becomes a step that its shard cannot take"))
    return false;
  steps_.keep_place(file, bytes);
  return true;
}

bool HeldInodes::has_place(u16 kind, const std::optional<meta::Claims>& claims) const {
  return kind == meta::CommitWrite::kKind && claims && !claims->changes.empty() &&
         steps_.has_place(claims->changes.front());
}

Task<Result<void>> HeldInodes::flush(InodeId inode) {
  const Result<void> flushed = co_await flush().result();
  if (lost_.erase(inode) != 0) co_return fail(lost_with_session());
  co_return flushed;
}

std::vector<InodeId> HeldInodes::drop_all() {
  allowances_.drop_all();
  forget_all();
  worth_.clear();
  unlinked_.clear();
  files_.clear();
  std::vector<InodeId> lost = steps_.drop_all();
  lost_.insert(lost.begin(), lost.end());
  return lost;
}

// Answering ------------------------------------------------------------------------------------------------

Task<Result<Buffer>> HeldInodes::pass(ShardId shard, u16 kind, cluster::RequestId id, Buffer body,
                                      StoreAgain store_again) {
  // What is done under a new session must not be a retry of what the old one was asked for.
  const auto has_expired = [&] { return id.sequence != 0 && id.session != session_.id(); };
  if (has_expired()) co_return fail(Errc::fenced, "the session has expired");
  if (!conflicts_.empty() || !lost_locks_.empty()) co_await report_conflict(kind, body);
  if (kind == meta::TakeAllowance::kKind)
    co_return co_await session_.send_to_servers(shard, kind, id, std::move(body)).result();
  if (turn_off()) {
    // The inodes of this change are not looked up, to save the work. So if the volume changes to names=fast,
    // nothing is held until it has ended.
    std::optional<Counted> unseen;
    if (id.sequence != 0) unseen.emplace(unseen_);
    co_return co_await session_.send_to_servers(shard, kind, id, std::move(body)).result();
  }
  follow_limits(shard);
  const bool query = is_query(kind);
  std::optional<meta::Claims> claims = claims_of(shard, kind, body);
  bool more = query || meta::can_be_step(kind);
  // Later steps wait for the one that has a place. So it may wait for nothing that comes behind these.
  const bool in_place = has_place(kind, claims);
  // Batches leave one after the other, but the commits of programs that sync can go side by side.
  if (store_again.is_awaited && !in_place && steps_.are_all_awaited()) more = false;
  for (int attempt = 0; more && attempt < kHoldAttempts && claims && is_on(shard); ++attempt) {
    if (spans_shards(shard, *claims) && !may_span(kind, body, *claims)) break;
    const InodeId wanted = missing(*claims, kind, body);
    if (wanted != InodeId{}) {
      // What a name leads to is cheaper to get than to have changed by its shard.
      const bool is_behind_name = changes_names(kind) && !contains(claims->named, wanted);
      // Others may wait for a lock to go. The shard tells them when it hears of it.
      const bool takes_lock = kind == meta::SetLock::kKind && !is_unlock(kind, body);
      const bool may_get =
          changes_names(kind) || meta::makes_inode(kind) || kind == meta::Lookup::kKind || takes_lock;
      const Held* known = find(wanted);
      // A program that empties a file is about to write it anew.
      const bool empties = empties_file(kind, body) && !worth_.is_left_to_others(wanted);
      const bool pays =
          (known != nullptr && !known->current) || (attempt == 0 && empties) ||
          (may_get && (is_behind_name || worth_.pays(wanted) || comes_to_next_directory(kind, wanted))) ||
          (attempt == 0 && goes_on_with_small_changes(wanted, kind, body));
      if (in_place || !pays) break;
      const Also also = is_of_locks(kind) ? Also::locks : empties ? Also::xattrs : Also::nothing;
      more = is_behind_name ? co_await get_behind_name(wanted, kind, body)
                            : co_await get_with_next(wanted, also);
    } else if (query) {
      if (std::optional<Result<Buffer>> reply = answer(shard, kind, body)) co_return std::move(*reply);
      break;
    } else if (steps_.is_full() && !in_place) {
      // While a shard is silent its steps stay, and changes elsewhere must go on. Then servers execute them.
      more = co_await steps_.room();
    } else if (const std::optional<ShardId> at = lacks_ids(shard, *claims); at && !in_place) {
      more = (co_await get_ids(*at).result()).has_value();
    } else {
      Lacking lacking;
      if (std::optional<Result<Buffer>> reply = change(shard, kind, body, *claims, store_again, lacking))
        co_return std::move(*reply);
      if (!lacking || in_place) break;
      more = co_await allowances_.get(shard, lacking->first, lacking->second);
    }
    if (has_expired()) co_return fail(Errc::fenced, "the session has expired");
    claims = claims_of(shard, kind, body);  // other changes may have ended while this one waited
  }
  co_return co_await send(shard, kind, id, std::move(body), std::move(claims)).result();
}

bool HeldInodes::moves_directory(const meta::Rename& rename) const {
  const std::optional<meta::Dentry> moved = known_entry(rename.old_parent, rename.old_name);
  if (!moved || moved->type != FileType::directory) return false;
  const std::optional<Inode> from = rows_.find_inode(rename.old_parent),
                             to = rows_.find_inode(rename.new_parent);
  return !from || !to || directory_of(*from) != directory_of(*to);
}

std::vector<InodeId> HeldInodes::path_of(const meta::Rename& move) {
  if (renames_elsewhere_ != 0 &&
      !CFS_MUTANT(client_moves_beside_servers, "client: a step relies on a parent that servers are changing"))
    return {};
  return meta::path_of_move(move, [this](InodeId directory) -> std::optional<Inode> {
    if (find(directory) != nullptr) return rows_.find_inode(directory);
    const Inode* known = worth_.is_left_to_others(directory) ? nullptr : leases_.attributes(directory);
    return known == nullptr ? std::nullopt : std::optional(*known);
  });
}

bool HeldInodes::may_span(u16 kind, const Buffer& body, const meta::Claims& claims) {
  if (steps_.is_any_silent()) return false;  // more shards would have to wait for that one
  if (kind == meta::Rename::kKind && moves_directory(*wire::decode<meta::Rename>(body))) return false;
  for (const InodeId inode : claims.changes) follow_limits(inode.shard());
  return std::ranges::all_of(claims.changes, [this](InodeId inode) { return is_on(inode.shard()); });
}

// Only its ids tell that a shard takes steps.
std::optional<ShardId> HeldInodes::lacks_ids(ShardId shard, const meta::Claims& claims) {
  if (granted_[shard].left == 0) return shard;
  for (const InodeId inode : claims.changes)
    if (inode.shard() != shard && granted_[inode.shard()].next == InodeId{}) return inode.shard();
  return std::nullopt;
}

// A shard claims only its own inodes, but a step needs all. The move of a directory reads its path.
std::optional<meta::Claims> HeldInodes::claims_in_all_shards(ShardId shard, u16 kind, const Buffer& body) {
  const auto names = names_changed_by(kind, body);
  std::optional<meta::Claims> claims = names.empty() ? rows_.claims(shard, kind, body) : meta::Claims();
  if (!claims) return claims;
  for (const auto& [directory, name] : names) claims->named.push_back(directory);
  claims->changes = claims->named;
  bool of_directory = false;
  for (const auto& [directory, name] : names)
    if (const auto entry = name.empty() ? std::nullopt : rows_.find_entry(directory, name)) {
      claims->changes.push_back(entry->inode);
      of_directory |= entry->type == FileType::directory;
    }
  if (kind == meta::Rename::kKind && of_directory && !spans_shards(shard, *claims))
    claims->reads = path_of(*wire::decode<meta::Rename>(body));
  return claims;
}

std::optional<meta::Claims> HeldInodes::claims_of(ShardId shard, u16 kind, const Buffer& body) {
  if (changes_names(kind) && !meta::makes_inode(kind)) return claims_in_all_shards(shard, kind, body);
  if (kind != meta::AcquireLease::kKind) return rows_.claims(shard, kind, body);
  const Result<meta::AcquireLease> acquire = wire::decode<meta::AcquireLease>(body);
  if (!acquire) return std::nullopt;
  meta::Claims claims;
  claims.reads.push_back(acquire->inode);
  claims.named = claims.reads;
  return claims;
}

std::optional<Result<Buffer>> HeldInodes::answer(ShardId shard, u16 kind, const Buffer& body) const {
  if (kind == meta::AcquireLease::kKind) {
    const meta::AcquireLease acquire = *wire::decode<meta::AcquireLease>(body);
    const meta::GetAttributes get{acquire.inode, acquire.access, acquire.caller};
    return rows_.query(shard, meta::GetAttributes::kKind, wire::encode(get));
  }
  Result<Buffer> reply = rows_.query(shard, kind, body);
  if (kind == meta::ReadDirectory::kKind && reply) return with_known_inodes(body, *reply);
  if (kind != meta::Lookup::kKind) return reply;
  // The name is known, and of the inode perhaps only the id. Then the caller asks its shard.
  if (!reply && reply.error().code != Errc::stale) return reply;
  const meta::Lookup lookup = *wire::decode<meta::Lookup>(body);
  const std::optional<meta::Dentry> entry = rows_.find_entry(lookup.parent, lookup.name);
  if (!entry) return std::nullopt;
  const Held* held = find(entry->inode);
  if (reply && held != nullptr && held->current) return reply;
  meta::InodeReply only_id;
  only_id.inode.id = entry->inode;
  return wire::encode(only_id);
}

// Where inodes are not known, the shard's listing is the cheapest way to get them. But that would wait for
// the steps in the directory. Then the caller gets the names, and asks for these inodes together.
std::optional<Buffer> HeldInodes::with_known_inodes(const Buffer& read, const Buffer& listing) const {
  const meta::ReadDirectory op = *wire::decode<meta::ReadDirectory>(read);
  if (!op.with_inodes) return listing;
  meta::ReadDirectoryReply page = *wire::decode<meta::ReadDirectoryReply>(listing);
  bool knows_all = true;
  for (meta::ReadDirectoryReply::Entry& entry : page.entries) {
    const Held* held = find(entry.dentry.inode);
    if (entry.dentry.inode.shard() != op.directory.shard() || (held != nullptr && held->current)) continue;
    knows_all = false;
    entry.inode.reset();
  }
  if (knows_all) return listing;
  return steps_.touches(op.directory) ? std::optional(wire::encode(page)) : std::nullopt;
}

meta::HeldRows::Pays HeldInodes::payer(ShardId shard, u16 kind, const Buffer& body, Lacking& lacking) {
  if (leaders_.limited_at(shard) == meta::Hlc{}) return nullptr;
  const bool writes = kind == meta::CommitWrite::kKind;
  bool set_aside = false;  // when the bytes were buffered
  if (writes)
    if (const Result<meta::TimedWrite> write = wire::decode<meta::TimedWrite>(body))
      set_aside = write->set_aside;
  return [this, shard, writes, set_aside, &lacking](const meta::HeldRows::Cost& cost) {
    if (writes && !cost.others_paid) return set_aside || allowances_.has_any_bytes(shard, cost.payers);
    if (allowances_.take(shard, cost.payers, cost.more) ||
        CFS_MUTANT(client_makes_beyond_quota, "client: a file is made before its quota is set aside"))
      return true;
    lacking.emplace(cost.payers, cost.more);
    return false;
  };
}

void HeldInodes::follow_limits(ShardId shard) {
  const meta::Hlc now = leaders_.limited_at(shard);
  if (std::exchange(limits_seen_[shard], now) == now) return;
  for (auto& [inode, held] : held_)
    if (inode.shard() == shard) held.current = false;
}

// A large tree is spread over the shards: the servers make some of its directories.
bool HeldInodes::goes_elsewhere(Granted& granted) {
  if (common_.env.now() - granted.counted_from >= kTogetherFor) {
    granted.used = 0;
    granted.counted_from = common_.env.now();
  }
  if (granted.used < kInodesTogether || spread_credit_ < kInodesForSpread) return false;
  spread_credit_ -= kInodesForSpread;
  return true;
}

std::optional<Result<Buffer>> HeldInodes::change(ShardId shard, u16 kind, const Buffer& body,
                                                 const meta::Claims& claims, const StoreAgain& store_again,
                                                 Lacking& lacking) {
  if (store_again.bytes > kKeptMost) return std::nullopt;
  if (store_again.is_copy && steps_.is_any_silent())
    return std::nullopt;  // it would hold up all other shards
  if (leaves_whiteout(kind, body))
    return std::nullopt;  // an inode of which nothing here knows that it is new
  if (kind == meta::SetLock::kKind) {
    const Result<meta::SetLock> lock = wire::decode<meta::SetLock>(body);
    if (!lock || lock->waits) return std::nullopt;
  }
  // The shard purges a file without a recall if it was not open when it lost its name. But a commit at its
  // place comes to the shard before the unlink.
  const bool is_before_unlink = kind == meta::CommitWrite::kKind && !claims.changes.empty() &&
                                steps_.has_place_in_order(claims.changes.front());
  if (!changes_names(kind) && !is_before_unlink)
    for (const InodeId inode : claims.changes)
      if (has_unlinked(inode)) return std::nullopt;
  Granted& granted = granted_[shard];
  const bool directory = kind == meta::MakeDirectory::kKind;
  const bool makes = meta::makes_inode(kind);
  if (directory && goes_elsewhere(granted)) return std::nullopt;
  meta::Step step{kind, body, session_.stamp(), {}};
  if (makes) step.made = directory ? meta::as_directory(granted.next) : granted.next;
  if (kind == meta::Rename::kKind && !claims.reads.empty()) {
    step.kind = meta::MoveDirectory::kKind;
    step.body = wire::encode(meta::MoveDirectory{*wire::decode<meta::Rename>(body), claims.reads});
  }
  const bool spans = spans_shards(shard, claims);
  meta::Step spanning;
  Before before = before_step(kind, body, claims);
  if (spans || step.kind != kind) {
    before.basis.request_kind = kind;
    before.basis.request = body;
  }
  const bool sketched = !claims.changes.empty() && lacks_extents(claims.changes.front(), kind, body);
  if (sketched) rows_.sketch_extents(claims.changes.front());
  Result<Buffer> reply =
      rows_.run(shard, session_.id(), step, payer(shard, kind, body, lacking), spans ? &spanning : nullptr);
  if (sketched) rows_.forget_extents(claims.changes.front());
  if (!reply) return is_for_servers(reply.error().code) ? std::nullopt : std::optional(std::move(reply));
  if (kind == meta::SetLock::kKind)
    if (const auto lock = wire::decode<meta::SetLockReply>(*reply); lock && !lock->in_the_way.empty())
      return reply;
  std::vector<InodeId> inodes = claims.changes.empty() ? claims.named : claims.changes;
  if (step.kind == meta::MoveDirectory::kKind &&
      !CFS_MUTANT(client_gives_path_back_early, "client: the path of a move goes to others before the step"))
    inodes.insert(inodes.end(), claims.reads.begin(), claims.reads.end());
  if (empties_file(kind, body)) held_.at(inodes.front()).whole = true;
  // A file that grows without a pause is never settled, and its extents would fill the memory.
  if (kind == meta::CommitWrite::kKind && rows_.bytes() > kRowBytesMost) {
    held_.at(inodes.front()).whole = false;
    rows_.forget_extents(inodes.front());
  }
  if (makes) {
    ++granted.next.value;
    --granted.left;
    ++granted.used;
    spread_credit_ = std::min(spread_credit_ + 1, kSpreadsAtOnce * kInodesForSpread);
    leases_.made_here(step.made);
    held_[step.made] = {leases_.write_since(step.made), directory, true, true, true, true};
    inodes.push_back(step.made);
  }
  for (const InodeId inode : inodes) {
    if (const auto at = loading_.find(inode); at != loading_.end()) at->second->disturbed = true;
    if (const auto at = held_.find(inode); at != held_.end()) {
      ++at->second.steps;
      at->second.used = common_.env.now();
    }
  }
  if (kind == meta::Unlink::kKind) removed_.add(claims.changes.back());
  // Files that were got ahead cause no more questions, but the program goes on.
  if (!makes) {
    small_changes_.keep(common_.env.now());
    older_files_.keep(common_.env.now());
  }
  steps_.add(shard, std::move(spans ? spanning : step), std::move(inodes), store_again,
             after_step(kind, std::move(before)));
  if (const InodeId gone = removed_by(kind, body, *reply); gone != InodeId{}) {
    if (!steps_.has_place(gone)) forget(gone);  // else the trash still gets its content
    unlinked_.insert(gone);
  }
  if (makes || changes_names(kind) || is_of_xattrs(kind)) make_room();
  return reply;
}

}  // namespace claudefs::client
