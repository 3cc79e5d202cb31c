// Addresses of libfabric's endpoints as text: "host:port" for providers that use IP, otherwise hexadecimal.
#pragma once

#include "runtime/detail/ofi_library.h"

namespace claudefs::runtime::detail {

Result<std::string> ofi_address_of(const OfiProvider& provider, fid& endpoint);
// Padded with zeros, because a provider reads an address of its own size.
Result<sockaddr_storage> parse_ofi_address(const OfiProvider& provider, const std::string& text);
// Of "host:port". A mapped IPv4 address loses its prefix.
Result<std::string> ip_host_of(const std::string& address);

}  // namespace claudefs::runtime::detail
