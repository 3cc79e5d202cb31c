// Judges the replies to keep-alives by the state of all servers. A lease must not be renewed in a term that
// has a successor, nor for a session that the shard has fenced.
#pragma once

#include <string>
#include <vector>

#include "meta/lease_operations.h"
#include "net/rpc.h"

namespace claudefs::simulator {

class Cluster;
struct Server;

class RenewalOracle {
 public:
  explicit RenewalOracle(Cluster& cluster) : cluster_(cluster) {}
  void watch(Server& server, net::MethodTable& methods);  // of its main reactor

  const std::vector<std::string>& violations() const { return violations_; }
  u64 judged() const { return judged_; }  // renewals, each of one shard

 private:
  runtime::Task<Result<net::Reply>> observe(Server* server, const net::MethodTable::Handler* next,
                                            net::Request request);
  void judge(Server& server, SessionId session, const meta::KeepAliveReply::Shard& renewed);

  Cluster& cluster_;
  std::vector<std::string> violations_;
  u64 judged_ = 0;
};

}  // namespace claudefs::simulator
