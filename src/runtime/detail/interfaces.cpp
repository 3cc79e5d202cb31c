// Netlink (man 7 rtnetlink) for the addresses themselves, ARP (RFC 826) and neighbour advertisements (RFC
// 4861) to tell others of them.
#include "runtime/interfaces.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <linux/if_packet.h>
#include <linux/inet_diag.h>
#include <linux/rtnetlink.h>
#include <linux/sock_diag.h>
#include <net/ethernet.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <netinet/icmp6.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <cstddef>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <optional>
#include <sstream>

#include <fmt/format.h>

#include "runtime/detail/descriptor.h"

namespace claudefs::runtime {
namespace {

using detail::Descriptor;

struct IpAddress {
  int family = AF_INET;
  std::array<u8, 16> bytes{};
  std::size_t size() const { return family == AF_INET ? 4 : 16; }
  bool operator==(const IpAddress&) const = default;
};

std::optional<IpAddress> parse_ip(const std::string& text) {
  IpAddress out;
  if (::inet_pton(AF_INET, text.c_str(), out.bytes.data()) == 1) return out;
  out.family = AF_INET6;
  if (::inet_pton(AF_INET6, text.c_str(), out.bytes.data()) == 1) return out;
  return std::nullopt;
}

std::optional<IpAddress> ip_of(const sockaddr* from) {
  if (from == nullptr) return std::nullopt;
  IpAddress out;
  out.family = from->sa_family;
  if (out.family == AF_INET)
    std::memcpy(out.bytes.data(), &reinterpret_cast<const sockaddr_in*>(from)->sin_addr, 4);
  else if (out.family == AF_INET6)
    std::memcpy(out.bytes.data(), &reinterpret_cast<const sockaddr_in6*>(from)->sin6_addr, 16);
  else
    return std::nullopt;
  return out;
}

struct SocketName {
  sockaddr_storage storage{};
  socklen_t size = 0;
  const sockaddr* get() const { return reinterpret_cast<const sockaddr*>(&storage); }
};
SocketName name_of_ip(const IpAddress& ip) {  // without a port
  SocketName out;
  out.storage.ss_family = static_cast<sa_family_t>(ip.family);
  out.size = ip.family == AF_INET ? sizeof(sockaddr_in) : sizeof(sockaddr_in6);
  const std::size_t at =
      ip.family == AF_INET ? offsetof(sockaddr_in, sin_addr) : offsetof(sockaddr_in6, sin6_addr);
  std::memcpy(reinterpret_cast<char*>(&out.storage) + at, ip.bytes.data(), ip.size());
  return out;
}

bool same_network(const IpAddress& one, const IpAddress& other, unsigned prefix) {
  if (one.family != other.family) return false;
  for (unsigned bit = 0; bit < prefix; ++bit)
    if (((one.bytes[bit / 8] ^ other.bytes[bit / 8]) >> (7 - bit % 8) & 1) != 0) return false;
  return true;
}

// All addresses of all interfaces, as getifaddrs() lists them.
class AddressList {
 public:
  static Result<AddressList> read() {
    AddressList out;
    ifaddrs* first = nullptr;
    if (::getifaddrs(&first) != 0) return fail_errno(errno, "list the network interfaces");
    out.first_.reset(first);
    return out;
  }
  // Returns the first one for which `holds` is true, or nullptr.
  template <class Holds>
  const ifaddrs* find(Holds holds) const {
    for (const ifaddrs* one = first_.get(); one != nullptr; one = one->ifa_next)
      if (holds(*one)) return one;
    return nullptr;
  }

