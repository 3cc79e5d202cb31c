#include "access/nfs/v4/layouts.h"

#include <algorithm>

#include "base/mutant.h"

namespace claudefs::access::nfs::v4 {
namespace {

constexpr std::size_t kLayoutsMost = 16'384;  // of one client
constexpr std::size_t kAvoidedMost = 1024;
constexpr runtime::Duration kAvoidFor = std::chrono::seconds(60);
// A dead gateway has left the list by then, even if the leader of shard 0 died with it.
constexpr runtime::Duration kAliveAfter = std::chrono::seconds(15);
constexpr runtime::Duration kSuspendFor = std::chrono::hours(1);

template <class Key>
void avoid_one(std::map<Key, runtime::Instant>& all, const Key& key, runtime::Instant now) {
  std::erase_if(all, [now](const auto& one) { return one.second <= now; });
  if (all.size() >= kAvoidedMost) all.erase(all.begin());
  all[key] = now + kAvoidFor;
}

template <class Key>
bool is_in(const std::map<Key, runtime::Instant>& all, const Key& key, runtime::Instant now) {
  const auto at = all.find(key);
  return at != all.end() && at->second > now;
}

}  // namespace

Layouts::Held* Layouts::find(const AllOpens::File& file) {
  const auto at = held_.find(file);
  return at == held_.end() ? nullptr : &at->second;
}

Layouts::Held* Layouts::add(const AllOpens::File& file, Held held) {
  return held_.size() >= kLayoutsMost ? nullptr : &(held_[file] = std::move(held));
}

const meta::Gateway* Layouts::suspend_if_unreachable(const DataServers& there, runtime::Instant now) {
  std::erase_if(unreachable_, [&](const auto& one) { return there.find(one.first) == nullptr; });
  const auto alive =
      std::ranges::find_if(unreachable_, [now](const auto& one) { return now - one.second >= kAliveAfter; });
  if (alive == unreachable_.end()) return nullptr;
  const meta::Gateway* server = there.find(alive->first);
  unreachable_.clear();
  suspended_until_ = now + kSuspendFor;
  return server;
}

std::vector<AllOpens::File> Layouts::to_recall(
    const DataServers& there, const std::function<bool(const AllOpens::File&)>& is_forbidden) const {
  std::vector<AllOpens::File> out;
  for (const auto& [file, held] : held_)
    if (std::ranges::any_of(held.servers, [&](const DeviceId& id) { return there.find(id) == nullptr; }) ||
        (!held.servers.empty() && is_forbidden(file)))
      out.push_back(file);
  return out;
}

void Layouts::remove_all(const client::FileSystem* files) {
  std::erase_if(held_, [files](const auto& one) { return files == nullptr || one.first.files == files; });
}

void Layouts::avoid(const AllOpens::File& file, const DeviceId& server, Status why, runtime::Instant now) {
  // That is what clients say when they cannot reach a server. Anything else is about the file.
  if (why != Status::no_such_address) return avoid_one(avoided_files_, file, now);
  avoid_one(avoided_servers_, server, now);
  if (unreachable_.size() < kAvoidedMost) unreachable_.try_emplace(server, now);
}

bool Layouts::is_avoided(const AllOpens::File& file, runtime::Instant now) const {
  return is_in(avoided_files_, file, now);
}

bool Layouts::is_avoided(const DeviceId& server, runtime::Instant now) const {
  if (CFS_MUTANT(pnfs_lost_server_in_layouts)) return false;
  return is_in(avoided_servers_, server, now);
}

}  // namespace claudefs::access::nfs::v4
