// The programs of a job move the same few directories into each other. These mostly lie in one shard, so
// clients answer some moves, and the servers do the others. No directory may ever be below itself.
#pragma once

#include "simulator/job_files.h"

namespace claudefs::simulator {

class JobTree {
 public:
  explicit JobTree(Complain complain) : complain_(std::move(complain)) {}
  runtime::Task<Result<void>> turn(JobProgram* program);

 private:
  runtime::Task<Result<void>> make(JobProgram* program);
  runtime::Task<Result<void>> move_some(JobProgram* program);
  runtime::Task<Result<void>> walk_up(JobProgram* program, InodeId from);

  Complain complain_;
  std::vector<InodeId> directories_;  // the first is the top; the others have their numbers for names
};

}  // namespace claudefs::simulator