 private:
  struct Free {
    void operator()(ifaddrs* list) const { ::freeifaddrs(list); }
  };
  std::unique_ptr<ifaddrs, Free> first_;
};

std::unexpected<Error> refused(int error, const std::string& doing) {
  if (error != EPERM && error != EACCES) return fail_errno(error, doing);
  return fail(Errc::not_permitted,
              doing +
                  ": this process may not do that. It needs CAP_NET_ADMIN and CAP_NET_RAW, which the unit "
                  "claudefs-address.service gives it: `systemctl start claudefs-address`; or run it as root");
}

// Sends a request to the kernel and waits for its outcome. Returns the kernel's errno; 0: done.
int ask_kernel(int protocol, const nlmsghdr& request) {
  const Descriptor socket(::socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, protocol));
  if (!socket || ::send(socket.get(), &request, request.nlmsg_len, 0) < 0) return errno;
  struct {
    nlmsghdr head;
    nlmsgerr outcome;
    char more[512];
  } answer{};
  const ssize_t got = ::recv(socket.get(), &answer, sizeof(answer), 0);
  if (got < 0) return errno;
  if (static_cast<std::size_t>(got) < NLMSG_LENGTH(sizeof(nlmsgerr)) || answer.head.nlmsg_type != NLMSG_ERROR)
    return EPROTO;
  return -answer.outcome.error;
}

// A request about one address, with its attributes.
class AddressRequest {
 public:
  AddressRequest(u16 type, u16 flags, const IpAddress& address, unsigned interface) {
    message_.head.nlmsg_type = type;
    message_.head.nlmsg_flags = static_cast<u16>(NLM_F_REQUEST | NLM_F_ACK | flags);
    message_.head.nlmsg_len = NLMSG_LENGTH(sizeof(ifaddrmsg));
    message_.about.ifa_family = static_cast<u8>(address.family);
    // As an address for itself: whoever has one in the same network keeps it when this one goes.
    message_.about.ifa_prefixlen = static_cast<u8>(address.size() * 8);
    message_.about.ifa_index = interface;
    add(IFA_LOCAL, address.bytes.data(), address.size());
    add(IFA_ADDRESS, address.bytes.data(), address.size());
  }
  void add(u16 type, const void* value, std::size_t size) {
    rtattr head{};
    head.rta_type = type;
    head.rta_len = static_cast<u16>(RTA_LENGTH(size));
    char* at = reinterpret_cast<char*>(&message_) + NLMSG_ALIGN(message_.head.nlmsg_len);
    std::memcpy(at, &head, sizeof(head));
    std::memcpy(at + RTA_LENGTH(0), value, size);
    message_.head.nlmsg_len =
        static_cast<u32>(NLMSG_ALIGN(message_.head.nlmsg_len) + RTA_ALIGN(head.rta_len));
  }
  int send() const { return ask_kernel(NETLINK_ROUTE, message_.head); }

