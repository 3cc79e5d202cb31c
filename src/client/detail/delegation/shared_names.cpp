// Acquires single names of shared directories, so that creates and unlinks run locally there:
// docs/architecture/shared-directories.md#delegated-names.
#include <algorithm>

#include "base/mutant.h"
#include "client/detail/delegation/delegations.h"

namespace claudefs::client {
namespace {

// The cached size of a shared directory is not shown, but unlinks must not take it below zero.
constexpr u64 kUnknownEntries = u64{1} << 32;

struct NamedEntry {
  InodeId place{};
  const std::string* name = nullptr;  // null: the operation cannot run under a delegated name
  const Caller* caller = nullptr;
};

NamedEntry named_entry_of(const Operation& op) {
  if (const auto* lookup = op.as<meta::Lookup>()) return {lookup->parent, &lookup->name, &lookup->caller};
  if (const auto* create = op.as<meta::Create>()) return {create->parent, &create->name, &create->caller};
  if (const auto* unlink = op.as<meta::Unlink>()) return {unlink->parent, &unlink->name, &unlink->caller};
  return {};
}

}  // namespace

// A load under an earlier write lease may still add old entries to the rows.
bool Delegations::covers_name(InodeId place, const Operation& op) const {
  if (!shared_.holds(place)) return false;
  const NamedEntry entry = named_entry_of(op);
  return entry.name != nullptr && entry.place == place && shared_.covers(place, *entry.name) &&
         !loading_.contains(place);
}

// All steps in a shared directory are for delegated names.
bool Delegations::is_unaffected_lookup(const Operation& op) const {
  const auto* lookup = op.as<meta::Lookup>();
  if (lookup == nullptr || !shared_.holds(lookup->parent)) return false;
  const SharedLeases::Name* name = shared_.find_name(lookup->parent, lookup->name);
  return name == nullptr || name->step <= steps_.counts().durable;
}

std::optional<meta::ShareDirectory> Delegations::name_request(const Operation& op) {
  const NamedEntry entry = named_entry_of(op);
  if (entry.name == nullptr || entry.name->empty() || !is_enabled(op.shard) || find(entry.place) != nullptr)
    return std::nullopt;
  const bool is_wanted = !covers_name(entry.place, op) && shared_.should_request(entry.place);
  if (op.changes_names()) shared_.note_change(entry.place, op.creates);
  if (!is_wanted) return std::nullopt;
  meta::ShareDirectory request{entry.place, *entry.name, *entry.caller, op.creates, op.is<meta::Unlink>()};
  if (op.is<meta::Lookup>()) shared_.guess_intent(request);
  return request.if_absent || request.if_present ? std::optional(std::move(request)) : std::nullopt;
}

Task<std::optional<Result<Buffer>>> Delegations::acquire_name(meta::ShareDirectory request, bool is_lookup) {
  const InodeId place = request.directory;
  const std::string name = request.name;
  co_await shared_.returned(place);
  if (in_flight_.contains(place) || (steps_.touches(place) && !shared_.holds(place))) co_return std::nullopt;
  const SharedLeases::Name* known = shared_.find_name(place, name);
  if (known != nullptr && (known->requested || known->step > steps_.counts().durable)) co_return std::nullopt;
  for (const std::string& released : shared_.release_names(request, steps_.counts().durable))
    rows_.remove_entry(place, released);
  if (shared_.find_name(place, name) != nullptr) co_return std::nullopt;

  // The reply may show these as they were before the steps.
  const std::vector<InodeId> overtaken =
      request.if_present || is_lookup ? steps_.touched() : std::vector<InodeId>();
  const u64 started = leases_.now();
  const SessionId session = session_.id();
  Result<SharedLeases::Reply> reply = co_await shared_.request(std::move(request)).result();
  if (!reply && is_retryable(reply.error().code)) co_return Result<Buffer>(fail(std::move(reply.error())));
  if (!reply || reply->term == Term{} || session != session_.id()) co_return std::nullopt;
  if (std::ranges::binary_search(overtaken, reply->entry.inode)) reply->inode.reset();
  if (reply->delegation != 0) adopt_name(name, *reply);
  if (reply->inode && reply->is_writable) adopt_file(started, *reply->inode);

  if (!is_lookup) co_return std::nullopt;
  if (reply->entry.inode == InodeId{}) co_return Result<Buffer>(fail(Errc::not_found));
  co_return Result<Buffer>(
      wire::encode(meta::InodeReply{reply->inode.value_or(Inode{.id = reply->entry.inode})}));
}

void Delegations::adopt_name(const std::string& name, const SharedLeases::Reply& reply) {
  Inode place = reply.directory;
  place.size = kUnknownEntries;
  if (held_.contains(place.id)) rows_.forget(place.id);  // what was known under a write lease
  held_.erase(place.id);
  rows_.set_shard_count(session_.router().shard_count());
  rows_.put_inode(place);
  rows_.put_lists(place.id, reply.lists);
  rows_.remove_entry(place.id, name);
  if (reply.entry.inode != InodeId{}) rows_.put_entry(place.id, reply.entry);
}

void Delegations::note_shared_step(const Operation& op) {
  const NamedEntry entry = named_entry_of(op);
  if (entry.name == nullptr || !shared_.holds(entry.place)) return;
  shared_.note_step(entry.place, *entry.name, steps_.counts().made);
}

// A split leaves files in their old shard, so their leases do not come with their names. A job often removes
// the files of one writer in the order in which they were made.
std::vector<InodeId> Delegations::next_in_sequence(InodeId file, std::size_t most) const {
  std::vector<InodeId> out;
  const auto last = last_unlinked_.find(file.shard());
  if (last == last_unlinked_.end() || last->second.value + 1 != file.value) return out;
  for (u64 next = 1; next <= most; ++next) out.push_back(InodeId{file.value + next});
  return out;
}

Task<void> Delegations::give_back_names(InodeId place) {
  if (steps_.touches(place) && !CFS_MUTANT(client_recall_keeps_queue)) co_await steps_.flush(place);
  evict(place);
}

}  // namespace claudefs::client
