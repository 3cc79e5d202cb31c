#include "net/ip_network.h"

#include <arpa/inet.h>

#include <algorithm>
#include <charconv>

#include <fmt/format.h>

namespace claudefs::net {

std::optional<IpAddress> IpAddress::parse(const std::string& text) {
  IpAddress out;
  if (inet_pton(AF_INET, text.c_str(), out.bytes.data() + 12) == 1) {
    out.bytes[10] = out.bytes[11] = 0xff;
    out.is_v4 = true;
    return out;
  }
  if (inet_pton(AF_INET6, text.c_str(), out.bytes.data()) != 1) return std::nullopt;
  return out;
}

HostAndPort split_address(const std::string& address) {
  const std::size_t colon = address.rfind(':');
  std::string host = address.substr(0, colon);
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  return {host, colon == std::string::npos ? std::string() : address.substr(colon + 1)};
}

Result<IpNetwork> IpNetwork::parse(const std::string& text) {
  const auto wrong = [&text] {
    return fail(
        Errc::invalid_argument,
        fmt::format("{} is no network: give one as 10.0.0.0/8 or 2001:db8::/32, or an address", text));
  };
  const std::size_t slash = text.find('/');
  const std::optional<IpAddress> address = IpAddress::parse(text.substr(0, slash));
  if (!address) return wrong();
  IpNetwork out;
  out.address_ = *address;
  if (slash == std::string::npos) return out;
  const unsigned before = address->is_v4 ? 96 : 0;
  unsigned bits = 0;
  const char* end = text.data() + text.size();
  const auto [rest, error] = std::from_chars(text.data() + slash + 1, end, bits);
  if (error != std::errc() || rest != end || bits > 128 - before) return wrong();
  out.bits_ = before + bits;
  return out;
}

bool IpNetwork::has(const IpAddress& address) const {
  const auto whole = static_cast<std::ptrdiff_t>(bits_ / 8);
  if (!std::equal(address.bytes.begin(), address.bytes.begin() + whole, address_.bytes.begin())) return false;
  const unsigned rest = bits_ % 8;
  if (rest == 0) return true;
  const auto at = static_cast<std::size_t>(whole);
  return ((address.bytes[at] ^ address_.bytes[at]) >> (8 - rest)) == 0;
}

}  // namespace claudefs::net
