// TCP through the event loop.
#pragma once

#include "runtime/detail/address.h"
#include "runtime/detail/reactor_set.h"
#include "runtime/detail/uring_loop.h"
#include "runtime/env.h"
#include "runtime/host_sockets.h"
#include "runtime/reactors.h"
#include "runtime/transport.h"

namespace claudefs::runtime::detail {

class UringNetwork final : public Network, public HostSockets, public Transport, public Reactors {
 public:
  UringNetwork(UringLoop& loop, Offload& offload, ReactorSet& set, IoReactor& own, unsigned index)
      : loop_(loop), offload_(offload), set_(set), own_(own), index_(index) {}
  Task<Result<std::unique_ptr<Stream>>> connect(std::string address) override;
  Result<std::unique_ptr<Listener>> listen(std::string address) override;
  Result<std::unique_ptr<DatagramSocket>> listen_udp(std::string numeric_address) override;
  Task<Result<std::unique_ptr<Stream>>> connect_unix(std::string path) override;
  unsigned io_reactors() const override { return index_ == 0 ? count() - 1 : 0; }
  IoReactor* watchdog_reactor() override { return set_.watchdog(); }
  unsigned count() const override { return set_.count(); }
  unsigned own_index() const override { return index_; }
  IoReactor* at(unsigned index) override { return set_.at(index); }
  IoReactor& own() override { return own_; }
  std::unique_ptr<Fabric> make_fabric(const std::string& provider, FabricMemory* totals = nullptr);

 private:
  Task<Result<std::vector<SocketAddress>>> addresses_of(std::string address);
  Task<Result<std::unique_ptr<Stream>>> connect_one(SocketAddress to, Instant deadline);
  UringLoop& loop_;
  Offload& offload_;
  ReactorSet& set_;
  IoReactor& own_;
  unsigned index_;
};

}  // namespace claudefs::runtime::detail
