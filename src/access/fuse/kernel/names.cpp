#include "access/fuse/kernel/names.h"

#include <algorithm>
#include <ranges>

#include "base/mutant.h"
#include "meta/bulk_recall.h"
#include "runtime/sync.h"

namespace claudefs::access::fuse {
namespace {

using namespace std::chrono_literals;
constexpr std::size_t kMaxListedNames = 256;         // of one place; GivenNames has more
constexpr std::size_t kInvalidationsTogether = 256;  // each may need a thread
constexpr runtime::Duration kTidyNamesEvery = 10ms;
// A recall may have to wait for a name's timeout, so that is a fraction of the time since the last recall.
constexpr int kQuietTimePerTimeout = 5;
constexpr runtime::Duration kContendedFor = kQuietTimePerTimeout * kMaxNameTimeout;
// Linux sets a name's timeout when the caller runs again after the reply, even over an invalidation that came
// in between. Short timeouts are renewed so often that recalls would meet that.
constexpr runtime::Duration kCallerRunsWithin = 20ms;

}  // namespace

runtime::Duration CachedNames::give(InodeId parent, const std::string& name, InodeId inode) {
  const client::LeaseCover cover = client_.cover_name(parent, name, inode);
  if (cover.leases.empty()) return cover.remaining;
  const InodeId place = cover.leases.front();
  const runtime::Duration timeout = std::min(cover.remaining, max_timeout(place, inode));
  if (timeout <= runtime::Duration(0)) return timeout;
  note(place, parent, name, timeout);
  if (runtime::Instant& absent_until = given_.at(place).absent_until; inode == InodeId{})
    absent_until = std::max(absent_until, env_.now() + timeout + kJiffyRounding);
  if (is_contended(place)) contended_.at(place).last_given = env_.now();
  return timeout;
}

// Paths lead through subdirectories again and again. A file's name would only delay the next recall.
runtime::Duration CachedNames::max_timeout(InodeId place, InodeId inode) {
  if (!is_contended(place)) {
    contended_.erase(place);
    return kMaxNameTimeout;
  }
  if (!meta::may_be_directory(inode)) return runtime::Duration(0);
  const runtime::Duration share = (env_.now() - contended_.at(place).since) / kQuietTimePerTimeout;
  return std::max(share - kJiffyRounding, runtime::Duration(0));
}

bool CachedNames::is_contended(InodeId place) const {
  const auto contended = contended_.find(place);
  return contended != contended_.end() && contended->second.until > env_.now();
}

void CachedNames::note(InodeId place, InodeId parent, const std::string& name, runtime::Duration timeout) {
  const runtime::Instant now = env_.now();
  timeout += kJiffyRounding;
  Given& given = given_[place];
  given.directory = parent;
  if (given.names.size() >= kMaxListedNames && now >= given.next_tidy) {
    std::erase_if(given.names, [&](const auto& known) { return known.second <= now; });
    given.next_tidy = now + kTidyNamesEvery;
  }
  if (given.names.size() < kMaxListedNames) {
    runtime::Instant& until = given.names[name];
    until = std::max(until, now + timeout);
    return;
  }
  given.names_until = std::max(given.names_until, now + timeout);
  if (!more_names_.add(place, name, now, timeout)) given.unlisted_until = given.names_until;
}

void CachedNames::inherit() { inherited_until_ = env_.now() + kMaxNameTimeout + kJiffyRounding; }

runtime::Task<void> CachedNames::wait_for_inherited() {
  if (env_.now() < inherited_until_) co_await env_.executor().sleep_until(inherited_until_);
}

bool CachedNames::any_cached(InodeId place) const {
  const auto given = given_.find(place);
  if (given == given_.end()) return false;
  const runtime::Instant now = env_.now();
  return given->second.names_until > now ||
         std::ranges::any_of(given->second.names, [&](const auto& known) { return known.second > now; });
}

InodeId CachedNames::directory_of(InodeId place) const {
  const auto given = given_.find(place);
  return given == given_.end() ? place : given->second.directory;
}

runtime::Instant CachedNames::cached_until(InodeId parent, const std::string& name) const {
  const auto given = given_.find(client_.place_of(parent, name));
  if (given == given_.end()) return inherited_until_;
  const auto at = given->second.names.find(name);
  const runtime::Instant unlisted = std::max(given->second.names_until, inherited_until_);
  return at == given->second.names.end() ? unlisted : std::max(at->second, unlisted);
}

// Linux carries a dentry's timeout to its new name.
void CachedNames::on_rename(const client::RenameRequest& rename) {
  const runtime::Instant source = cached_until(rename.old_parent, rename.old_name);
  const runtime::Instant target = cached_until(rename.new_parent, rename.new_name);
  note_move(rename.new_parent, rename.new_name, source);
  if (rename.mode == meta::RenameMode::exchange) note_move(rename.old_parent, rename.old_name, target);
}

void CachedNames::note_move(InodeId parent, const std::string& name, runtime::Instant until) {
  if (until <= env_.now()) return;
  const InodeId place = client_.place_of(parent, name);
  // Not awaited: the invalidation needs the directory's lock, which the rename holds until it is answered.
  if (!client_.covers_own_change(place) || is_contended(place))
    return scope_.spawn(notifier_.invalidate_name(parent, name));
  Given& given = given_[place];
  given.directory = parent;
  given.names[name] = std::max(given.names[name], until);
}

void CachedNames::note_contention(InodeId place) {
  const runtime::Instant now = env_.now();
  std::erase_if(contended_, [&](const auto& other) { return other.second.until <= now; });
  Contention& contention = contended_[place];
  contention.since = std::max(contention.since, now);
  contention.until = contention.since + kContendedFor;
}

// An invalidation takes the lock of the directory. The holder of that lock may be a request that waits for
// us, so this waits no longer than the name's timeout.
runtime::Task<void> CachedNames::revoke(InodeId place, client::Recalled recalled) {
  if (meta::may_be_directory(place)) co_await wait_for_inherited();
  if (recalled == client::Recalled::not_held && !any_cached(place)) co_return;
  lending_.end_loan(place);
  if (is_contended(place)) {
    const runtime::Instant applied = contended_.at(place).last_given + kCallerRunsWithin;
    if (env_.now() < applied) co_await env_.executor().sleep_until(applied);
  }
  const auto found = given_.find(place);
  const Given given = found == given_.end() ? Given() : found->second;
  if (recalled == client::Recalled::held_with_names || !given.names.empty() || contended_.contains(place))
    note_contention(place);
  const runtime::Instant now = env_.now();
  const auto names = std::make_shared<RevokedNames>(env_.executor());
  names->directory = given.directory;
  names->expire_at = given.names_until;
  names->may_be_absent = given.absent_until > now;
  if (given.names_until > now && !CFS_MUTANT(recall_leaves_many_names))
    for (std::string& name : more_names_.trusted_in(place, now)) names->left.insert(std::move(name));
  for (const auto& [name, until] : given.names) {
    if (until <= now) continue;
    names->left.insert(name);
    names->expire_at = std::max(names->expire_at, until);
  }
  if (!names->left.empty()) {
    scope_.spawn(invalidate_all(names));
    notifier_.revalidate_names(names);
    (void)co_await names->all_gone.wait_until(names->expire_at);
  }
  if (given.unlisted_until > env_.now()) co_await env_.executor().sleep_until(given.unlisted_until);
  // Without a lease that is being returned, a new one may have covered further names meanwhile.
  if (recalled != client::Recalled::not_held) given_.erase(place);
}

runtime::Task<void> CachedNames::invalidate_all(RevokedNamesPtr names) {
  while (!names->left.empty() && env_.now() < names->expire_at) {
    std::vector<runtime::Task<void>> together;
    for (const std::string& name : names->left | std::views::take(kInvalidationsTogether))
      together.push_back(invalidate_one(names, name));
    co_await runtime::join_all(env_.executor(), std::move(together));
  }
}

runtime::Task<void> CachedNames::invalidate_one(RevokedNamesPtr names, std::string name) {
  co_await notifier_.invalidate_name(names->directory, name);
  names->note_gone(name);
}

runtime::Task<void> CachedNames::let_expire(InodeId fragment, InodeId directory) {
  if (directory == fragment) co_return;
  std::vector<InodeId> places = client_.fragments_of(directory);
  places.push_back(directory);
  for (const InodeId place : places) lending_.end_loan(place);
  if (std::ranges::none_of(places, [this](InodeId place) { return any_cached(place); })) co_return;
  const runtime::Instant end = env_.now() + kMaxNameTimeout + kJiffyRounding;
  const runtime::Instant recalled_by = end + kMaxNameTimeout;
  for (const InodeId place : places)
    contended_[place] = {recalled_by, std::max(contended_[place].until, recalled_by)};
  co_await env_.executor().sleep_until(end);
}

// A handover leaves its leases without a recall, which may come later.
void CachedNames::on_lease_end(InodeId place) {
  if (!any_cached(place)) given_.erase(place);
}

void CachedNames::on_session_end() {
  for (const auto& [place, given] : given_)
    for (const auto& [name, until] : given.names)
      if (until > env_.now()) scope_.spawn(notifier_.invalidate_name(given.directory, name));
  given_.clear();
}

}  // namespace claudefs::access::fuse
