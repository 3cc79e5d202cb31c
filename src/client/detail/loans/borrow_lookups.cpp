// A further reactor's side of cold lookups: docs/architecture/mount-reactors.md#cold-lookups.
#include <algorithm>

#include "base/mutant.h"
#include "client/detail/loans/loan_table.h"
#include "client/detail/names/fragments.h"
#include "meta/content_lookup.h"
#include "meta/snapshots.h"
#include "runtime/sync.h"

namespace claudefs::client {

namespace {

using ColdReply = runtime::Promised<Result<cluster::ShardReply>>;

runtime::Task<void> send_lookup(std::shared_ptr<cluster::Link> link, SessionId session,
                                meta::ContentLookup lookup, std::shared_ptr<ColdReply> to) {
  const cluster::RequestId id{session};
  auto call = link->router().call_for_leases(lookup.parent.shard(), lookup.kKind, id, wire::encode(lookup));
  to->set(co_await std::move(call).result());
}

std::shared_ptr<LookupLoan> find_lookup_loan(LoanTable& table, InodeId parent, const std::string& name) {
  const std::shared_ptr<const meta::FragmentMap> fragments = table.fragments.find(parent.value);
  const InodeId place = fragments ? Fragments::place_of(*fragments, parent, name) : parent;
  std::shared_ptr<LookupLoan> loan = table.lookups.find(place.value);
  return loan != nullptr && loan->directory == parent ? loan : nullptr;
}

// The use that the reply amounts to. Nothing if it brings no file that may be claimed, under a read lease.
std::optional<LoggedUse> use_of(const std::shared_ptr<LookupLoan>& loan, const std::string& name,
                                cluster::ShardReply reply) {
  if (reply.code != Errc::ok || reply.grants.term != loan->place->terms->term) return std::nullopt;
  Result<meta::ContentLookupReply> found = wire::decode<meta::ContentLookupReply>(reply.body);
  if (!found || !is_claimable(found->inode, loan->place->id, loan->modified_before)) return std::nullopt;
  const Inode& inode = found->inode;
  const auto grant = std::ranges::find(reply.grants.leases, inode.id, &cluster::LeaseGrant::inode);
  const bool is_leased = grant != reply.grants.leases.end() && grant->mode == cluster::LeaseMode::read;
  if (!is_leased && !CFS_MUTANT(client_cold_lookup_needs_no_lease)) return std::nullopt;

  LoggedUse use{.kind = LoggedUse::Kind::lookup, .file = std::make_shared<FileLoan>()};
  use.file->id = inode.id;
  use.file->terms = loan->place->terms;
  use.file->attributes = inode;
  use.file->accessed = inode.accessed;
  use.file->read_is_due = loan->has_access_times;  // until the main reactor has decided
  if (found->extents) {
    use.file->content = use.content = std::make_shared<LentContent>();
    use.content->extents.reset(inode.data_version);
    use.content->extents.learn(0, inode.size, std::move(*found->extents));
  }
  use.name = std::make_shared<const NameLoan>(NameLoan{loan->directory, name, loan->place, use.file});
  use.cold = std::make_shared<const ColdAnswer>(ColdAnswer{loan, std::move(reply.grants), reply.hlc});
  return use;
}

}  // namespace

runtime::Task<std::optional<Borrower::Found>> Borrower::cold_lookup(Requester by, u32 uid, InodeId parent,
                                                                    std::string name) {
  owner_.check();
  LoanTable& table = *table_;
  const std::shared_ptr<LookupLoan> loan = find_lookup_loan(table, parent, name);
  if (loan == nullptr || loan->caller.uid != uid || name == meta::kSnapshotsDirectory ||
      name.size() > meta::kNameMax)
    co_return std::nullopt;
  {
    const std::lock_guard lock(table.lock);
    if (!loan->is_valid(env_.now())) co_return std::nullopt;
  }
  const LoanTerms& terms = *loan->place->terms;
  const std::shared_ptr<cluster::Link> link = terms.links->here(env_);
  if (link == nullptr) co_return std::nullopt;

  meta::ContentLookup lookup;
  lookup.parent = loan->place->id;
  lookup.name = name;
  lookup.caller = loan->caller;
  lookup.extents_up_to = table.extents_up_to;
  const u64 began = table.known->now();
  const auto promised = std::make_shared<ColdReply>(env_.executor());
  scope_.spawn(send_lookup(link, terms.session, std::move(lookup), promised));
  std::optional<Result<cluster::ShardReply>> reply =
      co_await promised->wait_until(env_.now() + kLentCallWithin);
  std::optional<LoggedUse> use = reply && *reply ? use_of(loan, name, std::move(**reply)) : std::nullopt;
  if (use && table.records)
    use->record = table.records->prepare(RecordKind::known_inode, use->file->id.value);

  std::optional<Found> found;
  {
    const runtime::Instant now = env_.now();
    const std::lock_guard lock(table.lock);
    const auto publish = [&] { table.files.set(use->file->id.value, use->file); };
    const bool has_lasted = loan->is_valid(now) || CFS_MUTANT(client_cold_lookup_outlives_directory);
    if (!use || !has_lasted || table.log.size() >= kMaxLoggedUses ||
        !table.known->try_claim(use->file->id, began, publish)) {
      loan->has_ended = true;  // the next ones would most likely fail too
      co_return std::nullopt;
    }
    use->by = by;
    use->at = now;
    use->attributes_valid = use->name_valid = terms.trusted_until - now;
    found = Found{use->file->attributes, use->attributes_valid, use->name_valid};
    table.names.set(LoanTable::key_of(parent, name), use->name);
    if (use->record) table.records->publish(use->record);
    table.log.push_back(std::move(*use));
    if (std::exchange(table.is_watched, true)) co_return found;
  }
  table.wake_lender();
  co_return found;
}

}  // namespace claudefs::client
