#include "access/nfs/v4/shared_session.h"

#include <algorithm>

#include "base/mutant.h"

namespace claudefs::access::nfs::v4 {

// Far below a client's lease, so none expires while one of its sessions is lent. SEQUENCE reports a broken
// backchannel at most this late.
constexpr runtime::Duration kSessionLoan = std::chrono::seconds(1);

void ReadableStateids::add(const Stateid& id, const AllOpens::File& file) {
  const std::lock_guard lock(lock_);
  files_[id.other] = file;
}

void ReadableStateids::remove(const Stateid& id) {
  const std::lock_guard lock(lock_);
  if (!CFS_MUTANT(nfs_further_stateid_stays)) files_.erase(id.other);
}

std::optional<AllOpens::File> ReadableStateids::find(const Stateid& id) const {
  const std::lock_guard lock(lock_);
  const auto at = files_.find(id.other);
  return id.sequence != 0 || at == files_.end() ? std::nullopt : std::optional(at->second);
}

SharedSession::Taken SharedSession::take_slot(const SequenceArgs& request, u32 operations,
                                              std::size_t bytes) {
  const std::lock_guard lock(lock_);
  if (request.slot >= slots_.size()) return {Status::bad_slot};
  Slot& slot = slots_[request.slot];
  if (slot.busy) return {Status::delay};
  const bool again = request.sequence == slot.sequence && slot.sequence != 0;
  if (again && !CFS_MUTANT(nfs_request_done_twice))
    return {slot.answer ? Status::ok : Status::retry_uncached, slot.answer};
  if (!again && request.sequence != slot.sequence + 1) return {Status::sequence_misordered};
  if (operations > limits_.operations_most) return {Status::too_many_operations};
  if (bytes > limits_.request_most) return {Status::request_too_big};
  slot.busy = true;
  return {};
}

void SharedSession::finish(const SequenceArgs& request, std::optional<Buffer> answer_to_keep,
                           runtime::Instant now) {
  const std::lock_guard lock(lock_);
  slots_.at(request.slot) = {request.sequence, false, std::move(answer_to_keep)};
  last_used_ = now;
}

void SharedSession::give_back(const SequenceArgs& request, runtime::Instant now) {
  const std::lock_guard lock(lock_);
  slots_.at(request.slot).busy = false;
  last_used_ = now;
}

runtime::Instant SharedSession::last_used(runtime::Instant now) const {
  const std::lock_guard lock(lock_);
  return std::ranges::any_of(slots_, &Slot::busy) ? now : last_used_;
}

void SharedSession::lend(const std::string& at, runtime::Instant now) {
  const std::lock_guard lock(lock_);
  lent_at_ = at;
  lent_until_ = now + kSessionLoan;
}

void SharedSession::end_loan() {
  const std::lock_guard lock(lock_);
  if (!CFS_MUTANT(nfs_further_session_stays)) lent_until_.reset();
}

bool SharedSession::is_lent(const std::string& at, runtime::Instant now) const {
  const std::lock_guard lock(lock_);
  return lent_until_ && now < *lent_until_ && at == lent_at_;
}

bool SharedSession::loan_was_ended() const {
  const std::lock_guard lock(lock_);
  return !lent_until_;
}

void SharedSessions::add(const SessionId& id, std::shared_ptr<SharedSession> session) {
  const std::lock_guard lock(lock_);
  sessions_[id] = std::move(session);
}

void SharedSessions::remove(const SessionId& id) {
  const std::lock_guard lock(lock_);
  if (const auto removed = sessions_.extract(id)) removed.mapped()->end_loan();
}

std::shared_ptr<SharedSession> SharedSessions::find_lent(const SessionId& id, const std::string& at,
                                                         runtime::Instant now) const {
  std::shared_ptr<SharedSession> session;
  {
    const std::lock_guard lock(lock_);
    if (const auto found = sessions_.find(id); found != sessions_.end()) session = found->second;
  }
  return session != nullptr && session->is_lent(at, now) ? session : nullptr;
}

}  // namespace claudefs::access::nfs::v4
