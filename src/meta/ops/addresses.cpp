#include "meta/addresses.h"

#include <algorithm>

#include "base/mutant.h"
#include "meta/address_users.h"
#include "meta/ops/ops.h"
#include "meta/service/namespace_service.h"

namespace claudefs::meta {

namespace {

constexpr std::size_t kAskersMost = 1024;
constexpr std::size_t kWantedMost = 256;  // by one process
constexpr std::size_t kTextMost = 300;
constexpr runtime::Duration kStillThere{1'200'000'000};     // who asked so lately is expected to ask again
constexpr runtime::Duration kBalanceAfter{60'000'000'000};  // of calm

// The leader's memory is right only for requests that a quorum lets it answer.
runtime::Task<Result<FloatingAddresses::Moment>> sure_moment(NamespaceService& leader, ShardId shard) {
  if (shard != ShardId{0}) co_return fail(Errc::invalid_argument, "shard 0 knows the addresses");
  FloatingAddresses::Moment out;
  out.came = leader.service().env().now();
  co_await leader.service().barrier(shard);
  out.now = leader.service().env().now();
  out.term = leader.service().machine(shard)->applied_term();
  out.wall = leader.service().env().wall_now().ns / 1'000'000'000;
  co_return out;
}

// To who may get an address: what gateways know of its clients. They know of one sooner than the holder says
// it, unless they hang.
void add_clients(const ReadContext& context, const AskForAddresses& op, AskForAddresses::Reply& reply) {
  for (AddressUsers& users : load_address_users(context)) {
    const auto wanted = std::ranges::find(op.wanted, users.address, &WantedAddress::address);
    if (wanted == op.wanted.end() || wanted->held_since != 0 || users.clients.empty()) continue;
    reply.clients.push_back({std::move(users.address), std::move(users.clients)});
  }
}

runtime::Task<Result<Buffer>> ask_for_addresses(NamespaceService& leader, Asked<AskForAddresses> asked) {
  const auto is_too_long = [](const WantedAddress& one) { return one.address.size() > kTextMost; };
  const auto has_too_many = [](const AddressClients& one) {
    return one.clients.size() > kAddressClientsMost;
  };
  if (asked.op.process == 0 || asked.op.wanted.size() > kWantedMost || asked.op.host.size() > kTextMost ||
      std::ranges::any_of(asked.op.wanted, is_too_long) ||
      std::ranges::any_of(asked.op.clients, has_too_many))
    co_return fail(Errc::invalid_argument, fmt::format("one process has {} addresses at most", kWantedMost));
  const FloatingAddresses::Moment moment = co_await sure_moment(leader, asked.shard);
  AskForAddresses::Reply reply = co_await leader.addresses().ask(asked.op, moment);
  add_clients(leader.state(asked.shard), asked.op, reply);
  co_return wire::encode(reply);
}

runtime::Task<Result<Buffer>> list_addresses(NamespaceService& leader, Asked<ListAddresses> asked) {
  const FloatingAddresses::Moment moment = co_await sure_moment(leader, asked.shard);
  co_return wire::encode(leader.addresses().list(moment));
}

}  // namespace

// What was known in an earlier term may have changed under another leader.
void FloatingAddresses::begin(const Moment& moment) {
  if (moment.term != term_) {
    *this = {};
    term_ = moment.term;
    since_ = moved_ = moment.now;
  }
  std::erase_if(processes_, [&](const auto& one) {
    if (moment.came - one.second.heard < kAddressSilent) return false;
    std::erase_if(holders_, [&](const auto& held) { return held.second.process == one.first; });
    return true;
  });
  std::erase_if(connected_, [&](const auto& one) {
    return std::ranges::none_of(
        processes_, [&](const auto& process) { return process.second.able_since.contains(one.first); });
  });
}

std::size_t FloatingAddresses::load_of(u64 process) const {
  return static_cast<std::size_t>(std::ranges::count_if(holders_, [&](const auto& held) {
    return held.second.process == process && !held.second.is_to_leave;
  }));
}

// Has it been able to since then, and does it still ask?
bool FloatingAddresses::may_take(const Process& process, const std::string& address, runtime::Instant since,
                                 runtime::Instant now) const {
  const auto at = process.able_since.find(address);
  return at != process.able_since.end() && at->second && *at->second <= since &&
         now - process.heard < kStillThere;
}

void FloatingAddresses::hear(const AskForAddresses& op, Process& process, const Moment& moment) {
  std::map<std::string, std::optional<runtime::Instant>> able_since;
  std::map<std::string, u64> held;
  for (const WantedAddress& one : op.wanted) {
    std::optional<runtime::Instant>& since = able_since[one.address];
    if (one.able) since = process.able_since[one.address].value_or(moment.now);
    if (one.held_since != 0) held[one.address] = one.held_since;
  }
  process.able_since = std::move(able_since);
  // The leader before us gave it these.
  for (const auto& [address, since] : held) holders_.try_emplace(address, Holder{op.process, since, false});
  for (const AddressClients& one : op.clients)
    if (const auto at = holders_.find(one.address); at != holders_.end() && at->second.process == op.process)
      connected_[one.address] = {op.process, one.clients};
  std::erase_if(holders_, [&](const auto& known) {
    const bool lets_go = known.second.process == op.process && !held.contains(known.first);
    if (lets_go && CFS_MUTANT(meta_address_clients_forgotten)) connected_.erase(known.first);
    return lets_go;
  });
}

// Each free address goes to the process that has the fewest, when that one asks.
void FloatingAddresses::give(const AskForAddresses& op, const Moment& moment) {
  for (const WantedAddress& one : op.wanted) {
    if (!one.able || holders_.contains(one.address)) continue;
    const std::size_t own = load_of(op.process);
    const bool is_for_another = std::ranges::any_of(processes_, [&](const auto& other) {
      return may_take(other.second, one.address, moment.now, moment.now) && load_of(other.first) < own;
    });
    if (!is_for_another) holders_[one.address] = {op.process, moment.wall, false};
  }
}

// If the process has two more than another one that could have had one of them for a minute, it gives one up.
void FloatingAddresses::balance(u64 process, const Moment& moment) {
  if (moment.now - moved_ < kBalanceAfter) return;
  const std::size_t own = load_of(process);
  for (auto& [address, holder] : holders_) {
    if (holder.process != process || holder.is_to_leave) continue;
    const bool is_for_another = std::ranges::any_of(processes_, [&](const auto& other) {
      return may_take(other.second, address, moment.now - kBalanceAfter, moment.now) &&
             load_of(other.first) + 2 <= own;
    });
    if (!is_for_another) continue;
    holder.is_to_leave = true;
    moved_ = moment.now;
    return;
  }
}

Result<AskForAddresses::Reply> FloatingAddresses::ask(const AskForAddresses& op, Moment moment) {
  begin(moment);
  if (processes_.size() >= kAskersMost && !processes_.contains(op.process))
    return fail(Errc::overloaded, "too many processes ask for addresses");
  Process& process = processes_[op.process];
  if (op.number < process.number) return fail(Errc::stale, "the process has asked again since");
  process.heard = moment.now;
  process.host = op.host;
  // A copy of the last question gets what that got, and says nothing new of what is held.
  if (op.number > process.number) {
    process.number = op.number;
    hear(op, process, moment);
    // Those that the leader before us knew may still trust its answers.
    const bool knows_all = moment.came - since_ >= kAddressSilent || CFS_MUTANT(meta_address_given_at_once);
    if (knows_all) {
      give(op, moment);
      balance(op.process, moment);
    }
  }
  AskForAddresses::Reply out;
  for (const auto& [address, holder] : holders_)
    if (holder.process == op.process && !holder.is_to_leave)
      out.given.push_back({address, true, holder.since});
  for (const auto& [address, last] : connected_)
    if (last.process != op.process && process.able_since.contains(address) && !last.clients.empty())
      out.clients.push_back({address, last.clients});
  return out;
}

ListAddresses::Reply FloatingAddresses::list(Moment moment) {
  begin(moment);
  std::map<std::string, AddressHolder> all;
  for (const auto& [id, process] : processes_)
    for (const auto& [address, since] : process.able_since) all[address].address = address;
  for (const auto& [address, holder] : holders_)
    all[address] = {address, processes_[holder.process].host, holder.since};
  ListAddresses::Reply out;
  for (auto& [address, holder] : all) out.all.push_back(std::move(holder));
  out.complete = moment.came - since_ >= kAddressSilent;
  return out;
}

void register_addresses(OperationTable& table) {
  table.procedure<AskForAddresses>(ask_for_addresses, claims_nothing);
  table.procedure<ListAddresses>(list_addresses, claims_nothing);
}

}  // namespace claudefs::meta
