#include "app/server/copy_server.h"

#include "app/process/process.h"
#include "manage/core/cluster_access.h"
#include "store/kv.h"

namespace claudefs::app {

using namespace std::chrono_literals;
using runtime::Task;

namespace {

constexpr int kFirstCopyPort = 27'700;

class ReadOnlyStore final : public objects::ObjectStore {
 public:
  explicit ReadOnlyStore(objects::ObjectStore& store) : store_(store) {}
  Task<Result<Buffer>> get(std::string name, u64 offset, u64 length) override {
    return store_.get(std::move(name), offset, length);
  }
  Task<Result<void>> put(std::string, std::vector<Buffer>) override { co_return refused(); }
  Task<Result<void>> remove(std::string) override { co_return refused(); }

 private:
  static Result<void> refused() {
    return fail(Errc::read_only, "an earlier copy changes nothing in the store");
  }
  objects::ObjectStore& store_;
};

}  // namespace

CopyServer::CopyServer(Parts parts) : parts_(std::move(parts)) {}

Task<Result<void>> CopyServer::start_node() {
  node::Options options;
  options.spec = parts_.spec;
  options.self = NodeId{1};
  options.directories.data = parts_.directory;
  node::use_encrypted_rocks(options);
  options.listen_for_others = {};  // nobody knows its address
  options.object_store = [store = store_] { return store; };
  options.copies.every = 0s;
  node_ = std::make_unique<node::Node>(parts_.env, std::move(options));
  co_return co_await node_->start().result();
}

Task<Result<node::RestoreReport>> CopyServer::bring_rows() {
  const ClusterClient cluster = connect_cluster(parts_.env, parts_.spec, {}, 30s);
  Result<void> ready = co_await cluster.router->refresh().result();
  Result<node::RestoreReport> report = fail(Errc::unavailable, "the copy's server does not answer");
  if (ready)
    report = co_await node::restore_metadata(
                 {parts_.env, *cluster.router, *store_, parts_.spec, parts_.progress, parts_.until, true})
                 .result();
  co_await cluster.rpc->stop();
  co_return report;
}

Task<Result<node::RestoreReport>> CopyServer::start() {
  const int port = co_await find_free_ports(1, kFirstCopyPort);
  parts_.spec.nodes = {{NodeId{1}, fmt::format("127.0.0.1:{}", port)}};
  parts_.spec.others.clear();
  opened_ = co_await open_store(parts_.env, parts_.access);
  store_ = std::make_shared<ReadOnlyStore>(*opened_.store);
  co_await start_node();
  node::RestoreReport report = co_await bring_rows();
  co_await node_->stop();  // its leaders remember things of before
  co_await start_node();
  co_return report;
}

Task<void> CopyServer::stop() {
  if (node_) co_await node_->stop();
  node_.reset();
}

}  // namespace claudefs::app
