// Puts floating addresses on this machine's network as long as the cluster gives them to it.
// docs/architecture/addresses.md
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "meta/addresses.h"
#include "runtime/env.h"
#include "runtime/interfaces.h"
#include "runtime/scope.h"

namespace claudefs::app {

// How late the kernel may take an address off whose time is over (runtime/interfaces.h).
inline constexpr runtime::Duration kKernelLate{1'000'000'000};

class AddressKeeper {
 public:
  struct Parts {  // all outlive it
    runtime::Env& env;
    runtime::Interfaces& interfaces;
    // Asks the cluster. Each answer belongs to this question, and to no earlier one.
    std::function<runtime::Task<Result<meta::AskForAddresses::Reply>>(meta::AskForAddresses)> ask;
    std::function<bool()> is_served;  // does the service answer that clients use at the addresses?
  };
  struct Options {
    std::vector<runtime::NetworkAddress> addresses;
    std::string interface;  // empty: the one in the address's network
    std::string host;       // this machine, for people
    u16 port = 0;           // at which clients use the service
  };
  AddressKeeper(Parts parts, Options options);

  // Errors that only a person can correct: there is no such interface or network, something else has put an
  // address there, or this process may not change addresses.
  runtime::Task<Result<void>> check();
  // Runs until `stopping` is set. Then it takes all addresses off, and tells the cluster.
  runtime::Task<void> run(runtime::Event* stopping);

 private:
  struct Place {
    runtime::NetworkAddress address;
    std::string interface;
    u64 held_since = 0;                // seconds since 1970; 0: it is certainly not on the interface
    runtime::Instant trusted_until{};  // then somebody else may get it
    runtime::Instant kernel_until{};   // then the kernel takes it off
    runtime::Instant told_at{};        // the network
    u32 times_told = ~u32{0};          // since the kernel got it; at first there is nothing to tell
    std::string trouble;               // why it cannot be here
    std::vector<std::string> clients;  // connected to the node that had it last
    std::vector<std::string> ended;    // connected to this node when it had the address before
  };
  runtime::Task<void> ask_cluster();
  runtime::Task<void> watch_time(runtime::Event* stopping);
  Result<void> look_at(Place& place);
  meta::AddressClients clients_at(const Place& place);
  Result<void> check_free(const Place& place);
  void take(Place& place, u64 since, runtime::Instant trusted_until);
  void prolong(Place& place);
  void end_old_connections(Place& place);
  void tell_network(Place& place);
  void let_go(Place& place, const std::string& why);

  Parts parts_;
  Options options_;
  std::vector<Place> places_;
  u64 process_;
  u64 number_ = 0;
  bool is_cut_off_ = false;
};

// Asks an NFS server again and again whether it answers. One that hangs still accepts connections.
class ServiceWatch {
 public:
  ServiceWatch(runtime::Env& env, std::string address)
      : env_(env), address_(std::move(address)), tried_(env.executor()) {}
  runtime::Task<void> run(runtime::Event* stopping);
  runtime::Task<void> first_attempt() { return tried_.wait(); }
  bool answers() const { return answered_at_ && env_.now() - *answered_at_ < kSilentMost; }

  static constexpr runtime::Duration kSilentMost{3'000'000'000};

 private:
  struct Attempt;
  runtime::Task<void> call(Attempt* attempt);

  runtime::Env& env_;
  std::string address_;
  std::optional<runtime::Instant> answered_at_;
  runtime::Event tried_;
};

}  // namespace claudefs::app
