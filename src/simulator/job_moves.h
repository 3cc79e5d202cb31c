// The programs of a job move files of their own between directories that they share, many in a row. The
// directories mostly lie in different shards. Everybody must find a file where its owner has put it. And
// whatever fails, no file may be left without a name or with a wrong count of links.
#pragma once

#include "simulator/job_files.h"

namespace claudefs::simulator {

class JobMoves {
 public:
  static constexpr u64 kDirectories = 3, kPrograms = 3, kFilesEach = 6;

  explicit JobMoves(Complain complain) : complain_(std::move(complain)) {}
  runtime::Task<Result<void>> prepare(JobProgram* program);  // makes directories and files
  runtime::Task<Result<void>> turn(JobProgram* program);
  InodeId directory(u64 number) const { return directories_[number]; }

 private:
  struct Owner {
    std::array<u64, kFilesEach> places{};  // numbers of directories
    u64 version = 0;                       // odd while it moves files
    bool in_doubt = false;                 // a call has failed or a session has ended, so `places` is a guess
    bool missed = false;                   // somebody has not found a file at its place
  };
  runtime::Task<Result<void>> move(JobProgram* program, u64 file, u64 to);
  runtime::Task<Result<void>> look(JobProgram* program);
  runtime::Task<Result<void>> count_names(JobProgram* program, u64 file);

  Complain complain_;
  std::array<InodeId, kDirectories> directories_{};
  std::array<Owner, kPrograms> owners_;
};

}  // namespace claudefs::simulator
