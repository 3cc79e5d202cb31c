// What `claudefs keys` and `claudefs unlock` ask of the nodes. It works while they are locked.
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "data/data_keys.h"
#include "manage/core/cluster_access.h"
#include "node/key_messages.h"

namespace claudefs::manage {

class KeyAdmin {
 public:
  struct Reply {
    std::string address;
    Result<node::NodeKeyStatus> status;
  };
  KeyAdmin(runtime::Env& env, const cluster::ClusterSpec& spec);

  // Takes the nodes from the cluster map. Until that succeeds, they are those of the cluster file.
  runtime::Task<Result<void>> find_nodes();
  void use_only(const std::string& address) { addresses_ = {address}; }
  runtime::Task<std::vector<Reply>> status(bool check);
  runtime::Task<std::vector<Reply>> send(node::ChangeNodeKeys request);
  // Changes nothing unless a dry run succeeds on every node.
  runtime::Task<Result<void>> change_all(node::ChangeNodeKeys request);
  runtime::Task<Result<void>> wait_for_rewrite();       // shows progress
  runtime::Task<Result<void>> wait_for_reencryption();  // likewise
  // Fails if a release that does not know key epochs is connected.
  runtime::Task<Result<void>> check_client_releases();
  // These two return while the nodes rewrite in the background.
  runtime::Task<Result<void>> rotate();
  runtime::Task<Result<void>> reencrypt();

  runtime::Env& env;
  const cluster::ClusterSpec spec;
  const ClusterClient cluster;

 private:
  template <class Request>
  runtime::Task<std::vector<Reply>> call_all(Request request);

  std::vector<std::string> addresses_;
};

// Names the first node that has failed, and appends `advice`.
Result<void> check_key_replies(const std::vector<KeyAdmin::Reply>& replies, std::string_view advice);

std::string key_state(const Result<node::NodeKeyStatus>& node);
nlohmann::json node_keys_json(const KeyAdmin::Reply& reply);
nlohmann::json data_keys_json(const data::DataKeyStatus& data);

}  // namespace claudefs::manage
