// A cluster of one node on this machine, which shows an earlier copy of another cluster. It has that one's
// secret, reads its object store, and never writes there. docs/tier.md
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "app/manage.h"
#include "manage/core/object_access.h"
#include "node/metadata_restore.h"
#include "node/node.h"

namespace claudefs::app {

class CopyServer {
 public:
  struct Parts {
    runtime::Env& env;
    cluster::ClusterSpec spec;  // of the other cluster
    std::string directory;      // for the rows of the copy; must be empty
    StoreAccess access;
    std::optional<meta::Hlc> until;  // the newest copy up to then; nothing: the newest
    std::function<void(const char* what, u64 done, u64 total)> progress;
  };
  explicit CopyServer(Parts parts);

  // Serves when this ends. After an error call stop() all the same.
  runtime::Task<Result<node::RestoreReport>> start();
  runtime::Task<void> stop();
  const cluster::ClusterSpec& spec() const { return parts_.spec; }  // of this one, after start()

 private:
  runtime::Task<Result<void>> start_node();
  runtime::Task<Result<node::RestoreReport>> bring_rows();

  Parts parts_;
  OpenedStore opened_;
  std::shared_ptr<objects::ObjectStore> store_;  // refuses changes
  std::unique_ptr<node::Node> node_;
};

}  // namespace claudefs::app
