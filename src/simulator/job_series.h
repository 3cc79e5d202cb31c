// A program of a job writes a series of files, each in another directory than the one before. So its batches
// have steps for several shards. Only the end of a series may be lost, and nothing that was synced.
#pragma once

#include "simulator/job_moves.h"

namespace claudefs::simulator {

class JobSeries {
 public:
  JobSeries(Complain complain, const JobMoves& moves) : complain_(std::move(complain)), moves_(moves) {}
  runtime::Task<Result<void>> turn(JobProgram* program);

 private:
  struct Series {
    u64 first = 0;  // the serial of its first file
    std::vector<std::string> contents;
    bool in_order = false;  // no steps of its writer overtake others
    bool synced = false;
  };
  client::NewNode file_of(const JobProgram& program, u64 serial) const;
  runtime::Task<Result<void>> write(JobProgram* program);
  runtime::Task<Result<void>> read(JobProgram* program, Series series);

  Complain complain_;
  const JobMoves& moves_;        // has the directories
  std::vector<Series> written_;  // without an error, and in one session
  u64 next_ = 0;
};

}  // namespace claudefs::simulator
