#include "manage/core/client_address.h"

#include <netdb.h>
#include <sys/socket.h>
#include <unistd.h>

#include <memory>

#include <fmt/format.h>

#include "access/nfs/networks.h"

namespace claudefs::manage {
namespace {

using access::nfs::HostAndPort;
using access::nfs::split_address;

using Found = std::unique_ptr<addrinfo, decltype(&freeaddrinfo)>;
Result<Found> find_host(const std::string& address) {
  const HostAndPort at = split_address(address);
  addrinfo hints{};
  hints.ai_socktype = SOCK_DGRAM;
  addrinfo* found = nullptr;
  const int error = getaddrinfo(at.host.c_str(), at.port.c_str(), &hints, &found);
  if (error != 0) return fail(Errc::unavailable, fmt::format("{}: {}", address, gai_strerror(error)));
  return Found(found, &freeaddrinfo);
}

Result<std::string> number_of(const sockaddr* at, socklen_t size, const std::string& port) {
  char host[NI_MAXHOST];
  if (getnameinfo(at, size, host, sizeof(host), nullptr, 0, NI_NUMERICHOST) != 0)
    return fail(Errc::unavailable, "an address has no number");
  return at->sa_family == AF_INET6 ? fmt::format("[{}]:{}", host, port) : fmt::format("{}:{}", host, port);
}

// Sends nothing: the kernel only looks for the way.
Result<std::string> address_towards(const std::string& other, const std::string& port) {
  TRY_ASSIGN(const Found found, find_host(other));
  const int socket = ::socket(found->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  sockaddr_storage own{};
  socklen_t size = sizeof(own);
  const bool known = socket >= 0 && ::connect(socket, found->ai_addr, found->ai_addrlen) == 0 &&
                     getsockname(socket, reinterpret_cast<sockaddr*>(&own), &size) == 0;
  if (socket >= 0) ::close(socket);
  if (!known) return fail(Errc::unavailable, fmt::format("there is no way to {}", other));
  return number_of(reinterpret_cast<const sockaddr*>(&own), size, port);
}

}  // namespace

Result<std::string> client_address(const std::string& wanted, const std::string& listening,
                                   const std::vector<std::string>& others) {
  const HostAndPort at = split_address(listening);
  const bool everywhere = at.host.empty() || at.host == "*" || at.host == "0.0.0.0" || at.host == "::";
  if (!wanted.empty() || !everywhere) {
    const std::string& address = wanted.empty() ? listening : wanted;
    TRY_ASSIGN(const Found found, find_host(address));
    return number_of(found->ai_addr, found->ai_addrlen, split_address(address).port);
  }
  Result<std::string> out = fail(Errc::unavailable, "the cluster file names no node");
  for (const std::string& other : others)
    if (out = address_towards(other, at.port); out) break;
  return out;
}

}  // namespace claudefs::manage
