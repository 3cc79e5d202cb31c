// Keeps one user's changes that could not be replayed: their content below files/, and a list in changes.txt.
#pragma once

#include "client/detail/replay/replay_paths.h"

namespace claudefs::client {

class RecoveryDirectory {
 public:
  RecoveryDirectory(ClusterSession& session, ReplayPaths& paths, Caller owner)
      : session_(session), paths_(paths), owner_(std::move(owner)) {}
  // Makes the directory at the first call. `line` goes to changes.txt.
  Task<Result<void>> keep(PendingChange change, std::string line);
  const std::string& name() const { return name_; }
  bool is_broken() const { return broken_; }  // somebody has removed or changed it meanwhile

 private:
  Task<Result<void>> make_top();
  Task<Result<void>> run(meta::Step step);
  Task<Result<InodeId>> make_inode(Names::Link link, FileType type, std::string target = {});
  Task<Result<Names::Link>> place_for(InodeId original);  // makes the directories above it
  Task<Result<InodeId>> copy_of(InodeId original, FileType type, std::string target = {});
  Task<Result<void>> keep_content(PendingChange change);
  Task<Result<void>> append_line(std::string line);

  ClusterSession& session_;
  ReplayPaths& paths_;
  Caller owner_;
  std::string name_;
  InodeId top_{}, list_{};
  InodeId next_id_{};
  u32 ids_left_ = 0;
  bool broken_ = false;
  std::map<Names::Link, InodeId> entries_;  // 0: not a directory
  std::map<InodeId, InodeId> copies_;       // by original
};

}  // namespace claudefs::client
