// Three programs create and remove files in one directory in bursts, and pause at random. The promises:
//  - In a directory that they change in turn, an exclusive create or an unlink has one winner, even if that
//    winner's session expires.
// The others hold unless the session that made a change has expired:
//  - The same for any directory, and a completed change is seen by every later lookup and listing.
//  - For each program the directory's mtime never runs backwards, and differs from every estimate before.
//  - Between two bursts all programs see one mtime.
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
  u64 contested_claims() const { return contested_claims_; }

 private:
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
  struct Change {
    Program* program = nullptr;
    runtime::Instant began{}, ended{};
    Term term{};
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
  runtime::Task<Result<void>> turn(Program* self);
  runtime::Task<Result<void>> stat(Program* self);
  runtime::Task<Result<bool>> look_up(Program* self, std::string name);
  runtime::Task<Result<void>> create(Program* self, std::string name);
  runtime::Task<Result<void>> remove(Program* self);
  runtime::Task<Result<void>> claim(Program* self);
  runtime::Task<void> barrier(Program* self, u64* arrivals, u64 burst);
  runtime::Task<Result<void>> compare_times(Program* self, u64 burst);
  void note_change(Program* self, runtime::Instant began);
  Term term();
  bool is_contested();
  runtime::Task<Result<void>> list(Program* self);
  void judge(const std::string& name, bool is_seen, u64 began);
  runtime::Task<Result<void>> confirm_session(Program* self);
  void judge_suspicions();

  Cluster& cluster_;
  std::string name_;
  Complain complain_;
  std::deque<Program> programs_;
  InodeId directory_{};
  std::map<std::string, File> files_;
  std::map<std::string, std::vector<Author>> winners_;  // with the session whose end would excuse another
  std::map<u64, meta::Time> settled_;                   // the mtime after each burst
  std::map<std::string, bool> promised_;  // whether the name exists, after a claim that nothing may undo
  Change last_turn_;
  u64 turns_ = 0;              // changes in quick succession, each by another program than the one before
  bool has_failures_ = false;  // a change may be applied at any time
  std::vector<Suspicion> suspicions_;
  u64 clock_ = 0, serial_ = 0, claims_ = 0, contested_claims_ = 0;
  u64 arrived_ = 0, stopped_ = 0;
  std::size_t finished_ = 0, confirmed_ = 0, ended_ = 0;
};

}  // namespace claudefs::simulator
