// The main reactor's side of cold lookups: docs/architecture/mount-reactors.md#cold-lookups.
#include "base/mutant.h"
#include "base/probe.h"
#include "client/detail/loans/lender.h"
#include "client/detail/loans/loan_table.h"
#include "client/detail/state.h"

namespace claudefs::client {

namespace {

// A cold lookup that finds anything else is repeated by the main reactor, so this bounds the wasted requests.
constexpr u32 kMinColdFilesInARow = 4;

}  // namespace

RowObserver<InodeId>* Lender::row_observer() { return known_.get(); }

void Lender::note_lookup_miss(InodeId directory, InodeId place, const Inode* found, const Caller& caller) {
  if (user_ == nullptr || known_ == nullptr || !user_->allows_cold_lookups()) return;
  const bool is_cold = found != nullptr && !user_->knows(found->id) && is_plain(*found) &&
                       is_claimable(*found, place, settled_before(*found));
  cold_files_in_a_row_ = is_cold ? std::min(cold_files_in_a_row_ + 1, kMinColdFilesInARow) : 0;
  if (cold_files_in_a_row_ < kMinColdFilesInARow || state_.leases.held(place) != LeaseMode::read ||
      !state_.leases.is_unchanged_since(place, state_.leases.now()) || state_.held.needs(place) ||
      state_.prefetch.is_listing(directory) || !user_->may_lend_names(directory, place))
    return;
  const std::shared_ptr<const Loan> lent_place = lend_place(place);
  if (lent_place == nullptr) return;
  table_->extents_up_to = state_.prefetch.lookup_extents_up_to();
  const Caller asker = state_.session.known_as(caller);
  if (!has_lookup_loan(place, asker.uid)) {
    end_lookup_loan(place);
    const auto loan =
        std::make_shared<LookupLoan>(LookupLoan{directory, lent_place, asker, settled_before(*found),
                                                state_.options.access_times != AccessTimes::none});
    table_->lookups.set(place.value, loan);
    lookup_loans_[place] = loan;
    ++lookup_places_[directory];
  }
  const meta::FragmentMap& fragments = state_.fragments.of(directory);
  const std::shared_ptr<const meta::FragmentMap> published = table_->fragments.find(directory.value);
  if (published != nullptr ? *published != fragments : !fragments.empty())
    table_->fragments.set(directory.value, std::make_shared<const meta::FragmentMap>(fragments));
}

bool Lender::has_lookup_loan(InodeId place, u32 uid) const {
  const auto at = lookup_loans_.find(place);
  const std::lock_guard lock(table_->lock);
  return at != lookup_loans_.end() && !at->second->has_ended && at->second->caller.uid == uid;
}

// Files with a later mtime may be being written, which the user may have to know when it opens them.
i64 Lender::settled_before(const Inode& like) const {
  if (user_->may_lend_file(like, true)) return INT64_MAX;
  return state_.session.server_clock().now().seconds - OpenFiles::kRecentSeconds;
}

// Afterwards every lookup under this loan has either been applied, or fails.
void Lender::end_lookup_loan(InodeId place) {
  const auto at = lookup_loans_.find(place);
  if (at == lookup_loans_.end()) return;
  const std::shared_ptr<LookupLoan> loan = at->second;
  {
    const std::lock_guard lock(table_->lock);
    loan->has_ended = true;
  }
  table_->lookups.erase(place.value, loan.get());
  (void)apply_log();
  if (lookup_loans_.erase(place) != 0 && --lookup_places_[loan->directory] == 0) {
    lookup_places_.erase(loan->directory);
    table_->fragments.erase(loan->directory.value, table_->fragments.find(loan->directory.value).get());
  }
}

void Lender::end_lookup_loans(std::optional<ShardId> shard) {
  std::vector<InodeId> places;
  for (const auto& [place, loan] : lookup_loans_)
    if (!shard || place.shard() == *shard) places.push_back(place);
  for (const InodeId place : places) end_lookup_loan(place);
}

void Lender::revoke_claim(InodeId inode) {
  if (lookup_loans_.empty() || lent_.find(inode) != nullptr) return;
  if (!CFS_MUTANT(client_cold_lookup_crosses_recall)) known_->touch(inode);
  const std::shared_ptr<FileLoan> claimed = table_->files.find(inode.value);
  if (claimed == nullptr || CFS_MUTANT(client_cold_lookup_outlives_recall)) return;
  CFS_PROBE(client_claim_revoked, "the main reactor needs a file that another has just looked up");
  {
    const std::lock_guard lock(table_->lock);
    claimed->has_ended = true;
  }
  (void)apply_log();
}

// Nothing has happened to the file or its directory since the request was sent, so its answer counts as new.
void Lender::adopt(const LoggedUse& use) {
  CFS_PROBE(client_cold_lookup, "another reactor has looked a name up at its shard");
  const ColdAnswer& answer = *use.cold;
  const Inode& inode = use.file->attributes;
  state_.session.router().observe_hlc(answer.hlc);
  state_.session.server_clock().saw(inode.changed);
  state_.leases.take_grants(state_.leases.now(), answer.grants);
  if (state_.leases.own_attributes(inode.id) == nullptr)
    state_.leases.learn_attributes(state_.leases.now(), inode);
  if (use.content) state_.scans.budget().spend(ScanKind::extents, inode.id);
  state_.names.remember(use.name->parent, use.name->name, inode.id);
  state_.prefetch.note_lookup(inode);
  cold_lookups_.emplace_back(answer.loan, use.file);
  if (use.file->has_ended) {
    table_->names.erase(LoanTable::key_of(use.name->parent, use.name->name), use.name.get());
    table_->files.erase(inode.id.value, use.file.get());
  } else {
    const auto [lent, is_new] = lent_.try_emplace(inode.id);
    CFS_CHECK(is_new);
    lent.file = use.file;
    lent.name = use.name;
    publish_access_time(*use.file);
    if (use.content) keep_content(*use.file, use.content);
  }
  known_->on_erase(inode.id);  // the claim
}

// This may start work, so it is not part of adopt().
void Lender::settle_cold_lookups() {
  if (cold_lookups_.empty()) return;
  for (const auto& [loan, file] : std::exchange(cold_lookups_, {})) {
    const InodeId place = loan->place->id;
    const bool lists = state_.prefetch.on_lookup_miss(loan->directory, place, true, loan->caller);
    if (lists || user_ == nullptr || !user_->may_lend_file(file->attributes, false)) end_lookup_loan(place);
  }
  table_->extents_up_to = state_.prefetch.lookup_extents_up_to();
  state_.leases.trim();
}

}  // namespace claudefs::client
