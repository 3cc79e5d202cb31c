// Tells the cluster who uses the floating addresses of this machine, and learns who used one that has come
// here. docs/architecture/addresses.md
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "access/nfs/exports.h"
#include "access/nfs/rpc_server.h"
#include "meta/address_users.h"
#include "runtime/scope.h"
#include "runtime/sync.h"

namespace claudefs::access::nfs::detail {

class AddressUse final : public ConnectionWatch {
 public:
  AddressUse(runtime::Env& env, Volumes& volumes);

  // A client has connected at one of this machine's addresses. Both have their ports. Does not wait for the
  // cluster: a client that has no answer yet would wait for a dead node just as one that has some.
  void connected(const std::string& at, const std::string& client) override;
  void disconnected(const std::string& at, const std::string& client) override;
  // The machine is about to get a lock by NFS 3, and reaches us at that address. Returns when the cluster
  // knows it, so that the next holder of the address does; and after some seconds in any case.
  runtime::Task<void> locks(std::string at, std::string machine);

  static std::string host_of(const std::string& at);  // without the port
  bool is_floating(const std::string& at) const {
    const auto place = places_.find(host_of(at));
    return place != places_.end() && place->second.floats;
  }

  struct News {
    std::map<std::string, std::set<std::string>> came;  // by address: who has locks, and must be told
    std::set<std::string> went;                         // addresses that are at another gateway now
    std::set<std::string> lockers_gone;                 // who has locks by NFS 3 here, and goes with them
  };
  // To be called every second. `lockers` are the machines that have locks here.
  runtime::Task<Result<News>> look(std::set<std::string> lockers);
  runtime::Task<void> stop() { return scope_.join(); }

 private:
  struct Place {
    u64 self = 0;  // as whom we are known there; each time that the address comes, as somebody else
    bool floats = false;
    bool is_here = false;  // as the cluster says
    std::set<std::string> clients;
    std::map<std::string, runtime::Instant> lockers;  // and since when
    u64 changes = 0, noted = 0;                       // how many there were, and how many the cluster knows
  };
  Place& place_at(const std::string& address);
  u64 new_name() const { return env_.random().next() | 1; }
  runtime::Task<void> note_soon(std::string address);
  runtime::Task<void> note(std::string address);
  runtime::Task<Result<void>> adopt(std::set<std::string> here, News* news);

  runtime::Env& env_;
  Volumes& volumes_;
  std::map<std::string, Place> places_;  // by address
  runtime::Mutex noting_;
  runtime::Scope scope_;
};

}  // namespace claudefs::access::nfs::detail
