// A machine comes to a cluster with a token: docs/security.md.
#pragma once

#include <functional>
#include <string>

#include "bootstrap/certificate.h"
#include "bootstrap/host.h"
#include "cluster/enrolment.h"
#include "runtime/reactor.h"

namespace claudefs::manage {

using bootstrap::host_name;
using bootstrap::keep_certificate;

// "host2" gives "host2:7700". An address with a port is returned as it is.
std::string with_default_port(const std::string& address);

struct Arrival {
  std::string at;       // HOST:PORT of any node
  std::string token;    // as it was shown
  std::string address;  // HOST:PORT of the node that joins; empty for a client
  std::string rack;     // of that node
};
struct Arrived {
  cluster::ClusterSpec spec;         // what the machine's cluster file says from now on
  NodeId node{};                     // the number of the node that has joined
  std::vector<std::string> volumes;  // that a client may mount; empty: all
};
// Errors: invalid_argument (the token), access_denied, unavailable.
Result<Arrived> arrive(const Arrival& arrival);
// The same, with the key in `key_file`, which is made if it is missing. A token belongs to the first key that
// uses it, so only this can be repeated after a lost answer.
Result<Arrived> arrive_repeatably(const Arrival& arrival, const std::string& key_file);

// Makes a token and tells the cluster of it. `rights` are those of a client; empty for a node.
Result<std::string> make_token(const std::string& cluster_file, const std::string& rights, u64 minutes);

// Fetches a certificate with the current rights of an enrolled client, and keeps it in the cluster file.
Result<void> renew_certificate(const std::string& cluster_file);

}  // namespace claudefs::manage
