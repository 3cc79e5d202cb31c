// What the cold tier tells backups and `claudefs status`.
#pragma once

#include <memory>

#include "data/detail/tier/blob_checker.h"
#include "data/detail/tier/uploader.h"

namespace claudefs::data {

struct TierTasks {
  std::shared_ptr<void> owner;  // keeps the others alive
  Background& background;
  const ColdStore& store;
  const Uploader& uploader;
  BlobChecker& checker;
};
void serve_backup_requests(meta::ShardService& service, const TierTasks& tasks);

}  // namespace claudefs::data