 private:
  struct {
    nlmsghdr head;
    ifaddrmsg about;
    char attributes[128];
  } message_{};
};

struct Place {
  IpAddress address;
  unsigned interface = 0;
};
Result<Place> place_of(const std::string& address, const std::string& interface) {
  const std::optional<IpAddress> ip = parse_ip(address);
  const unsigned index = ::if_nametoindex(interface.c_str());
  if (!ip || index == 0) return fail(Errc::not_found, "there is no network interface " + interface);
  return Place{*ip, index};
}

using HardwareAddress = std::array<u8, 6>;
struct ArpForEthernet {
  arphdr head;
  HardwareAddress sender;
  std::array<u8, 4> sender_ip;
  HardwareAddress target;
  std::array<u8, 4> target_ip;
};
static_assert(sizeof(ArpForEthernet) == 28);

// Some machines take a question for news, some an answer.
Result<void> tell_by_arp(const Place& place, const HardwareAddress& own) {
  const Descriptor socket(::socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  if (!socket) return refused(errno, "send ARP");
  sockaddr_ll to{};
  to.sll_family = AF_PACKET;
  to.sll_protocol = htons(ETH_P_ARP);
  to.sll_ifindex = static_cast<int>(place.interface);
  to.sll_halen = ETH_ALEN;
  std::memset(to.sll_addr, 0xff, ETH_ALEN);
  ArpForEthernet packet{};
  packet.head = {htons(ARPHRD_ETHER), htons(ETH_P_IP), ETH_ALEN, 4, 0};
  packet.sender = own;
  std::memcpy(packet.sender_ip.data(), place.address.bytes.data(), 4);
  packet.target_ip = packet.sender_ip;
  for (const u16 kind : {ARPOP_REQUEST, ARPOP_REPLY}) {
    packet.head.ar_op = htons(kind);
    if (kind == ARPOP_REPLY) packet.target = own;
    if (::sendto(socket.get(), &packet, sizeof(packet), 0, reinterpret_cast<sockaddr*>(&to), sizeof(to)) < 0)
      return refused(errno, "send ARP");
  }
  return {};
}

struct Advertisement {
  nd_neighbor_advert head;
  nd_opt_hdr option;
  HardwareAddress own;
};
static_assert(sizeof(Advertisement) == 32);

Result<void> tell_by_advertisement(const Place& place, const HardwareAddress& own) {
  const Descriptor socket(::socket(AF_INET6, SOCK_RAW | SOCK_CLOEXEC, IPPROTO_ICMPV6));
  if (!socket) return refused(errno, "send a neighbour advertisement");
  const int hops = 255;  // others are not believed
  const int interface = static_cast<int>(place.interface);
  sockaddr_in6 from{};
  from.sin6_family = AF_INET6;
  std::memcpy(&from.sin6_addr, place.address.bytes.data(), 16);
  sockaddr_in6 to{};
  to.sin6_family = AF_INET6;
  to.sin6_scope_id = place.interface;
  ::inet_pton(AF_INET6, "ff02::1", &to.sin6_addr);
  Advertisement packet{};
  packet.head.nd_na_type = ND_NEIGHBOR_ADVERT;
  packet.head.nd_na_flags_reserved = ND_NA_FLAG_OVERRIDE;
  packet.head.nd_na_target = from.sin6_addr;
  packet.option = {ND_OPT_TARGET_LINKADDR, 1};
  packet.own = own;
  if (::setsockopt(socket.get(), IPPROTO_IPV6, IPV6_MULTICAST_HOPS, &hops, sizeof(hops)) != 0 ||
      ::setsockopt(socket.get(), IPPROTO_IPV6, IPV6_MULTICAST_IF, &interface, sizeof(interface)) != 0 ||
      ::bind(socket.get(), reinterpret_cast<sockaddr*>(&from), sizeof(from)) != 0 ||
      ::sendto(socket.get(), &packet, sizeof(packet), 0, reinterpret_cast<sockaddr*>(&to), sizeof(to)) < 0)
    return refused(errno, "send a neighbour advertisement");
  return {};
}

// An IPv4 client of a server that listens for both has an IPv6 address in the kernel's tables.
IpAddress unmapped(const IpAddress& ip) {
  constexpr std::array<u8, 12> kMapped = {0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff};
  if (ip.family == AF_INET || std::memcmp(ip.bytes.data(), kMapped.data(), kMapped.size()) != 0) return ip;
  IpAddress v4;
  std::memcpy(v4.bytes.data(), &ip.bytes[12], 4);
  return v4;
}

// Addresses in /proc/net/tcp are 32-bit numbers in the machine's own order, in hexadecimal.
std::optional<IpAddress> ip_in_table(std::string_view hex) {
  IpAddress out;
  if (hex.size() != 8 && hex.size() != 32) return std::nullopt;
  for (std::size_t word = 0; word < hex.size() / 8; ++word) {
    const std::string digits(hex.substr(word * 8, 8));
    const auto value = static_cast<u32>(std::strtoul(digits.c_str(), nullptr, 16));
    std::memcpy(&out.bytes[word * 4], &value, sizeof(value));
  }
  if (hex.size() == 32) out.family = AF_INET6;
  return unmapped(out);
}

std::string text_of(const IpAddress& ip) {
  char out[INET6_ADDRSTRLEN];
  return ::inet_ntop(ip.family, ip.bytes.data(), out, sizeof(out));
}

void add_peers(const char* table, const IpAddress& address, u16 port, std::vector<std::string>& out) {
  constexpr std::string_view kEstablished = "01";
  std::ifstream file(table);
  std::string line;
  std::getline(file, line);  // the heading
  const std::string port_text = fmt::format(":{:04X}", port);
  while (std::getline(file, line)) {
    if (line.find(port_text) == std::string::npos) continue;
    std::istringstream words(line);
    std::string number, local, remote, state;
    words >> number >> local >> remote >> state;
    const std::size_t colon = local.find(':');
    const std::size_t remote_colon = remote.find(':');
    if (state != kEstablished || colon == std::string::npos || remote_colon == std::string::npos ||
        local.substr(colon) != port_text || ip_in_table(local.substr(0, colon)) != address)
      continue;
    if (const std::optional<IpAddress> peer = ip_in_table(remote.substr(0, remote_colon)))
      out.push_back(
          fmt::format("{} {}", text_of(*peer), std::strtoul(remote.c_str() + remote_colon + 1, nullptr, 16)));
  }
}

// A request about TCP sockets (man 7 sock_diag).
struct SocketRequest {
  SocketRequest(u16 type, u16 flags, int family) {
    head.nlmsg_len = sizeof(SocketRequest);
    head.nlmsg_type = type;
    head.nlmsg_flags = static_cast<u16>(NLM_F_REQUEST | flags);
    about.sdiag_family = static_cast<u8>(family);
    about.sdiag_protocol = IPPROTO_TCP;
  }
  nlmsghdr head{};
  inet_diag_req_v2 about{};
};

IpAddress ip_of_socket(int family, const void* bytes) {
  IpAddress out;
  out.family = family;
  std::memcpy(out.bytes.data(), bytes, out.size());
  return unmapped(out);
}

// The connections to a port of this machine. Those that only wait out their time are left out.
Result<std::vector<inet_diag_msg>> connections_at(int family, u16 port) {
  SocketRequest request(SOCK_DIAG_BY_FAMILY, NLM_F_DUMP, family);
  request.about.idiag_states = 1 << TCP_ESTABLISHED | 1 << TCP_FIN_WAIT1 | 1 << TCP_FIN_WAIT2 |
                               1 << TCP_CLOSE_WAIT | 1 << TCP_LAST_ACK | 1 << TCP_CLOSING;
  request.about.id.idiag_sport = htons(port);
  const Descriptor socket(::socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_SOCK_DIAG));
  if (!socket || ::send(socket.get(), &request, sizeof(request), 0) < 0)
    return refused(errno, "list connections");
  std::vector<inet_diag_msg> out;
  std::vector<char> batch(32768);  // the kernel sends no more at once
  for (;;) {
    const ssize_t got = ::recv(socket.get(), batch.data(), batch.size(), 0);
    if (got <= 0) return refused(got < 0 ? errno : EPROTO, "list connections");
    for (std::size_t at = 0; at + NLMSG_HDRLEN <= static_cast<std::size_t>(got);) {
      nlmsghdr head{};
      std::memcpy(&head, &batch[at], sizeof(head));
      if (head.nlmsg_type == NLMSG_DONE) return out;
      if (head.nlmsg_type != SOCK_DIAG_BY_FAMILY || head.nlmsg_len < NLMSG_LENGTH(sizeof(inet_diag_msg)))
        return fail_errno(EOPNOTSUPP, "list connections");
      std::memcpy(&out.emplace_back(), &batch[at + NLMSG_HDRLEN], sizeof(inet_diag_msg));
      at += NLMSG_ALIGN(head.nlmsg_len);
    }
  }
}

// The Internet checksum (RFC 1071).
u16 checksum_of(const std::vector<u8>& bytes) {
  u32 sum = 0;
  for (std::size_t i = 0; i + 1 < bytes.size(); i += 2) sum += static_cast<u32>(bytes[i] << 8 | bytes[i + 1]);
  while (sum >> 16 != 0) sum = (sum & 0xffff) + (sum >> 16);
  return static_cast<u16>(~sum);
}

class SystemInterfaces final : public Interfaces {
 public:
  Result<std::string> find(const NetworkAddress& address, const std::string& only) override {
    const std::optional<IpAddress> wanted = parse_ip(address.address);
    if (!wanted) return fail(Errc::invalid_argument, address.address + " is no address");
    if (!only.empty() && ::if_nametoindex(only.c_str()) == 0)
      return fail(
          Errc::not_found,
          fmt::format("there is no network interface {}: `ip link` shows those that there are", only));
    TRY_ASSIGN(const AddressList list, AddressList::read());
    const ifaddrs* found = list.find([&](const ifaddrs& one) {
      const std::optional<IpAddress> own = ip_of(one.ifa_addr);
      const std::optional<IpAddress> mask = ip_of(one.ifa_netmask);
      // Floating ones have no network of their own.
      return own && mask && (mask->bytes[mask->size() - 1] & 1) == 0 &&
             (only.empty() || only == one.ifa_name) && same_network(*own, *wanted, address.prefix);
    });
    if (found == nullptr)
      return fail(
          Errc::not_found,
          fmt::format("{} an address in the network of {}/{}: give this machine one of its own there, "
                      "or correct the address; `ip address` shows what there is",
                      only.empty() ? "no network interface has" : only + " does not have", address.address,
                      address.prefix));
    if ((found->ifa_flags & IFF_UP) == 0 || (found->ifa_flags & IFF_RUNNING) == 0)
      return fail(Errc::unavailable,
                  fmt::format("the network interface {} is down, or has no link", found->ifa_name));
    return std::string(found->ifa_name);
  }

