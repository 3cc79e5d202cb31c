// Networks of clients: "10.0.0.0/8", "2001:db8::/32", or one address.
#pragma once

#include <array>
#include <optional>
#include <string>

#include "base/ids.h"
#include "base/result.h"

namespace claudefs::net {

// IPv4 addresses are written as IPv6 ones that stand for them, so that there is one form.
struct IpAddress {
  std::array<u8, 16> bytes{};
  bool is_v4 = false;
  static std::optional<IpAddress> parse(const std::string& text);
};

// "10.0.0.7:812" and "[2001:db8::7]:812" in two parts; the port may be missing.
struct HostAndPort {
  std::string host, port;
};
HostAndPort split_address(const std::string& address);

class IpNetwork {
 public:
  static Result<IpNetwork> parse(const std::string& text);
  bool has(const IpAddress& address) const;

 private:
  IpAddress address_;
  unsigned bits_ = 128;  // that count
};

}  // namespace claudefs::net
