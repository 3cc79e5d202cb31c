// Addresses that a process puts on network interfaces of its machine, and takes off again. Calls are short.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/result.h"

namespace claudefs::runtime {

// An address, and the network that it lies in: the first `prefix` bits.
struct NetworkAddress {
  std::string address;  // in its shortest form, so that equal ones are equal texts
  u8 prefix = 0;
  bool operator==(const NetworkAddress&) const = default;
};
// "10.0.0.100/24", "2001:db8::100/64". Errors: invalid_argument.
Result<NetworkAddress> parse_network_address(const std::string& text);

class Interfaces {
 public:
  virtual ~Interfaces() = default;
  // The interface for the address: it is up, and has an address of its own in the same network. `only`: no
  // other one; empty: any. Errors: not_found, unavailable (it is down or has no link).
  virtual Result<std::string> find(const NetworkAddress& address, const std::string& only) = 0;
  // The interface that has the address; empty: none.
  virtual Result<std::string> find_holder(const std::string& address) = 0;
  // Puts the address there, or prolongs its time. Then the kernel removes it by itself, a second late at
  // most. Errors: not_permitted.
  virtual Result<void> keep(const std::string& address, const std::string& interface, u32 seconds) = 0;
  // No error if it is not there. Errors: not_permitted.
  virtual Result<void> remove(const std::string& address, const std::string& interface) = 0;
  // Tells the machines of the network that the address is here now. Errors: not_permitted.
  virtual Result<void> announce(const std::string& address, const std::string& interface) = 0;

  // Who has a TCP connection to this port of the address, as "10.0.0.7 812".
  virtual Result<std::vector<std::string>> peers_of(const std::string& address, u16 port) = 0;
  // For a connection that another machine had at this address: the peer waits for its answer, perhaps for
  // minutes. This makes it ask, and it hears from our kernel that there is no such connection.
  virtual Result<void> wake_peer(const std::string& address, u16 port, const std::string& peer) = 0;
  // Ends the TCP connections that the kernel has to this port of the address. Returns their peers. Errors:
  // not_permitted, and others if the kernel cannot do that.
  virtual Result<std::vector<std::string>> end_connections(const std::string& address, u16 port) = 0;
};
std::unique_ptr<Interfaces> system_interfaces();

}  // namespace claudefs::runtime
