#include "runtime/detail/ofi_address.h"

#include <fmt/format.h>
#include <rdma/fi_cm.h>

#include <charconv>

namespace claudefs::runtime::detail {

Result<std::string> ofi_address_of(const OfiProvider& provider, fid& endpoint) {
  SocketAddress address;
  std::size_t size = sizeof address.storage;
  TRY(check_ofi(fi_getname(&endpoint, &address.storage, &size), "get an endpoint's address"));
  address.size = static_cast<socklen_t>(size);
  if (provider.uses_ip) return to_text(address);
  std::string text;
  for (const u8 byte : std::span(reinterpret_cast<const u8*>(&address.storage), size))
    text += fmt::format("{:02x}", byte);
  return text;
}

Result<sockaddr_storage> parse_ofi_address(const OfiProvider& provider, const std::string& text) {
  const auto malformed = [] { return fail(Errc::invalid_argument, "the peer's RDMA address is malformed"); };
  if (provider.uses_ip) {
    const Result<HostPort> at = parse_host_port(text);
    if (!at || at->host.empty()) return malformed();
    const std::vector<SocketAddress> known = known_addresses(*at);
    if (known.empty()) return malformed();
    return known.front().storage;
  }
  sockaddr_storage address{};
  if (text.empty() || text.size() % 2 != 0 || text.size() / 2 >= sizeof address) return malformed();
  for (std::size_t i = 0; i < text.size() / 2; ++i) {
    const char* const digits = &text[2 * i];
    if (std::from_chars(digits, digits + 2, reinterpret_cast<u8*>(&address)[i], 16).ptr != digits + 2)
      return malformed();
  }
  return address;
}

Result<std::string> ip_host_of(const std::string& address) {
  Result<HostPort> at = parse_host_port(address);
  if (!at) return fail(Errc::invalid_argument, "the peer's RDMA address is malformed");
  if (constexpr std::string_view kMappedIpv4 = "::ffff:"; at->host.starts_with(kMappedIpv4))
    at->host.erase(0, kMappedIpv4.size());
  return std::move(at->host);
}

}  // namespace claudefs::runtime::detail
