// The messages of the kernel are in access/fuse; this keeps book of what it has.
#include "client/detail/leases/kernel_trust.h"

#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "client/detail/leases/lease_cache.h"
#include "meta/bulk_recall.h"

namespace claudefs::client {
namespace {

using namespace std::chrono_literals;
constexpr std::size_t kKernelNamesMax = 256;   // of one directory that can be searched; GivenNames has more
constexpr std::size_t kNoticesTogether = 256;  // each may need a thread
constexpr runtime::Duration kTidyNamesEvery = 10ms;
// A recall may have to wait for a name's timeout, so that is a fraction of the time since the last recall.
constexpr int kQuietTimePerTimeout = 5;
constexpr runtime::Duration kContendedFor = kQuietTimePerTimeout * kNameTrusted;
// Linux sets a name's timeout when the caller runs again after the reply, even over an invalidation that came
// in between. Short timeouts are renewed so often that recalls would meet that.
constexpr runtime::Duration kCallerRunsWithin = 20ms;
constexpr runtime::Duration kKernelForgets = 5s;
// Limit while a request for the file waits for other clients (HeldUp). A kernel that has no locked pages
// needs less.
constexpr runtime::Duration kKernelHeldUp = 2ms;
// A recalled writeback that takes longer is assumed to wait for that of another client, which waits for it.
constexpr runtime::Duration kWritebackWithin = 1s;
// A job that maps many files on several mounts would wait that long for each.
constexpr runtime::Duration kWritebackWithinAfterStall = 20ms;

}  // namespace

// Attributes are valid as long as the leases of the inode and of all its fragments.
runtime::Duration KernelTrust::give_attributes(const LeaseCache& leases, InodeId inode) {
  const std::vector<InodeId> parts = leases.parts_of(inode);
  if (parts.empty()) return runtime::Duration(0);
  runtime::Duration valid = runtime::Duration::max();
  for (const InodeId part : parts) {
    const std::optional<runtime::Duration> left = leases.may_promise_for(part);
    if (!left || leases.own_attributes(part) == nullptr) return runtime::Duration(0);
    valid = std::min(valid, *left);
  }
  for (const InodeId part : parts) {
    Given& given = given_[part];
    given.attributes_until = common_.env.now() + valid + kJiffyRounding;
    if (part != inode) given.fragment_of = inode;
  }
  return valid;
}

runtime::Duration KernelTrust::give_name(const LeaseCache& leases, InodeId parent, const std::string& name,
                                         InodeId inode) {
  const InodeId place = fragments_.place_of(parent, name);
  const std::optional<runtime::Duration> left = leases.may_promise_for(place);
  if (!left) return runtime::Duration(0);
  // Give only a name that our own cache confirms now. The answer may have waited, and this lease may be newer
  // than it.
  if (!leases.confirms(place, name, inode) && !CFS_MUTANT(client_gives_old_name)) return runtime::Duration(0);
  const runtime::Duration valid = std::min(*left, max_name_timeout(place, inode));
  if (valid <= runtime::Duration(0)) return valid;
  note_name(place, parent, name, valid);
  if (is_contended(place)) contended_.at(place).last_given = common_.env.now();
  return valid;
}

// Paths lead through subdirectories again and again. A file's name would only delay the next recall.
runtime::Duration KernelTrust::max_name_timeout(InodeId place, InodeId inode) {
  if (!is_contended(place)) {
    contended_.erase(place);
    return kNameTrusted;
  }
  if (!meta::may_be_directory(inode)) return runtime::Duration(0);
  const runtime::Duration share = (common_.env.now() - contended_.at(place).since) / kQuietTimePerTimeout;
  return std::max(share - kJiffyRounding, runtime::Duration(0));
}

bool KernelTrust::is_contended(InodeId place) const {
  const auto contended = contended_.find(place);
  return contended != contended_.end() && contended->second.until > common_.env.now();
}

void KernelTrust::note_attributes(InodeId inode, runtime::Duration valid) {
  runtime::Instant& until = given_[inode].attributes_until;
  until = std::max(until, common_.env.now() + valid + kJiffyRounding);
}

void KernelTrust::note_name(InodeId place, InodeId parent, const std::string& name, runtime::Duration valid) {
  const runtime::Instant now = common_.env.now();
  valid += kJiffyRounding;
  Given& given = given_[place];
  if (place != parent) given.fragment_of = parent;
  if (given.names.size() >= kKernelNamesMax && now >= given.next_tidy) {
    std::erase_if(given.names, [&](const auto& known) { return known.second <= now; });
    given.next_tidy = now + kTidyNamesEvery;
  }
  if (given.names.size() < kKernelNamesMax) {
    runtime::Instant& until = given.names[name];
    until = std::max(until, now + valid);
    return;
  }
  given.names_until = std::max(given.names_until, now + valid);
  if (!more_names_.add(place, name, now, valid)) given.unlisted_until = given.names_until;
}

Task<void> KernelTrust::catch_up() {
  if (kernel_ != nullptr) co_await kernel_->catch_up();
}

runtime::Instant KernelTrust::name_given_until(InodeId parent, const std::string& name) const {
  const auto given = given_.find(fragments_.place_of(parent, name));
  if (given == given_.end()) return {};
  const auto at = given->second.names.find(name);
  const runtime::Instant unlisted = given->second.names_until;
  return at == given->second.names.end() ? unlisted : std::max(at->second, unlisted);
}

void KernelTrust::moved(const LeaseCache& leases, InodeId new_parent, std::string new_name,
                        runtime::Instant trusted_until) {
  const runtime::Instant now = common_.env.now();
  if (trusted_until <= now) return;
  const InodeId place = fragments_.place_of(new_parent, new_name);
  // A lease that was granted during the rename may be newer than another client's change of the name.
  const bool is_covered = leases.may_promise_for(place) && !leases.is_crossed(place);
  // Not awaited: the invalidation needs the directory's lock, which the rename holds until it is answered.
  if (!is_covered || is_contended(place))
    return common_.scope.spawn(forget_name(new_parent, std::move(new_name)));
  Given& given = given_[place];
  if (place != new_parent) given.fragment_of = new_parent;
  runtime::Instant& until = given.names[std::move(new_name)];
  until = std::max(until, trusted_until);
}

bool KernelTrust::has_attributes(InodeId inode) const {
  const auto given = given_.find(inode);
  return given != given_.end() && given->second.attributes_until >= common_.env.now();
}

bool KernelTrust::has_names(InodeId directory) const {
  const auto given = given_.find(directory);
  if (given == given_.end()) return false;
  const runtime::Instant now = common_.env.now();
  return given->second.names_until > now ||
         std::ranges::any_of(given->second.names, [&](const auto& known) { return known.second > now; });
}

void KernelTrust::forget_attributes(InodeId inode) {
  const auto at = given_.find(inode);
  if (kernel_ == nullptr || at == given_.end() || at->second.attributes_until <= common_.env.now()) return;
  Given& given = at->second;
  given.attributes_until = {};
  if (given.fragment_of == InodeId{}) return files_.void_replies(inode);
  // The kernel knows this fragment as a part of its directory, so it must forget the directory's attributes.
  if (!CFS_MUTANT(fragment_kept_by_kernel)) forget_attributes(given.fragment_of);
}

void KernelTrust::forget_everything() {
  if (kernel_ != nullptr)
    for (const auto& [inode, given] : given_) {
      forget_attributes(inode);
      const InodeId directory = given.fragment_of == InodeId{} ? inode : given.fragment_of;
      for (const auto& [name, until] : given.names)
        if (until > common_.env.now()) common_.scope.spawn(forget_name(directory, name));
    }
  files_.all_leases_ended();
  given_.clear();
}

std::vector<InodeId> KernelTrust::known() const {
  std::set<InodeId> out = inherited_;
  for (const InodeId inode : files_.with_pages()) out.insert(inode);
  for (const auto& [inode, given] : given_)
    if (has_attributes(inode) || has_names(inode)) out.insert(inode);
  return {out.begin(), out.end()};
}

void KernelTrust::inherit(const std::vector<InodeId>& known) {
  const runtime::Instant now = common_.env.now();
  for (const InodeId inode : known) {
    inherited_.insert(inode);
    files_.give_pages(inode);
    given_[inode].attributes_until = now + meta::kLeaseTrusted;
    if (meta::may_be_directory(inode))
      given_[inode].names_until = given_[inode].unlisted_until = now + kNameTrusted + kJiffyRounding;
  }
  // Pages are trusted without a limit. A new leader would not know of the lease, and ask nobody.
  for (const InodeId inode : known) {
    files_.doubt_size(inode);
    files_.mark_stale(inode);
  }
}

void KernelTrust::inherit_closed(const std::vector<InodeId>& known) {
  constexpr u64 kNoVersion = UINT64_MAX;
  for (const InodeId inode : known) {
    files_.give_pages(inode);
    files_.retain(inode, kNoVersion);
  }
}

Task<void> KernelTrust::forget_inherited(InodeId inode) {
  if (kernel_ == nullptr || !inherited_.contains(inode)) co_return;
  co_await forget_content_within(inode, kKernelForgets);
  forget_attributes(inode);
  co_await forget_names(inode, true);
  inherited_.erase(inode);
}

Task<void> KernelTrust::forget_unlisted(InodeId inode) {
  if (!unlisted_since_ || common_.env.now() >= *unlisted_since_ + meta::kLeaseTrusted) co_return;
  files_.void_replies(inode);
  const runtime::Instant names_expire = *unlisted_since_ + kNameTrusted + kJiffyRounding;
  if (meta::may_be_directory(inode)) co_await common_.env.executor().sleep_until(names_expire);
}

void KernelTrust::lease_ended(InodeId inode) {
  files_.doubt_size(inode);
  if (is_paused_) forget_attributes(inode);
  if (is_paused_ && (has_names(inode) || files_.may_have_pages(inode)))
    inherited_.insert(inode);
  else
    given_.erase(inode);
}

KernelTrust::HeldUp::HeldUp(KernelTrust& kernel, InodeId inode, bool is_recalled_writeback)
    : kernel_(kernel) {
  const runtime::Instant now = kernel_.common_.env.now();
  const bool is_awaited = is_recalled_writeback && !kernel_.stalled_writebacks_.contains(inode, now) &&
                          !CFS_MUTANT(recall_overtakes_mapped_pages);
  const runtime::Duration limit =
      now < kernel_.short_writebacks_until_ ? kWritebackWithinAfterStall : kWritebackWithin;
  const runtime::Instant until = is_awaited ? now + limit : runtime::Instant{};
  if (until < kernel_.recall_waits_until(inode)) kernel_.clock_.changed.notify_all();
  entry_ = kernel_.held_up_.emplace(inode, until);
}

runtime::Instant KernelTrust::recall_waits_until(InodeId inode) const {
  const auto first = held_up_.lower_bound({inode, runtime::Instant{}});
  return first != held_up_.end() && first->first == inode ? first->second : runtime::Instant::never();
}

void KernelTrust::note_stalled_writeback(InodeId inode) {
  const runtime::Instant now = common_.env.now();
  if (stalled_writebacks_.contains(inode, now)) return;
  stalled_writebacks_.note(inode, now);
  if (now >= short_writebacks_until_ && now >= recall_waits_until(inode))
    short_writebacks_until_ = now + kStallRemembered;
  log::warn("client",
            "another mount changes a file before its mapped pages are written back: if it writes those pages "
            "too, call msync first",
            {log::kv("inode", inode)});
}

Task<void> KernelTrust::forget_content_within(InodeId inode, runtime::Duration limit) {
  if (!files_.may_have_pages(inode)) co_return;
  const auto done = std::make_shared<bool>(false);
  common_.scope.spawn(forget_content_then_set(inode, done));
  const runtime::Instant began = common_.env.now();
  for (bool has_writebacks = awaited_in_pause_.contains(inode); !*done;) {
    const bool is_blocked = is_paused_ && !awaited_in_pause_.contains(inode);
    runtime::Instant until = is_blocked ? runtime::Instant{} : recall_waits_until(inode);
    if (CFS_MUTANT(recall_waits_for_writer)) until = runtime::Instant::never();
    has_writebacks |= until != runtime::Instant{} && until != runtime::Instant::never();
    const runtime::Instant end = std::min(began + limit, std::max(began + kKernelHeldUp, until));
    if (common_.env.now() < end) {
      co_await clock_.changed.wait_until(end);
      continue;
    }
    if (has_writebacks && until != runtime::Instant{}) note_stalled_writeback(inode);
    co_return;
  }
}

Task<void> KernelTrust::write_back_mappings(std::vector<InodeId> inodes) {
  const runtime::Instant deadline = common_.env.now() + kKernelForgets;
  for (std::size_t first = 0; first < inodes.size(); first += kNoticesTogether) {
    std::vector<std::shared_ptr<bool>> done;
    for (std::size_t i = first; i < std::min(inodes.size(), first + kNoticesTogether); ++i)
      common_.scope.spawn(forget_content_then_set(inodes[i], done.emplace_back(std::make_shared<bool>())));
    for (const std::shared_ptr<bool>& is_done : done)
      while (!*is_done)
        if (!co_await clock_.changed.wait_until(deadline)) co_return;
  }
}

Task<void> KernelTrust::forget_content_then_set(InodeId inode, std::shared_ptr<bool> done) {
  co_await files_.invalidate(inode);
  *done = true;
  clock_.changed.notify_all();
}

Task<void> KernelTrust::forget_name(InodeId parent, std::string name) {
  if (kernel_ != nullptr) co_await kernel_->forget_name(parent, std::move(name));
}

// The kernel drops a name only under the lock of its directory. The holder of that lock may be a request that
// waits for us, so do not wait longer than the kernel trusts the name.
Task<void> KernelTrust::forget_names(InodeId place, bool was_used) {
  common_.end_loan(place);
  if (is_contended(place)) {
    const runtime::Instant applied = contended_.at(place).last_given + kCallerRunsWithin;
    if (common_.env.now() < applied) co_await common_.env.executor().sleep_until(applied);
  }
  if (kernel_ == nullptr) co_return;
  const auto at = given_.find(place);
  static const Given kNothing;
  const Given& given = at == given_.end() ? kNothing : at->second;
  const runtime::Instant now = common_.env.now();
  if (was_used || !given.names.empty() || contended_.contains(place)) {
    std::erase_if(contended_, [&](const auto& other) { return other.second.until <= now; });
    Contention& contention = contended_[place];
    contention.since = std::max(contention.since, now);
    contention.until = contention.since + kContendedFor;
  }
  runtime::Instant last = std::max(now, given.names_until);
  std::vector<std::string> names;
  if (given.names_until > now && !CFS_MUTANT(recall_leaves_many_names))
    names = more_names_.trusted_in(place, now);
  for (const auto& [name, until] : given.names) {
    if (until <= now) continue;
    names.push_back(name);
    last = std::max(last, until);
  }
  const runtime::Instant unlisted = given.unlisted_until;
  const InodeId directory = given.fragment_of == InodeId{} ? place : given.fragment_of;
  for (std::size_t sent = 0; sent < names.size() && common_.env.now() < last; sent += kNoticesTogether)
    co_await forget_together(
        directory, std::span(names).subspan(sent, std::min(kNoticesTogether, names.size() - sent)), last);
  if (unlisted > common_.env.now()) co_await common_.env.executor().sleep_until(unlisted);
}

Task<void> KernelTrust::let_names_run_out(InodeId fragment) {
  const auto given = given_.find(fragment);
  if (given == given_.end() || given->second.fragment_of == InodeId{}) co_return;
  std::vector<InodeId> places{given->second.fragment_of};
  for (const meta::Fragment& each : fragments_.of(places.front())) places.push_back(each.inode);
  for (const InodeId place : places) common_.end_loan(place);
  if (std::ranges::none_of(places, [this](InodeId place) { return has_names(place); })) co_return;
  const runtime::Instant end = common_.env.now() + kNameTrusted + kJiffyRounding;
  const runtime::Instant recalled_by = end + kNameTrusted;
  for (const InodeId place : places)
    contended_[place] = {recalled_by, std::max(contended_[place].until, recalled_by)};
  co_await common_.env.executor().sleep_until(end);
}

Task<void> KernelTrust::forget_together(InodeId directory, std::span<const std::string> names,
                                        runtime::Instant limit) {
  const auto left = std::make_shared<std::size_t>(names.size());
  const auto done = std::make_shared<runtime::Event>(common_.env.executor());
  for (const std::string& name : names)
    common_.scope.spawn([](KernelTrust* self, InodeId parent, std::string which,
                           std::shared_ptr<std::size_t> count,
                           std::shared_ptr<runtime::Event> all) -> Task<void> {
      co_await self->forget_name(parent, std::move(which));
      if (--*count == 0) all->set();
    }(this, directory, name, left, done));
  (void)co_await done->wait_until(limit);
}

bool KernelTrust::asked_since(InodeId inode, u64 started) const {
  const auto open = questions_.find(inode);
  return open != questions_.end() && open->second.newest > started && !CFS_MUTANT(older_answer_overtakes);
}

}  // namespace claudefs::client
