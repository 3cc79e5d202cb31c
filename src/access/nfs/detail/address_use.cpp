#include "access/nfs/detail/address_use.h"

#include "access/nfs/networks.h"
#include "base/mutant.h"
#include "meta/addresses.h"

namespace claudefs::access::nfs::detail {
namespace {

using namespace std::chrono_literals;
using runtime::Task;

// A lock waits for the cluster no longer than that. It is long enough for another leader.
constexpr runtime::Duration kNotedWithin = 5s;

// "[::ffff:10.0.0.7]:812" and "10.0.0.7:812" are the same.
HostAndPort split(const std::string& address) {
  HostAndPort out = split_address(address);
  constexpr std::string_view kMapped = "::ffff:";
  if (out.host.starts_with(kMapped) && out.host.contains('.')) out.host.erase(0, kMapped.size());
  return out;
}
std::string as_client(const std::string& address) {
  const HostAndPort parts = split(address);
  return parts.host + " " + parts.port;
}

}  // namespace

AddressUse::AddressUse(runtime::Env& env, Volumes& volumes)
    : env_(env), volumes_(volumes), noting_(env.executor()), scope_(env.executor()) {}

std::string AddressUse::host_of(const std::string& at) { return split(at).host; }

AddressUse::Place& AddressUse::place_at(const std::string& address) {
  Place& place = places_[address];
  if (place.self == 0) place.self = new_name();
  return place;
}

void AddressUse::connected(const std::string& at, const std::string& client) {
  if (at.empty()) return;
  const std::string address = split(at).host;
  Place& place = place_at(address);
  place.clients.insert(as_client(client));
  ++place.changes;
  if (place.floats && scope_.accepting()) scope_.spawn(note(address));
}

// Whoever is told needlessly takes no harm, so the cluster hears of it with the next change.
void AddressUse::disconnected(const std::string& at, const std::string& client) {
  if (const auto place = places_.find(split(at).host); place != places_.end())
    place->second.clients.erase(as_client(client));
}

Task<void> AddressUse::locks(std::string at, std::string machine) {
  if (at.empty()) co_return;
  const std::string address = split(at).host;
  Place& place = place_at(address);
  if (place.lockers.insert_or_assign(machine, env_.now()).second) ++place.changes;
  if (place.floats && place.noted != place.changes) co_await note_soon(address);
}

Task<void> AddressUse::note_soon(std::string address) {
  const auto noted = std::make_shared<runtime::Event>(env_.executor());
  scope_.spawn([](AddressUse* self, std::string which, std::shared_ptr<runtime::Event> done) -> Task<void> {
    co_await self->note(std::move(which));
    done->set();
  }(this, address, noted));
  (void)co_await noted->wait_until(env_.now() + kNotedWithin);
}

Task<void> AddressUse::note(std::string address) {
  const auto turn = co_await noting_.lock();
  Place& place = place_at(address);
  if (place.noted == place.changes) co_return;  // whoever was before has told this, too
  const u64 now = place.changes;
  const u64 self = place.self;
  meta::AddressUsers users{address, self, {}, {}};
  for (const std::string& client : place.clients)
    if (users.clients.size() < meta::kAddressClientsMost) users.clients.push_back(client);
  for (const auto& [machine, since] : place.lockers)
    if (users.lockers.size() < meta::kAddressLockersMost) users.lockers.push_back(machine);
  const Volumes::Cluster cluster = volumes_.cluster();
  const auto done =
      co_await cluster.router->call(ShardId{0}, meta::NoteAddressUsers{std::move(users)}).result();
  if (done && place.self == self) place.noted = now;
}

// What has been noted of addresses that are here now, by other gateways, or by this one before they went.
Task<Result<void>> AddressUse::adopt(std::set<std::string> here, News* news) {
  cluster::Router* const router = volumes_.cluster().router;
  const meta::ListAddressUsers::Reply known = co_await router->call(ShardId{0}, meta::ListAddressUsers());
  for (const meta::AddressUsers& users : known.all) {
    if (!here.contains(users.address)) continue;
    Place& place = place_at(users.address);
    if (users.gateway == place.self || CFS_MUTANT(nfs_address_users_unknown)) continue;
    for (const std::string& machine : users.lockers) {
      news->came[users.address].insert(machine);
      if (place.lockers.insert_or_assign(machine, env_.now()).second) ++place.changes;
    }
    co_await note(users.address);  // first, so that the cluster never forgets them
    if (place.noted != place.changes) continue;
    co_await router->call(ShardId{0}, meta::NoteAddressUsers{{users.address, users.gateway, {}, {}}});
  }
  co_return Result<void>();
}

Task<Result<AddressUse::News>> AddressUse::look(std::set<std::string> lockers) {
  News news;
  const Volumes::Cluster cluster = volumes_.cluster();
  if (cluster.router == nullptr) co_return news;
  const meta::ListAddresses::Reply known = co_await cluster.router->call(ShardId{0}, meta::ListAddresses());
  std::set<std::string> here;
  for (const meta::AddressHolder& holder : known.all) {
    Place& place = place_at(holder.address);
    place.floats = true;
    if (holder.host == cluster.host) {
      place.is_here = true;
      here.insert(holder.address);
    } else if (!holder.host.empty() && std::exchange(place.is_here, false)) {
      news.went.insert(holder.address);
      for (const auto& [machine, since] : place.lockers) news.lockers_gone.insert(machine);
      place = {.self = new_name(), .floats = true};  // what the cluster knows is for the next holder
    }
  }
  for (auto& [address, place] : places_) {
    const std::size_t left = std::erase_if(place.lockers, [&](const auto& one) {
      return !lockers.contains(one.first) && env_.now() - one.second >= meta::kLocksLeft;
    });
    place.changes += left;
  }
  if (here.empty()) co_return news;
  for (const std::string& address : here) co_await note(address);
  co_await adopt(std::move(here), &news);
  co_return news;
}

}  // namespace claudefs::access::nfs::detail
