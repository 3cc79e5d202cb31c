// Lets the further reactors of a node use the object store, whose connections belong to the main reactor.
#pragma once

#include "data/node_service.h"
#include "runtime/scope.h"

namespace claudefs::node {

class StoreLender {
 public:
  // On the main reactor. It must outlive all borrowers' requests.
  StoreLender(runtime::Env& env, data::ObjectStoreNow current)
      : current_(std::move(current)), scope_(env.executor()) {}

  // For the reactor of `env`, which calls this. Requests fail with unavailable once the node has replaced
  // `store`.
  std::shared_ptr<objects::ObjectStore> lend(runtime::Env& env, std::weak_ptr<objects::ObjectStore> store);

 private:
  class Borrowed;

  const data::ObjectStoreNow current_;
  runtime::Scope scope_;
};

}  // namespace claudefs::node
