// Three programs create and remove files in one directory in bursts. The last one's mount takes no shared
// lease, like an older release. The promise, unless the session that made the change has expired:
//  - A completed create or unlink is seen by every later lookup and listing, and an exclusive create has one
//  winner.
//  - For each program the directory's mtime never runs backwards, and differs from every estimate before.
#pragma once

#include <deque>

#include "simulator/extra_mount.h"
#include "simulator/invariants.h"

namespace claudefs::simulator {

class SharedDirectoryJob {
 public:
  SharedDirectoryJob(Cluster& cluster, std::string name, sim::RandomStream random, Complain complain);
  ~SharedDirectoryJob();
  SharedDirectoryJob(const SharedDirectoryJob&) = delete;
  SharedDirectoryJob& operator=(const SharedDirectoryJob&) = delete;

  bool has_ended() const { return ended_ == programs_.size(); }
  u64 local_changes() const { return local_changes_; }

 private:
  template <class T>
  using Task = runtime::Task<Result<T>>;
  struct Program {
    explicit Program(sim::RandomStream stream) : random{stream} {}
    sim::RandomStream random;
    ExtraMachine machine;
    std::deque<std::string> own;  // its files
    std::optional<client::Inode> shown;
    u64 shown_in = 0;  // the session
    client::FileSystem& files() { return machine.mount->files(); }
    u64 session() { return files().lease_stats().sessions_lost; }
  };
  struct Author {
    Program* program = nullptr;
    u64 session = 0;
  };
  struct File {
    Author by;
    bool exists = false;
    u64 since = 0;  // on `clock_`; 0: a change is under way, or has failed
  };
  // The servers expire a session before its client knows. So this is a violation only if all have lasted.
  struct Suspicion {
    std::vector<Author> authors;
    std::string text;
  };

  runtime::Task<void> run(Program* self);
  Task<void> turn(Program* self);
  Task<void> stat(Program* self);
  Task<bool> look_up(Program* self, std::string name);
  Task<void> create(Program* self, std::string name);
  Task<void> remove(Program* self);
  Task<void> claim(Program* self);
  Task<void> list(Program* self);
  void judge(const std::string& name, bool is_seen, u64 began);
  Task<void> confirm_session(Program* self);
  void judge_suspicions();

  Cluster& cluster_;
  std::string name_;
  Complain complain_;
  std::deque<Program> programs_;
  InodeId directory_{};
  std::map<std::string, File> files_;
  std::map<std::string, Author> winners_;
  std::vector<Suspicion> suspicions_;
  u64 clock_ = 0, serial_ = 0, local_changes_ = 0;
  std::size_t arrived_ = 0, finished_ = 0, confirmed_ = 0, ended_ = 0;
};

}  // namespace claudefs::simulator
