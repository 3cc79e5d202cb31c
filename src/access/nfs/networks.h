// The addresses and networks of NFS clients.
#pragma once

#include "net/ip_network.h"

namespace claudefs::access::nfs {

using Address = net::IpAddress;
using Network = net::IpNetwork;
using net::HostAndPort;
using net::split_address;

}  // namespace claudefs::access::nfs
