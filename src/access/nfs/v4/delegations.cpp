#include "access/nfs/v4/delegations.h"

#include "access/nfs/v4/clients.h"

namespace claudefs::access::nfs::v4 {
namespace {

// Each takes some memory and a lease of the cluster.
constexpr u32 kDelegationsOfOne = 4096;
constexpr std::size_t kDelegationsOfAll = 65'536;

}  // namespace

Delegations::Found Delegations::find(u64 client, const Stateid& id) const {
  const auto at = by_id_.find({client, id.other});
  if (at == by_id_.end()) return {Status::bad_stateid, {}};
  const u32 newest = at->second->id.sequence;
  if (id.sequence != 0 && id.sequence != newest)
    return {id.sequence < newest ? Status::old_stateid : Status::bad_stateid, {}};
  return {at->second->revoked ? Status::delegation_revoked : Status::ok, at->second};
}

DelegationPtr Delegations::find(u64 client, const AllOpens::File& file) const {
  const auto at = by_file_.find({file, client});
  return at == by_file_.end() ? nullptr : at->second;
}

std::vector<DelegationPtr> Delegations::of(const AllOpens::File& file) const {
  std::vector<DelegationPtr> out;
  for (auto at = by_file_.lower_bound({file, 0}); at != by_file_.end() && at->first.first == file; ++at)
    out.push_back(at->second);
  return out;
}

std::vector<DelegationPtr> Delegations::of(u64 client) const {
  std::vector<DelegationPtr> out;
  for (auto at = by_id_.lower_bound({client, {}}); at != by_id_.end() && at->first.first == client; ++at)
    out.push_back(at->second);
  return out;
}

std::vector<DelegationPtr> Delegations::all() const {
  std::vector<DelegationPtr> out;
  for (const auto& [key, given] : by_file_) out.push_back(given);
  return out;
}

bool Delegations::has_room_for(u64 client) const {
  const auto at = of_client_.find(client);
  return by_id_.size() < kDelegationsOfAll && (at == of_client_.end() || at->second.all < kDelegationsOfOne);
}

bool Delegations::has_revoked(u64 client) const {
  const auto at = of_client_.find(client);
  return at != of_client_.end() && at->second.revoked != 0;
}

void Delegations::add(const DelegationPtr& made) {
  by_id_[{made->client->id, made->id.other}] = made;
  by_file_[{made->file(), made->client->id}] = made;
  ++of_client_[made->client->id].all;
  made->client->opens.readable()->add(made->id, made->file());
}

// Whoever waits for it goes on.
void Delegations::leave_file(const DelegationPtr& given) {
  given->client->opens.readable()->remove(given->id);
  if (by_file_.erase({given->file(), given->client->id}) == 0) return;
  if (of(given->file()).empty()) given->share->files->promise_ended(given->inode);
  given->over.set();
}

void Delegations::end(const DelegationPtr& given) {
  if (by_id_.erase({given->client->id, given->id.other}) == 0) return;
  leave_file(given);
  const auto count = of_client_.find(given->client->id);
  if (given->revoked) --count->second.revoked;
  if (--count->second.all == 0) of_client_.erase(count);
}

void Delegations::revoke_all(u64 client) {
  for (const DelegationPtr& given : of(client)) {
    if (std::exchange(given->revoked, true)) continue;
    ++of_client_[client].revoked;
    leave_file(given);
  }
}

void Delegations::end_all(u64 client) {
  for (const DelegationPtr& given : of(client)) end(given);
}

}  // namespace claudefs::access::nfs::v4
