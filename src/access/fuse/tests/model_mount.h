// A real client and FUSE session between a LinuxModel and the cluster in memory. Each of its requests to the
// cluster waits for its turn, and so does each reply.
#pragma once

#include "access/fuse/session.h"
#include "access/fuse/tests/linux_model.h"
#include "client/tests/fake_cluster.h"

namespace claudefs::access::fuse::testing {

class ModelMount {
 public:
  struct Options {
    Linux version = Linux::v7;
    PageCache page_cache = PageCache::readers;
    bool keeps_records = false;  // for crash()
  };
  ModelMount(runtime::Env& env, client::testing::FakeCluster& cluster, Schedule& schedule, std::string name,
             Options options);
  ~ModelMount();

  runtime::Task<Result<void>> start();
  runtime::Task<Result<void>> hand_over();
  runtime::Task<Result<void>> crash();  // and recover
  LinuxModel& kernel() { return kernel_; }
  client::FileSystem& files();
  // A recall is unanswered, although the client waits for nothing from the cluster.
  bool delays_recall() const { return recalls_ != 0 && requests_ == 0; }

 private:
  class Router;
  struct Process;
  std::unique_ptr<Process> make_process();
  void serve();
  runtime::Task<Result<net::Reply>> answer_recall(Process* process, std::weak_ptr<bool> life,
                                                  runtime::Task<Result<net::Reply>> work);

  runtime::Env& env_;
  client::testing::FakeCluster& cluster_;
  Schedule& schedule_;
  const std::string name_;
  const Options options_;
  LinuxModel kernel_;
  u32 recalls_ = 0, requests_ = 0;
  std::shared_ptr<std::byte> memory_;
  runtime::Scope at_server_{env_.executor()};
  std::unique_ptr<Process> process_;
};

}  // namespace claudefs::access::fuse::testing
