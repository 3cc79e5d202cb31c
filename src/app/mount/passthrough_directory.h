// The directory of a mount's plain copies, and their registration with the kernel.
#pragma once

#include "access/fuse/passthrough.h"
#include "app/manage.h"
#include "manage/local/passthrough_status.h"
#include "runtime/env.h"

namespace claudefs::app {

class PassthroughDirectory final : public access::fuse::BackingFiles {
 public:
  // `fuse` refers to the mount's descriptor of /dev/fuse, which is -1 once that is closed.
  PassthroughDirectory(runtime::Env& env, std::string path, const int& fuse, PassthroughStatus::Mount mount)
      : env_(env), path_(std::move(path)), fuse_(fuse), status_(std::move(mount)) {}
  ~PassthroughDirectory() override;
  // What can be known before the mount exists. It blocks.
  static Result<void> check(const std::string& path);

  runtime::Task<Result<std::string>> acquire_directory() override;
  runtime::Task<Result<Backing>> open(std::string name) override;
  void close(u32 id) override;
  void report(const Result<void>& state) override { status_.publish(state); }

 private:
  // These block.
  Result<void> lock_and_probe(int fuse);
  Result<Backing> register_file(int fuse, const std::string& name, int flags) const;

  runtime::Env& env_;
  const std::string path_;
  const int& fuse_;
  int directory_ = -1;
  PassthroughStatus status_;
};

}  // namespace claudefs::app
