// Administration of sessions and enrolled clients, for `claudefs client` and the REST API. docs/security.md
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "cluster/shard_call.h"
#include "meta/clients.h"
#include "meta/lease_operations.h"
#include "meta/rights.h"
#include "net/server_control.h"

namespace claudefs::admin {

struct Cluster {  // a connection with administrative rights; the router must have a recent map
  runtime::Env& env;
  net::Client& rpc;
  cluster::Router& router;
};

using VolumeNames = std::map<VolumeId, std::string>;
runtime::Task<Result<VolumeNames>> read_volume_names(cluster::Router& router);

struct ConnectedSession : meta::AskSessions::Session {
  std::optional<bool> tls{};  // nodes before 0.3.0 do not say
  std::string release{};
};
// Merges what the nodes that answer know.
runtime::Task<std::map<SessionId, ConnectedSession>> list_sessions(Cluster cluster);
// Processes without a session, such as management gateways, that lack TLS or run another release than the
// node that they are connected to. One connection stands for all of a host and release.
runtime::Task<std::vector<net::ConnectionInfo>> list_outdated_connections(
    Cluster cluster, std::map<SessionId, ConnectedSession> sessions);
std::string volume_of_session(SessionId session, const VolumeNames& names);
nlohmann::json session_json(const ConnectedSession& session, const VolumeNames& names);
// `session` is hexadecimal. Errors: not_found.
runtime::Task<Result<void>> evict_session(Cluster cluster, std::string session);

struct RightsRequest {
  std::vector<std::string> volumes;  // names; empty: all
  std::vector<std::string> uids;     // "1000" or "1000-1999"; empty: all
  bool read_only = false;
  bool root = false;
};
runtime::Task<Result<meta::Rights>> resolve_rights(cluster::Router& router, std::string name,
                                                   RightsRequest request);

runtime::Task<Result<std::vector<meta::EnrolledClient>>> list_enrolled(cluster::Router& router);
std::string enrolled_name(const meta::EnrolledClient& client);
std::string describe_rights(const meta::EnrolledClient& client, const VolumeNames& names);
nlohmann::json enrolled_json(const meta::EnrolledClient& client, const VolumeNames& names);
// `client` is a number, or the name of exactly one client that is not revoked. Both return the client.
runtime::Task<Result<meta::EnrolledClient>> revoke_client(Cluster cluster, std::string client);
runtime::Task<Result<meta::EnrolledClient>> set_client_rights(cluster::Router& router, std::string client,
                                                              RightsRequest request);
// Returns the numbers of the clients of this name that were not revoked before.
runtime::Task<Result<std::vector<u64>>> revoke_clients_named(Cluster cluster, std::string name);

}  // namespace claudefs::admin
