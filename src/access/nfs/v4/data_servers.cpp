#include "access/nfs/v4/data_servers.h"

#include <arpa/inet.h>

#include <algorithm>
#include <charconv>

#include <fmt/format.h>

#include "base/mutant.h"

namespace claudefs::access::nfs::v4 {
namespace {

// Reads of one file use all gateways, in stretches that are long enough for each one's reading ahead.
constexpr u64 kStretch = 64 << 20;

// Inodes of one shard follow each other.
u64 spread(InodeId inode) {
  u64 x = inode.value * 0x9e3779b97f4a7c15u;
  x ^= x >> 32;
  return x * 0xd6e8feb86659fd93u >> 32;
}

}  // namespace

void DataServers::learn(meta::Gateways now) {
  if (!now.complete)
    for (const meta::Gateway& known : all_)
      if (std::ranges::find(now.all, known.address, &meta::Gateway::address) == now.all.end())
        now.all.push_back(known);
  std::ranges::sort(now.all, {}, &meta::Gateway::address);
  all_ = std::move(now.all);
}

DeviceId DataServers::id_of(const meta::Gateway& server) {
  DeviceId out{};
  std::memcpy(out.data(), &server.id, sizeof(server.id));
  return out;
}

const meta::Gateway* DataServers::find(const DeviceId& id) const {
  const auto at = std::ranges::find(all_, id, id_of);
  return at == all_.end() ? nullptr : &*at;
}

std::optional<DataServers::Part> DataServers::part_of(InodeId inode, u64 offset, bool write,
                                                      const IsUsable& is_usable) const {
  std::vector<const meta::Gateway*> usable;
  for (const meta::Gateway& one : all_)
    if (network_address_of(one.address) && is_usable(id_of(one))) usable.push_back(&one);
  if (all_.size() < 2 || usable.empty()) return std::nullopt;
  // The cluster's lease for writing is on a whole file. If several gateways wrote one file, it would go from
  // hand to hand.
  const bool whole = write && !CFS_MUTANT(pnfs_writers_share_file);
  const u64 stretch = whole ? 0 : offset / kStretch;
  const meta::Gateway& server = *usable[(spread(inode) + stretch) % usable.size()];
  return whole ? Part{0, ~u64{0}, server} : Part{stretch * kStretch, kStretch, server};
}

std::optional<NetworkAddress> network_address_of(const std::string& address) {
  const std::size_t colon = address.rfind(':');
  if (colon == std::string::npos) return std::nullopt;
  u16 port = 0;
  const char* end = address.data() + address.size();
  const auto [rest, error] = std::from_chars(address.data() + colon + 1, end, port);
  if (error != std::errc() || rest != end || port == 0) return std::nullopt;
  std::string host = address.substr(0, colon);
  const bool six = host.starts_with('[') && host.ends_with(']');
  if (six) host = host.substr(1, host.size() - 2);
  std::array<std::byte, 16> number{};
  if (inet_pton(six ? AF_INET6 : AF_INET, host.c_str(), number.data()) != 1) return std::nullopt;
  return NetworkAddress{six ? "tcp6" : "tcp", fmt::format("{}.{}.{}", host, port >> 8, port & 0xff)};
}

}  // namespace claudefs::access::nfs::v4
