// Files that the programs of one job share. Each program runs on a machine of its own (jobs.h), and takes
// turns with these files. What they see is judged at once.
#pragma once

#include <map>
#include <set>

#include "client/file_system.h"
#include "sim/world.h"
#include "simulator/invariants.h"

namespace claudefs::simulator {

struct JobProgram {
  u64 number = 0;
  runtime::Env& env;
  client::FileSystem& files;
  InodeId directory{};
  sim::RandomStream random;

  bool one_in(u64 count) { return random.between(1, count) == 1; }
  runtime::Task<void> think();
  // A line that begins with the number. Some are too long for the metadata.
  std::string any_line(u64 serial);
  client::NewNode file(std::string name) const;
  runtime::Task<Result<std::string>> read_all(client::HandleId handle);
};

// A log to which all append (O_APPEND). Each line must be there whole, at most once, and behind all lines
// whose writes had returned before. It may be lost only while nobody has synced it and no other has read it.
class JobLog {
 public:
  explicit JobLog(Complain complain) : complain_(std::move(complain)) {}
  runtime::Task<Result<void>> turn(JobProgram* program);

 private:
  static constexpr u64 kNever = ~u64{0};
  struct Line {
    u64 writer = 0;
    std::string text;
    u64 called = 0, returned = kNever, durable = kNever;  // values of `clock_`
    bool missed = false;                                  // by a read that began after its write had returned
  };
  runtime::Task<Result<void>> append(JobProgram* program, client::HandleId handle);
  runtime::Task<Result<void>> read(JobProgram* program, client::HandleId handle);
  void judge(std::string_view content, u64 reader, u64 began);
  void note_durable(u64 serial);

  Complain complain_;
  std::vector<Line> lines_;
  u64 clock_ = 0;
};

// Files without a name: made with O_TMPFILE, or unlinked while open. They must keep their content while they
// are open. Some get a name, and replace their program's result. Who reads a result must find it whole, and
// not older than one that was synced.
class JobResults {
 public:
  explicit JobResults(Complain complain) : complain_(std::move(complain)) {}
  runtime::Task<Result<void>> turn(JobProgram* program);

 private:
  runtime::Task<Result<void>> fill(JobProgram* program, client::HandleId handle, u64 serial);
  runtime::Task<Result<void>> publish(JobProgram* program, client::Opened file, u64 serial);
  runtime::Task<Result<void>> read_result(JobProgram* program);

  Complain complain_;
  std::vector<std::string> contents_;  // by serial
  std::map<u64, u64> synced_;          // the serial of each program's last result that is durable
  std::set<u64> in_doubt_;             // programs whose rename has failed, and may still happen
  u64 last_writer_ = 0;
};

}  // namespace claudefs::simulator