  Result<std::string> find_holder(const std::string& address) override {
    const std::optional<IpAddress> wanted = parse_ip(address);
    TRY_ASSIGN(const AddressList list, AddressList::read());
    const ifaddrs* found =
        list.find([&](const ifaddrs& one) { return wanted && ip_of(one.ifa_addr) == wanted; });
    return std::string(found == nullptr ? "" : found->ifa_name);
  }

  Result<void> keep(const std::string& address, const std::string& interface, u32 seconds) override {
    TRY_ASSIGN(const Place place, place_of(address, interface));
    AddressRequest request(RTM_NEWADDR, NLM_F_CREATE | NLM_F_REPLACE, place.address, place.interface);
    ifa_cacheinfo time{};
    time.ifa_valid = seconds;
    time.ifa_prefered = 0;  // connections from this machine begin at its own addresses
    request.add(IFA_CACHEINFO, &time, sizeof(time));
    // The cluster knows that nobody else has it, so the kernel need not ask the network for a second.
    const u32 flags = IFA_F_NODAD | IFA_F_NOPREFIXROUTE;
    request.add(IFA_FLAGS, &flags, sizeof(flags));
    if (const int error = request.send(); error != 0)
      return refused(error, fmt::format("put {} on {}", address, interface));
    return {};
  }

