#include "client/detail/leases/shared_leases.h"

#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "meta/names.h"

namespace claudefs::client {
namespace {

using namespace std::chrono_literals;

constexpr runtime::Duration kContentionRemembered = 1s;
constexpr runtime::Duration kMinRetryAfterRefusal = 2ms;
constexpr runtime::Duration kRetryAfterDenial = 10s;
constexpr runtime::Duration kUnusedNameKept = 100ms;
constexpr u8 kLookupsPerChange = 2;
constexpr int kJoinAttempts = 3;

meta::Time just_after(meta::Time time) {
  return ++time.nanoseconds == 1'000'000'000 ? meta::Time{time.seconds + 1, 0} : time;
}

}  // namespace

SharedLeases::SharedLeases(Common common, ClusterSession& session, const LeaseCache& leases,
                           ShardLeaders& leaders, const Fragments& fragments)
    : common_(common),
      session_(session),
      leases_(leases),
      leaders_(leaders),
      fragments_(fragments),
      changed_(common.env.executor()) {}

SharedLeases::Lease* SharedLeases::find(InodeId place) const {
  const auto at = places_.find(place);
  return at == places_.end() ? nullptr : at->second.get();
}

// A lease is adopted only in the known term, and each reclaim takes all. So it needs no term of its own.
bool SharedLeases::is_trusted(const Lease& lease) const {
  const ShardLeaders::Leader* leader = leaders_.find(lease.place.shard());
  return lease.held && !lease.returning && leader != nullptr && !leader->reclaiming &&
         common_.env.now() < leader->trusted_until;
}

bool SharedLeases::holds(InodeId place) const {
  const Lease* lease = find(place);
  return lease != nullptr && lease->held;
}

std::vector<InodeId> SharedLeases::places() const {
  std::vector<InodeId> out;
  for (const auto& [place, lease] : places_) out.push_back(place);
  return out;
}

// Heuristics -----------------------------------------------------------------------------------------------

SharedLeases::History& SharedLeases::history(InodeId place) {
  if (History* known = history_.find(place)) return *known;
  history_.put(place, {}, 1);
  return *history_.find(place);
}

void SharedLeases::note_reply(InodeId place) {
  if (is_enabled() && leases_.granted(place) == LeaseMode::none)
    history(place).contended_until = common_.env.now() + kContentionRemembered;
}

void SharedLeases::note_attributes(const Inode& place) {
  if (!is_enabled() || place.type != FileType::directory || is_in_snapshot(place.id)) return;
  note_reply(place.id);
  if (History* known = history_.find(place.id); known != nullptr && known->unchanged_since < place.changed)
    known->unchanged_since.reset();
  if (!is_split(place)) return;
  // An estimate from one fragment must not fall behind the others.
  meta::Time& shown = history(place.id).shown;
  shown = std::max(shown, place.changed);
}

void SharedLeases::note_change(InodeId place, bool creates) {
  History& known = history(place);
  known.contended_until = common_.env.now() + kContentionRemembered;
  (creates ? known.creates : known.unlinks) = kLookupsPerChange;
  known.unchanged_since.reset();
}

// An estimate would change the times of a directory whose writers have just finished.
void SharedLeases::note_opened(const Inode& directory) {
  history(directory.id).unchanged_since = directory.changed;
  for (const meta::Fragment& fragment : fragments_.of(directory.id))
    history(fragment.inode).unchanged_since = directory.changed;
}

bool SharedLeases::should_request(InodeId place) {
  if (holds(place)) return true;
  const History* known = history_.peek(place);
  const runtime::Instant now = common_.env.now();
  if (known != nullptr && now < known->not_before) return false;
  if (common_.options.random_delegation)
    return leases_.granted(place) != LeaseMode::write && common_.env.random().between(0, 2) == 0;
  return known != nullptr && now < known->contended_until && !known->unchanged_since &&
         leases_.granted(place) == LeaseMode::none;
}

void SharedLeases::guess_intent(meta::ShareDirectory& lookup) {
  const History& known = history(lookup.directory);
  const auto by_chance = [this] {
    return common_.options.random_delegation && common_.env.random().between(0, 1) == 0;
  };
  lookup.if_absent = known.creates != 0 || by_chance();
  lookup.if_present = known.unlinks != 0 || by_chance();
}

// Requests -------------------------------------------------------------------------------------------------

Task<Result<SharedLeases::Reply>> SharedLeases::request(meta::ShareDirectory request) {
  const InodeId place = request.directory;
  LeasePtr& slot = places_[place];
  if (slot == nullptr) slot = std::make_shared<Lease>(Lease{.place = place});
  const LeasePtr lease = slot;
  CFS_CHECK(!lease->returning);
  const u64 cookie = meta::cookie_of(request.name);
  if (!request.name.empty()) {
    Name name{.text = request.name, .limited = leaders_.limited_at(place.shard())};
    CFS_CHECK(lease->names.emplace(cookie, std::move(name)).second);
  }
  request.without_contention = common_.options.random_delegation;
  ++lease->requests;
  const Result<Buffer> body =
      co_await session_.send_to_servers(place.shard(), request.kKind, {}, wire::encode(request)).result();
  --lease->requests;

  Result<Reply> reply = body ? wire::decode<Reply>(*body) : fail(body.error());
  const bool is_granted = reply && reply->term != Term{};
  const ShardLeaders::Leader* leader = leaders_.find(place.shard());
  // A recall that came meanwhile may be for this very grant. One that is not adopted costs only a recall.
  const bool is_crossed = lease->over || lease->returning;
  const bool adopts =
      is_granted && !is_crossed && leader != nullptr && !leader->reclaiming && leader->term == reply->term;
  if (adopts) adopt(lease, *reply);
  if (is_granted && is_crossed && CFS_MUTANT(sharing_takes_crossed_grant))
    adopt(places_[place] = std::make_shared<Lease>(Lease{.place = place}), *reply);
  if (!request.name.empty()) {
    Name& name = lease->names.at(cookie);
    name.requested = false;
    name.delegation = adopts ? reply->delegation : 0;
    name.since = common_.env.now();
    if (is_granted && (name.retired || !adopts)) reply->delegation = 0;
    if (name.delegation == 0) lease->names.erase(cookie);
  }
  if (!lease->held && lease->requests == 0) erase(lease);

  History& known = history(place);
  if (is_granted) {
    u8& expected = reply->entry.inode == InodeId{} ? known.creates : known.unlinks;
    if (!request.name.empty() && expected != 0) --expected;
  } else if (reply) {
    known.contended_until = {};
    known.not_before =
        common_.env.now() + std::max<runtime::Duration>(reply->retry_ms * 1ms, kMinRetryAfterRefusal);
  } else {
    known.contended_until = {};
    if (reply.error().code == Errc::read_only) known.not_before = common_.env.now() + kRetryAfterDenial;
  }
  co_return reply;
}

void SharedLeases::adopt(const LeasePtr& lease, const Reply& reply) {
  if (!lease->held) CFS_PROBE(client_shared_lease, "a client gets a shared lease on a directory");
  lease->held = true;
  lease->inode = reply.directory;
  lease->lists = reply.lists;
  by_directory_.emplace(directory_of(reply.directory), lease->place);
  session_.server_clock().saw(reply.directory.changed);
  leaders_.has_granted(lease->place.shard());
}

// Attributes -----------------------------------------------------------------------------------------------

const SharedLeases::Lease* SharedLeases::covering(InodeId directory) const {
  if (const Lease* own = find(directory); own != nullptr && is_trusted(*own) && !is_fragment(own->inode))
    return own;
  for (auto at = by_directory_.lower_bound({directory, InodeId{}});
       at != by_directory_.end() && at->first == directory; ++at)
    if (const Lease* lease = find(at->second); is_trusted(*lease)) return lease;
  return nullptr;
}

Task<Result<bool>> SharedLeases::join(InodeId directory) {
  std::vector<InodeId> candidates{directory};
  for (const meta::Fragment& fragment : fragments_.of(directory)) candidates.push_back(fragment.inode);
  auto place = candidates.begin();
  for (int attempt = 0; attempt < kJoinAttempts && covering(directory) == nullptr; ++attempt) {
    place = std::find_if(place, candidates.end(), [this](InodeId each) { return should_request(each); });
    if (place == candidates.end()) break;
    co_await returned(*place);
    const Result<Reply> reply = co_await request(meta::ShareDirectory{.directory = *place}).result();
    if (!reply && is_retryable(reply.error().code)) co_return fail(reply.error());
    if (!reply || reply->term == Term{}) ++place;
  }
  co_return covering(directory) != nullptr;
}

std::optional<Inode> SharedLeases::estimate(InodeId directory) {
  const Lease* const found = covering(directory);
  if (found == nullptr) return std::nullopt;
  CFS_PROBE(client_directory_estimated, "a client shows a directory under a shared lease");
  Inode out = found->inode;
  if (is_fragment(out)) {
    out.id = directory;
    out.parent = {};
    out.flags = (out.flags & ~u32{meta::kIsFragment}) | meta::kIsSplit;
  }
  out.size *= fragments_.of(directory).size() + 1;
  out.nlink = 1;
  if (CFS_MUTANT(sharing_shows_old_time)) return out;
  meta::Time& shown = history(directory).shown;
  shown = std::max(session_.stamp(), just_after(std::max(shown, out.changed)));
  Lease& lease = *find(found->place);
  if (common_.recorder && !lease.shown_record)
    lease.shown_record = common_.recorder.store().put(RecordKind::shown_time, lease.place.value);
  lease.shown = out.modified = out.changed = shown;
  return out;
}

bool SharedLeases::may_be_shared(InodeId directory) const {
  const auto at = by_directory_.lower_bound({directory, InodeId{}});
  const History* known = history_.peek(directory);
  return (at != by_directory_.end() && at->first == directory) ||
         (known != nullptr && common_.env.now() < known->contended_until &&
          leases_.granted(directory) == LeaseMode::none);
}

// A change may have followed the last time that was shown, with an earlier stamp. So a later time is
// committed.
Task<void> SharedLeases::commit_time(LeasePtr lease) {
  const std::optional<meta::Time> shown = std::exchange(lease->shown, std::nullopt);
  if (!shown || CFS_MUTANT(sharing_drops_shown_time)) co_return;
  const auto owed = owed_.insert(directory_of(lease->inode));
  const Buffer body = wire::encode(meta::CommitShownTime{lease->place, just_after(*shown)});
  for (const runtime::Instant began = common_.env.now();;) {
    const SessionId used = session_.id();
    const Result<Buffer> done =
        co_await session_.send_to_servers(lease->place.shard(), meta::CommitShownTime::kKind, {}, body)
            .result();
    if (done) break;
    const bool again = done.error().code == Errc::fenced
                           ? (co_await session_.renew(used).result()).has_value()
                           : co_await session_.may_try_again(began, done.error());
    if (again) continue;
    if (done.error().code != Errc::stale)  // else the directory or fragment is gone
      log::warn(
          "client", "a shared directory may show an earlier mtime than before",
          {log::kv("directory", directory_of(lease->inode)), log::kv("error", done.error().to_string())});
    break;
  }
  owed_.erase(owed);
  changed_.notify_all();
}

Task<void> SharedLeases::time_committed(InodeId directory) {
  while (owes_time(directory)) co_await changed_.wait();
}

Task<void> SharedLeases::commit_all_times() {
  enabled_ = false;
  std::vector<Task<void>> commits;
  for (const auto& [place, lease] : places_)
    if (is_trusted(*lease)) commits.push_back(commit_time(lease));
  co_await runtime::join_all(common_.env.executor(), std::move(commits));
}

// Names ----------------------------------------------------------------------------------------------------

const SharedLeases::Name* SharedLeases::find_name(InodeId place, const std::string& name) const {
  const Lease* lease = find(place);
  if (lease == nullptr) return nullptr;
  const auto at = lease->names.find(meta::cookie_of(name));
  return at == lease->names.end() ? nullptr : &at->second;
}

// Who pays for the directory may change without a recall: see Delegations::follow_limits().
bool SharedLeases::covers(InodeId place, const std::string& name) const {
  const Name* known = find_name(place, name);
  return known != nullptr && known->text == name && !known->requested && !known->retired &&
         known->limited == leaders_.limited_at(place.shard()) && is_trusted(*find(place));
}

std::vector<std::string> SharedLeases::release_names(meta::ShareDirectory& request, u64 durable) {
  std::vector<std::string> out;
  Lease* const lease = find(request.directory);
  if (lease == nullptr || !is_trusted(*lease)) return out;
  request.term = leaders_.find(request.directory.shard())->term;
  const auto release = [&](const std::pair<const u64, Name>& entry) {
    const auto& [cookie, name] = entry;
    if (name.requested || name.step > durable) return false;
    request.released.push_back({cookie, name.delegation});
    out.push_back(name.text);
    return true;
  };
  if (const auto same = lease->names.find(meta::cookie_of(request.name));
      same != lease->names.end() && release(*same))
    lease->names.erase(same);
  const runtime::Instant now = common_.env.now();
  if (durable == lease->swept_durable && now - lease->swept_at < kUnusedNameKept) return out;
  lease->swept_durable = durable;
  lease->swept_at = now;
  std::erase_if(lease->names, [&](const auto& entry) {
    const Name& name = entry.second;
    return (name.step != 0 || name.retired || now - name.since >= kUnusedNameKept) && release(entry);
  });
  return out;
}

void SharedLeases::note_step(InodeId place, const std::string& name, u64 number) {
  find(place)->names.at(meta::cookie_of(name)).step = number;
  ++steps_;
}

void SharedLeases::retire_names(InodeId place) {
  if (Lease* lease = find(place); lease != nullptr && !CFS_MUTANT(sharing_keeps_changed_name))
    for (auto& [cookie, name] : lease->names) name.retired = true;
}

void SharedLeases::retire_all_names() {
  for (const auto& [place, lease] : places_) retire_names(place);
}

// Returning ------------------------------------------------------------------------------------------------

void SharedLeases::erase(const LeasePtr& lease) {
  if (std::exchange(lease->over, true)) return;
  by_directory_.erase({directory_of(lease->inode), lease->place});
  places_.erase(lease->place);
  changed_.notify_all();
}

SharedLeases::LeasePtr SharedLeases::begin_return(InodeId place) {
  const auto at = places_.find(place);
  if (at == places_.end()) return nullptr;
  LeasePtr lease = at->second;
  if (!lease->held) erase(lease);
  return lease->over || std::exchange(lease->returning, true) ? nullptr : lease;
}

void SharedLeases::end_return(const LeasePtr& lease) {
  erase(lease);
  note_reply(lease->place);
}

Task<void> SharedLeases::returned(InodeId place) {
  for (const Lease* lease = find(place); lease != nullptr && lease->returning; lease = find(place))
    co_await changed_.wait();
}

// The new leader numbers the reclaimed delegations 0.
std::vector<meta::SharedLease> SharedLeases::reclaim(ShardId shard) {
  std::vector<meta::SharedLease> out;
  for (const auto& [place, lease] : places_) {
    if (place.shard() != shard || !lease->held) continue;
    out.push_back({place, {}});
    for (auto& [cookie, name] : lease->names) {
      if (!name.requested) out.back().names.push_back(cookie);
      name.delegation = 0;
    }
  }
  return out;
}

void SharedLeases::session_ended() {
  for (const InodeId place : places()) {
    const LeasePtr lease = places_.at(place);
    erase(lease);
    if (common_.scope.accepting()) common_.scope.spawn(commit_time(lease));
  }
}

}  // namespace claudefs::client
