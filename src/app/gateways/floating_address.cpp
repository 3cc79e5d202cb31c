#include "app/gateways/floating_address.h"

#include <algorithm>
#include <map>
#include <set>

#include <fmt/format.h>

#include "base/log.h"
#include "base/mutant.h"

namespace claudefs::app {
namespace {

using namespace std::chrono_literals;
constexpr runtime::Duration kWatchEvery = 250ms;
// A packet may be lost.
constexpr u32 kTellTimes = 5;
constexpr runtime::Duration kTellEvery = 1s;
// Not every kernel can end its old connections. A client gets its reset only when keepalive has done that.
constexpr u32 kWakeTimes = kTellTimes + 12;
constexpr runtime::Duration kWakeEvery = 5s;

}  // namespace

AddressKeeper::AddressKeeper(Parts parts, Options options)
    : parts_(std::move(parts)), options_(std::move(options)), process_(parts_.env.random().next() | 1) {
  for (const runtime::NetworkAddress& address : options_.addresses) {
    places_.emplace_back();
    places_.back().address = address;
  }
}

Result<void> AddressKeeper::check_free(const Place& place) {
  const std::string& address = place.address.address;
  TRY_ASSIGN(const std::string there, parts_.interfaces.find_holder(address));
  if (there.empty()) return {};
  return fail(Errc::exists,
              fmt::format("{1} is on {0} already, and something else has put it there: end what did it, "
                          "and `ip address del {1} dev {0}`",
                          there, address));
}

runtime::Task<Result<void>> AddressKeeper::check() {
  for (const Place& place : places_) {
    const Result<std::string> interface = parts_.interfaces.find(place.address, options_.interface);
    if (!interface && interface.error().code != Errc::unavailable) co_return fail(interface.error());
    // A process that was killed may have left it, for seconds.
    Result<void> free = check_free(place);
    for (const runtime::Instant end = parts_.env.now() + meta::kAddressTrusted + kKernelLate;
         !free && parts_.env.now() < end; free = check_free(place))
      co_await parts_.env.executor().sleep(kWatchEvery);
    if (!free) co_return free;
    // Shows whether we may do such a thing.
    if (interface) co_await parts_.interfaces.remove(place.address.address, *interface);
  }
  co_return Result<void>();
}

// Can the address be here? Errors say what is in the way.
Result<void> AddressKeeper::look_at(Place& place) {
  if (!parts_.is_served()) return fail(Errc::unavailable, "the service does not answer");
  TRY_ASSIGN(std::string interface, parts_.interfaces.find(place.address, options_.interface));
  if (place.held_since != 0) {
    if (interface == place.interface) return {};
    return fail(Errc::unavailable, "its network is at another interface now");
  }
  TRY(check_free(place));
  place.interface = std::move(interface);
  return {};
}

void AddressKeeper::let_go(Place& place, const std::string& why) {
  if (place.held_since == 0) return;
  const runtime::Instant now = parts_.env.now();
  place.trusted_until = std::min(place.trusted_until, now);
  const Result<void> gone = parts_.interfaces.remove(place.address.address, place.interface);
  if (!gone) {
    log::error("address", "an address cannot be taken off; it goes by itself in seconds",
               {log::kv("address", place.address.address), log::kv("error", gone.error().to_string())});
    if (now < place.kernel_until + kKernelLate) return;  // until then the cluster gives it to nobody
  }
  place.held_since = 0;
  log::info("address", "gone from here", {log::kv("address", place.address.address), log::kv("reason", why)});
}

// Whoever loses the cluster, is stopped or killed loses the address: by this clock, or by the kernel's.
void AddressKeeper::prolong(Place& place) {
  const runtime::Instant now = parts_.env.now();
  const auto seconds = std::chrono::floor<std::chrono::seconds>(place.trusted_until - kKernelLate - now);
  if (seconds < 1s || now + seconds <= place.kernel_until) return;
  const bool is_new = now >= place.kernel_until;
  const Result<void> kept =
      parts_.interfaces.keep(place.address.address, place.interface, static_cast<u32>(seconds.count()));
  if (!kept) return let_go(place, kept.error().text);
  place.kernel_until = now + seconds;
  // We may have been stopped right before the call.
  if (parts_.env.now() >= place.trusted_until) return let_go(place, "the cluster did not answer in time");
  if (!is_new) return;
  place.times_told = 0;
  tell_network(place);
}

// Our kernel may still have connections from the last time that the address was here. A Linux client
// connects again from the same port, so our kernel would take its newer connection for such an old one, and
// would never reset it.
void AddressKeeper::end_old_connections(Place& place) {
  if (CFS_MUTANT(address_old_connections_stay)) return;
  auto ended = parts_.interfaces.end_connections(place.address.address, options_.port);
  if (!ended)
    log::info("address", "old connections are left to end by themselves",
              {log::kv("address", place.address.address), log::kv("reason", ended.error().to_string())});
  place.ended = std::move(ended).value_or(std::vector<std::string>());
  if (place.ended.size() > meta::kAddressClientsMost) place.ended.resize(meta::kAddressClientsMost);
}

void AddressKeeper::tell_network(Place& place) {
  place.told_at = parts_.env.now();
  Result<void> told;
  if (place.times_told++ < kTellTimes)
    told = parts_.interfaces.announce(place.address.address, place.interface);
  std::set<std::string> clients(place.clients.begin(), place.clients.end());
  // If nobody had the address meanwhile, these still wait on the connections that we have ended.
  clients.insert(place.ended.begin(), place.ended.end());
  for (const std::string& client : clients)
    (void)parts_.interfaces.wake_peer(place.address.address, options_.port, client);
  if (!told)
    log::warn("address", "the network is not told where an address is; clients may take minutes to find it",
              {log::kv("address", place.address.address), log::kv("error", told.error().to_string())});
}

void AddressKeeper::take(Place& place, u64 since, runtime::Instant trusted_until) {
  const bool is_new = place.held_since == 0;
  place.held_since = std::max<u64>(since, 1);
  place.trusted_until = trusted_until;
  if (is_new) {
    place.kernel_until = {};
    end_old_connections(place);
    log::info("address", "here now",
              {log::kv("address", place.address.address), log::kv("interface", place.interface)});
  }
  prolong(place);
}

meta::AddressClients AddressKeeper::clients_at(const Place& place) {
  std::vector<std::string> clients =
      parts_.interfaces.peers_of(place.address.address, options_.port).value_or(std::vector<std::string>());
  if (clients.size() > meta::kAddressClientsMost) clients.resize(meta::kAddressClientsMost);
  return {place.address.address, std::move(clients)};
}

runtime::Task<void> AddressKeeper::ask_cluster() {
  meta::AskForAddresses question{process_, ++number_, options_.host, {}};
  for (Place& place : places_) {
    const bool was_here = place.held_since != 0;
    const Result<void> able = look_at(place);
    std::string trouble = able ? "" : able.error().text;
    if (!able) let_go(place, trouble);
    // Also when it has just gone: clients have connected to a service that hangs, and wait for it.
    if (was_here) question.clients.push_back(clients_at(place));
    if (trouble != place.trouble && !trouble.empty())
      log::warn("address", "cannot be here",
                {log::kv("address", place.address.address), log::kv("reason", trouble)});
    place.trouble = std::move(trouble);
    question.wanted.push_back({place.address.address, able.has_value(), place.held_since});
  }
  const std::vector<meta::WantedAddress> wanted = question.wanted;
  const runtime::Instant asked = parts_.env.now();
  Result<meta::AskForAddresses::Reply> reply = co_await parts_.ask(std::move(question)).result();
  const bool was_cut_off = std::exchange(is_cut_off_, !reply);
  if (was_cut_off != is_cut_off_) {
    if (reply)
      log::info("address", "the cluster answers again", {});
    else
      log::warn("address", "the cluster does not say who has the addresses",
                {log::kv("error", reply.error().to_string())});
  }
  const runtime::Instant now = parts_.env.now();
  if (!reply && CFS_MUTANT(address_kept_without_cluster))
    for (Place& place : places_) place.trusted_until = now + meta::kAddressTrusted;
  if (!reply) co_return;
  std::map<std::string, std::set<std::string>> clients;
  for (const meta::AddressClients& some : reply->clients)
    clients[some.address].insert(some.clients.begin(), some.clients.end());
  for (std::size_t i = 0; i < places_.size(); ++i) {
    Place& place = places_[i];
    if (const auto others = clients.find(place.address.address); others != clients.end())
      place.clients.assign(others->second.begin(), others->second.end());
    const auto given = std::ranges::find(reply->given, place.address.address, &meta::WantedAddress::address);
    if (given == reply->given.end()) {
      let_go(place, "the cluster gives it to another node");
      continue;
    }
    // The cluster may have given it away after our time was over, under a leader of whom the one that
    // answered knows nothing. Only what we have without a break is ours.
    const bool is_over = place.held_since != 0 && now >= place.trusted_until;
    if (is_over) let_go(place, "the cluster did not answer in time");
    const bool goes_on = wanted[i].held_since != 0;
    if (is_over || goes_on != (place.held_since != 0) || !wanted[i].able) continue;
    if (asked + meta::kAddressTrusted > now) take(place, given->held_since, asked + meta::kAddressTrusted);
  }
}

runtime::Task<void> AddressKeeper::watch_time(runtime::Event* stopping) {
  while (!stopping->is_set()) {
    for (Place& place : places_) {
      if (place.held_since == 0) continue;
      const runtime::Instant now = parts_.env.now();
      if (now >= place.trusted_until) {
        let_go(place, "the cluster did not answer in time");
        continue;
      }
      prolong(place);
      if (place.held_since == 0 || place.times_told >= kWakeTimes) continue;
      if (now - place.told_at >= (place.times_told < kTellTimes ? kTellEvery : kWakeEvery))
        tell_network(place);
    }
    (void)co_await stopping->wait_until(parts_.env.now() + kWatchEvery);
  }
}

runtime::Task<void> AddressKeeper::run(runtime::Event* stopping) {
  runtime::Scope scope(parts_.env.executor());
  scope.spawn(watch_time(stopping));
  while (!stopping->is_set()) {
    co_await ask_cluster();
    (void)co_await stopping->wait_until(parts_.env.now() + meta::kAskForAddressesEvery);
  }
  co_await scope.join();
  meta::AskForAddresses last{process_, ++number_, options_.host, {}};
  for (Place& place : places_) {
    const bool was_here = place.held_since != 0;
    let_go(place, "this process ends");
    if (was_here) last.clients.push_back(clients_at(place));
    if (place.held_since != 0) last.wanted.push_back({place.address.address, false, place.held_since});
  }
  (void)co_await parts_.ask(std::move(last)).result();
}

}  // namespace claudefs::app