  Result<void> remove(const std::string& address, const std::string& interface) override {
    const Result<Place> place = place_of(address, interface);
    if (!place) return {};  // it went with its interface
    const int error = AddressRequest(RTM_DELADDR, 0, place->address, place->interface).send();
    if (error == 0 || error == EADDRNOTAVAIL || error == ENODEV) return {};
    return refused(error, fmt::format("take {} off {}", address, interface));
  }

  Result<void> announce(const std::string& address, const std::string& interface) override {
    TRY_ASSIGN(const Place place, place_of(address, interface));
    TRY_ASSIGN(const AddressList list, AddressList::read());
    const ifaddrs* link = list.find([&](const ifaddrs& one) {
      return one.ifa_addr != nullptr && one.ifa_addr->sa_family == AF_PACKET && interface == one.ifa_name;
    });
    if (link == nullptr) return {};
    const auto* about = reinterpret_cast<const sockaddr_ll*>(link->ifa_addr);
    if (about->sll_hatype != ARPHRD_ETHER) return {};  // such a network asks nobody
    HardwareAddress own{};
    std::memcpy(own.data(), about->sll_addr, own.size());
    return place.address.family == AF_INET ? tell_by_arp(place, own) : tell_by_advertisement(place, own);
  }

  Result<std::vector<std::string>> peers_of(const std::string& address, u16 port) override {
    std::vector<std::string> out;
    const std::optional<IpAddress> ip = parse_ip(address);
    if (!ip) return out;
    if (ip->family == AF_INET) add_peers("/proc/self/net/tcp", *ip, port, out);
    add_peers("/proc/self/net/tcp6", *ip, port, out);
    return out;
  }

