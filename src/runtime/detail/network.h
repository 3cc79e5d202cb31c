// TCP through the event loop.
#pragma once

#include "runtime/detail/address.h"
#include "runtime/detail/io_thread.h"
#include "runtime/detail/uring_loop.h"
#include "runtime/env.h"
#include "runtime/host_sockets.h"
#include "runtime/transport.h"

namespace claudefs::runtime::detail {

class UringNetwork final : public Network, public HostSockets, public Transport {
 public:
  UringNetwork(UringLoop& loop, Offload& offload, unsigned io_reactors)
      : loop_(loop), offload_(offload), io_threads_(io_reactors) {}
  Task<Result<std::unique_ptr<Stream>>> connect(std::string address) override;
  Result<std::unique_ptr<Listener>> listen(std::string address) override;
  Result<std::unique_ptr<DatagramSocket>> listen_udp(std::string numeric_address) override;
  Task<Result<std::unique_ptr<Stream>>> connect_unix(std::string path) override;
  unsigned io_reactors() const override { return static_cast<unsigned>(io_threads_.size()); }
  IoReactor* next_io_reactor() override;
  IoReactor* watchdog_reactor() override;
  IoThread* io_reactor(unsigned index);  // starts it if necessary; null if that fails
  std::unique_ptr<Fabric> make_fabric(const std::string& provider);

 private:
  Task<Result<std::vector<SocketAddress>>> addresses_of(std::string address);
  Task<Result<std::unique_ptr<Stream>>> connect_one(SocketAddress to, Instant deadline);
  UringLoop& loop_;
  Offload& offload_;
  std::vector<std::unique_ptr<IoThread>> io_threads_;  // null: not started
  unsigned next_io_thread_ = 0;
  std::unique_ptr<IoThread> watchdog_;
};

}  // namespace claudefs::runtime::detail
