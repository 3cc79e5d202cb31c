// Loans of directories, for proxies. A mount needs none, because its kernel caches the paths.
#include "client/detail/loans/lender.h"
#include "client/detail/loans/proxy_shared.h"
#include "client/detail/state.h"

namespace claudefs::client {

// `place` is a directory or a fragment of one.
std::shared_ptr<const Loan> Lender::lend_place(InodeId place) {
  const std::shared_ptr<const LoanTerms> terms = may_lend() ? terms_of(place) : nullptr;
  if (terms == nullptr) return nullptr;
  if (const Lent* const lent = find_current(place, terms)) return lent->place;
  return lent_[place].place = std::make_shared<Loan>(Loan{place, terms});
}

std::shared_ptr<const Loan> Lender::loan_of(InodeId inode) {
  const Inode* const leased = state_.leases.own_attributes(inode);
  if (leased != nullptr && leased->type == FileType::directory) return lend_place(inode);
  const Lent* const lent = lend_file(inode);
  return lent != nullptr ? lent->file : nullptr;
}

bool Lender::lend_directory(InodeId directory, LentAnswer& answer) {
  const Inode* const own = state_.leases.own_attributes(directory);
  if (own == nullptr || own->type != FileType::directory) return false;
  const std::optional<Inode> known = is_split(*own) ? state_.leases.merged(directory) : std::optional(*own);
  if (!known) return false;
  answer.attributes = state_.files.present(*known);
  for (const InodeId part : state_.leases.parts_of(directory))
    if (answer.basis.emplace_back(lend_place(part)) == nullptr) return false;
  return true;
}

bool Lender::lend_subdirectory(LentAnswer& answer) {
  const InodeId place = state_.fragments.place_of(answer.inode, answer.name);
  const std::optional<InodeId> inode = state_.leases.name(place, answer.name);
  return inode && lend_directory(*inode, answer) && answer.basis.emplace_back(lend_place(place)) != nullptr;
}

}  // namespace claudefs::client
