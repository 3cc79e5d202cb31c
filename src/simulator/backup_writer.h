// A client that writes files until its machine ends, and the oracle for a restore: every file that was synced
// before the backup's moment is back, and every file that is back can be read and has what was written.
#pragma once

#include <string>
#include <vector>

#include "simulator/extra_mount.h"
#include "simulator/invariants.h"

namespace claudefs::simulator {

class BackupWriter {
 public:
  // With `replaces` each file takes the name of the one before, as checkpoints do.
  BackupWriter(Cluster& cluster, std::string name, bool replaces);
  void crash() { machine_.crash(); }
  // Reads through a new mount.
  void check(meta::Hlc backup, const Complain& complain);

 private:
  struct File {
    std::string name;
    Buffer content;
    meta::Hlc synced{~u64{0}};
  };
  runtime::Task<void> run();
  runtime::Task<Result<void>> publish(File file);
  runtime::Task<Result<std::string>> read(std::string name);
  runtime::Task<Result<void>> compare(meta::Hlc backup);
  meta::Hlc latest_timestamp() const;

  Cluster& cluster_;
  const std::string name_;
  const bool replaces_;
  std::vector<File> files_;
  ExtraMachine machine_;
};

}  // namespace claudefs::simulator
