// Clients on several reactors, and calls to the reactors of a node: docs/formats/rpc.md#reactors.
#pragma once

#include "net/partition.h"
#include "net/rpc.h"

namespace claudefs::net {

// A view of `client` whose calls and messages go to the reactor that runs `partition`, in order for each
// partition. It lives as long as `client`. For a test's own Client it is `client` itself.
Client& to_partition(Client& client, Partition partition);

// How many reactors the node at `address` had at its last hello. 1 before that, and for older releases.
unsigned reactors_at(Client& client, const std::string& address);

// The further reactors of a process, each with a client of one factory.
struct Siblings {
  using Work = std::function<runtime::Task<Result<Reply>>(Client&)>;
  std::vector<unsigned> reactors;
  std::function<runtime::Task<Result<Reply>>(unsigned reactor, Work)> run;  // with that reactor's client
};
// In a large cluster, `client` then leaves its traffic for a node to the few reactors that connect to it.
// Call it for the clients of all reactors, with the same list; an empty one undoes it.
void share_connections(Client& client, Siblings siblings);

// Makes clients for other reactors. They share the first one's certificate and birth, and follow its
// expect(). A renew() of any reaches all. Any reactor may use it, also after the first client is gone.
class ClientFactory {
 public:
  virtual ~ClientFactory() = default;
  // Call it on the reactor of `env`. Without `self`, the functions in the first client's identity must be
  // empty or thread-safe.
  virtual std::unique_ptr<Client> create(runtime::Env& env, const MethodTable* methods = nullptr,
                                         std::optional<Identity> self = {}) = 0;
};
// Null unless Client::create() or a factory made `client`.
std::shared_ptr<ClientFactory> factory_of(Client& client);

}  // namespace claudefs::net
