// One run of a few threads on two mounts, "a" and "b", which share a file of 20 bytes. It checks that
//   - no write or store is lost or undone, also by a write that fails;
//   - a read or fstat reflects all writes that have returned, and all stores that were synced;
//   - a mapping or asynchronous read reflects those before its thread's last open, lock, fstat or read;
//   - a mapping catches up without a call;
//   - all calls end, and no recall waits for the kernel.
#pragma once

#include "access/fuse/tests/expected_file.h"
#include "access/fuse/tests/model_mount.h"
#include "sim/node.h"

namespace claudefs::access::fuse::testing {

// A script is a thread's name, which begins with its mount's, and its calls: "a1 open-rw map store@3 fsync".
// Race::call lists them.
struct Scenario {
  std::vector<std::string> prologue;  // one after the other
  std::vector<std::string> racing;
  std::vector<std::string> epilogue = {};  // one after the other
};

class Race {
 public:
  Race(Scenario scenario, ModelMount::Options options, Delays delays);
  ~Race();
  Result<void> run();
  const Schedule& schedule() const { return schedule_; }

 private:
  template <class T>
  using Task = runtime::Task<T>;
  struct Thread {
    ModelMount* mount = nullptr;
    u32 id = 0;
    std::optional<LinuxModel::File> file;
    bool is_mapped = false;
    u64 size = 0;  // from its last fstat
    ExpectedFile::View view, stores;
  };

  Task<Result<void>> create_file();
  Task<Result<void>> run_script(std::string script);
  Task<Result<void>> call(Thread* thread, std::string verb, u64 number);
  Task<Result<void>> look(Thread* thread, std::string verb);
  Task<Result<void>> change(Thread* thread, std::string verb, u64 number);
  Task<Result<void>> sync(Thread* thread, bool closes);
  Task<Result<void>> check_end();
  Task<void> keep_failure(Task<Result<void>> work);
  void start(Task<Result<void>> work) { running_.spawn(keep_failure(std::move(work))); }
  Result<void> finish();
  bool has_call(std::string_view verb) const;

  const Scenario scenario_;
  const bool has_crash_ = has_call("crash"), restarts_ = has_crash_ || has_call("hand-over");
  sim::World world_{1};
  sim::Node& node_ = world_.add_node("host");
  Schedule schedule_;
  client::testing::FakeCluster cluster_{node_};
  ModelMount a_, b_;
  InodeId inode_{};
  ExpectedFile expected_;
  char last_value_ = 'A' - 1;
  std::map<std::string, Thread> threads_;
  Result<void> outcome_;
  runtime::Scope running_{node_.executor()};
};

}  // namespace claudefs::access::fuse::testing