  // An acknowledgement with a number that cannot be right: TCP answers it with the right one (RFC
  // 9293, 3.10.7.4), and our kernel answers that with a reset.
  Result<void> wake_peer(const std::string& address, u16 port, const std::string& peer) override {
    const std::size_t space = peer.find(' ');
    const std::optional<IpAddress> from = parse_ip(address);
    const std::optional<IpAddress> to = parse_ip(peer.substr(0, space));
    if (!from || !to || from->family != to->family || space == std::string::npos)
      return fail(Errc::invalid_argument, peer + " is no peer of " + address);
    const auto peer_port = static_cast<u16>(std::strtoul(peer.c_str() + space, nullptr, 10));
    tcphdr segment{};
    segment.source = htons(port);
    segment.dest = htons(peer_port);
    segment.doff = sizeof(segment) / 4;
    segment.ack = 1;
    segment.window = htons(1024);
    // The sum is also over both addresses, the length and the protocol.
    std::vector<u8> summed(from->bytes.begin(),
                           from->bytes.begin() + static_cast<std::ptrdiff_t>(from->size()));
    summed.insert(summed.end(), to->bytes.begin(),
                  to->bytes.begin() + static_cast<std::ptrdiff_t>(to->size()));
    summed.insert(summed.end(), {0, sizeof(segment), 0, IPPROTO_TCP});
    const auto* bytes = reinterpret_cast<const u8*>(&segment);
    summed.insert(summed.end(), bytes, bytes + sizeof(segment));
    segment.check = htons(checksum_of(summed));

    const Descriptor socket(::socket(from->family, SOCK_RAW | SOCK_CLOEXEC, IPPROTO_TCP));
    if (!socket) return refused(errno, "wake clients");
    const SocketName own = name_of_ip(*from);
    const SocketName other = name_of_ip(*to);
    if (::bind(socket.get(), own.get(), own.size) != 0 ||
        ::sendto(socket.get(), &segment, sizeof(segment), MSG_DONTWAIT, other.get(), other.size) < 0)
      return refused(errno, "wake clients");
    return {};
  }

  Result<std::vector<std::string>> end_connections(const std::string& address, u16 port) override {
    std::vector<std::string> peers;
    const std::optional<IpAddress> ip = parse_ip(address);
    for (const int family : {AF_INET, AF_INET6}) {
      TRY_ASSIGN(const std::vector<inet_diag_msg> connections, connections_at(family, port));
      for (const inet_diag_msg& one : connections) {
        if (ip_of_socket(family, one.id.idiag_src) != ip) continue;
        SocketRequest request(SOCK_DESTROY, NLM_F_ACK, family);
        // With its cookie. Without one, the kernel takes the listener for a connection that has just ended.
        request.about.id = one.id;
        const int error = ask_kernel(NETLINK_SOCK_DIAG, request.head);
        if (error != 0 && error != ENOENT && error != ESTALE) return refused(error, "end a connection");
        peers.push_back(
            fmt::format("{} {}", text_of(ip_of_socket(family, one.id.idiag_dst)), ntohs(one.id.idiag_dport)));
      }
    }
    return peers;
  }
};

}  // namespace

Result<NetworkAddress> parse_network_address(const std::string& text) {
  const std::size_t slash = text.find('/');
  const std::optional<IpAddress> ip = parse_ip(text.substr(0, slash));
  const std::string bits = slash == std::string::npos ? "" : text.substr(slash + 1);
  const bool is_number =
      !bits.empty() && bits.size() <= 3 && bits.find_first_not_of("0123456789") == std::string::npos;
  const int prefix = is_number ? std::stoi(bits) : 0;
  // A network of one address has no place for the machine's own.
  if (!ip || prefix == 0 || static_cast<std::size_t>(prefix) >= ip->size() * 8)
    return fail(
        Errc::invalid_argument,
        fmt::format("`{}` is no address with its network, as 10.0.0.100/24 or 2001:db8::100/64 is", text));
  return NetworkAddress{text_of(*ip), static_cast<u8>(prefix)};
}

std::unique_ptr<Interfaces> system_interfaces() { return std::make_unique<SystemInterfaces>(); }

}  // namespace claudefs::runtime
