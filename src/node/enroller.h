// Lets machines into the cluster that show a token, and renews the certificates of clients:
// cluster/enrolment.h.
#pragma once

#include <functional>

#include "cluster/enrolment.h"
#include "cluster/node_map.h"
#include "meta/shard_service.h"

namespace claudefs::node {

class Enroller {
 public:
  struct Parts {  // all outlive the enroller
    runtime::Env& env;
    meta::ShardService& service;
    const cluster::ClusterSpec& spec;
    std::function<cluster::NodeMap()> nodes;
  };
  explicit Enroller(Parts parts) : parts_(std::move(parts)) {}

  void answer(net::MethodTable& methods);

 private:
  runtime::Task<Result<net::TypedReply<cluster::Enrol::Reply>>> enrol(cluster::Enrol message,
                                                                      std::string address);
  runtime::Task<Result<net::TypedReply<cluster::RenewCertificate::Reply>>> renew(
      cluster::RenewCertificate message, std::shared_ptr<const net::Subject> from);
  Result<net::Credentials> certify(const std::string& public_key, const net::Subject& subject) const;

  const Parts parts_;
};

}  // namespace claudefs::node
