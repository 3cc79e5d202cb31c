// Lets the further reactors of a node use the object store, whose connections belong to the main reactor.
#pragma once

#include "data/node_service.h"
#include "runtime/per_reactor.h"

namespace claudefs::node {

class StoreLender {
 public:
  // Both on the main reactor.
  StoreLender(runtime::Env& env, data::ObjectStoreNow current);
  ~StoreLender();
  StoreLender(const StoreLender&) = delete;
  StoreLender& operator=(const StoreLender&) = delete;

  // For the reactor of `env`, which calls this. Requests fail with unavailable once the node has replaced
  // `store`. A request continues if its caller is destroyed.
  std::shared_ptr<objects::ObjectStore> lend(runtime::Env& env, std::weak_ptr<objects::ObjectStore> store);

 private:
  class Borrowed;

  const data::ObjectStoreNow current_;
  const runtime::PerReactor<StoreLender> reactors_;
};

}  // namespace claudefs::node
