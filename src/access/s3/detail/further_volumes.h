// The volumes as a further reactor has them: only for reading, through proxies.
#pragma once

#include "access/s3/gateway.h"
#include "client/proxy.h"

namespace claudefs::access::s3 {

class FurtherVolumes final : public Volumes {
 public:
  using AskMain = std::function<Task<Result<client::ProxySource>>(std::string name, VolumeId id)>;
  using Record = std::function<void(const client::FileSystem*, const client::OperationSample&)>;
  FurtherVolumes(runtime::Env& env, AskMain ask_main, Record record)
      : env_(env), ask_main_(std::move(ask_main)), record_(std::move(record)) {}

  Task<Result<client::Reads>> open_for_reading(std::string name, VolumeId id) override {
    if (!proxies_.contains(id)) {
      const client::ProxySource source = co_await ask_main_(std::move(name), id);
      std::shared_ptr<client::Proxy> proxy = source.here(env_);
      if (proxy == nullptr) co_return client::needs_main();
      proxies_.emplace(id, std::move(proxy));
    }
    client::Proxy& proxy = *proxies_.at(id);
    if (!proxy.is_lending()) co_return client::needs_main();
    co_return client::Reads(proxy);
  }
  void record(const client::FileSystem& files, const client::OperationSample& sample) override {
    record_(&files, sample);
  }

  Task<Result<client::FileSystem*>> open(std::string, VolumeId) override { co_return client::needs_main(); }
  Task<Result<bool>> nodes_encrypt() override { co_return client::needs_main(); }
  Task<Result<bool>> is_paired(client::FileSystem&) override { co_return client::needs_main(); }

 private:
  runtime::Env& env_;
  const AskMain ask_main_;
  const Record record_;
  std::map<VolumeId, std::shared_ptr<client::Proxy>> proxies_;
};

}  // namespace claudefs::access::s3
