// Encryption at rest of a node: unlocks it, answers `claudefs keys`, and rewrites its files after a key
// change.
#pragma once

#include "net/rpc.h"
#include "node/key_messages.h"
#include "node/node_keys.h"

namespace claudefs::node {

class Node;

class KeyService {
 public:
  explicit KeyService(Node& node);

  // Changes no file. If the node needs a passphrase, waits for it at the node's address.
  runtime::Task<Result<void>> unlock(net::Identity identity);
  // Before the stores are opened for writing. An empty node gets its first key, unless its peers have none.
  runtime::Task<Result<void>> prepare(net::Client& client);
  void serve(net::MethodTable& methods);
  runtime::Task<void> run(store::Kv& kv);  // until destroyed

  NodeKeyStatus status() const;
  runtime::Task<Result<void>> change(ChangeNodeKeys request);

 private:
  using Answer = runtime::Task<Result<net::TypedReply<NodeKeyStatus>>>;
  void add_methods(net::MethodTable& methods);
  Answer answer(GetNodeKeys request);
  Answer answer(ChangeNodeKeys request);
  runtime::Task<void> check();
  runtime::Task<Result<void>> rewrite(store::Kv& kv);

  Node& node_;
  NodeKeys keys_;
  runtime::Mutex changing_;
  runtime::Condition changed_;
  bool locked_ = false;
  u64 stale_bytes_ = 0;
  std::string unavailable_;  // why the node could not restart
  std::string stalled_;      // why the rewrite has failed
};

}  // namespace claudefs::node
