// A program of a RecoveryJob. Only it changes its names and files, so it knows exactly what each call must
// return, on its own mount and on the other.
#pragma once

#include "simulator/recovering_mount.h"

namespace claudefs::simulator {

// One user's calls on one mount. An error names the call.
struct MountUser {
  RecoveringMount& mount;
  u32 uid = 0;
  runtime::Task<Result<CallReply>> call(SystemCall request) const;
  runtime::Task<Result<void>> close(InodeId inode, client::HandleId handle) const;
  runtime::Task<Result<std::string>> read_file(InodeId inode) const;
  runtime::Task<Result<std::set<std::string>>> list(InodeId directory) const;
};

// A wrong result is an error too, with the code `corrupt`.
class RecoveryProgram {
 public:
  // Its names begin with `prefix`.
  RecoveryProgram(MountUser own, MountUser other, std::vector<InodeId> directories, std::string prefix,
                  sim::RandomStream random);
  runtime::Task<Result<void>> turn();
  runtime::Task<Result<void>> compare_all();  // after a sync
  std::size_t open_files_on(const RecoveringMount& mount) const {
    return &mount == &own_.mount ? open_.size() : 0;
  }

 private:
  using Name = std::pair<InodeId, std::string>;
  struct File {
    InodeId id{};
    std::string content = {};
    u16 mode = 0666;
    u32 links = 0;
    std::optional<std::string> xattr = {};
    bool is_linkable = false;  // although it has no name
    client::HandleId locked_through{};
  };
  using FilePtr = std::shared_ptr<File>;
  struct Open {
    FilePtr file;
    client::HandleId handle;
    bool may_write = true;
  };

  runtime::Task<Result<void>> open_file();
  runtime::Task<Result<void>> close_file();
  runtime::Task<Result<void>> write(Open open);
  runtime::Task<Result<void>> use_handle(Open open);
  runtime::Task<Result<void>> change_attributes(FilePtr file);
  runtime::Task<Result<void>> change_name();
  runtime::Task<Result<void>> change_many_names();
  runtime::Task<Result<void>> change_directory();
  runtime::Task<Result<void>> look_from_other_mount();
  runtime::Task<Result<void>> change_on_other_mount(Open open);

  runtime::Task<Result<void>> must_fail(const MountUser* user, SystemCall request, Errc code);
  runtime::Task<Result<void>> compare_name(const MountUser* user, Name name);
  runtime::Task<Result<void>> compare_attributes(const MountUser* user, FilePtr file);
  runtime::Task<Result<void>> compare_content(const MountUser* user, Open open);
  runtime::Task<Result<void>> compare_listing(InodeId directory, std::set<std::string> listed);

  bool one_in(u64 count) { return random_.between(1, count) == 1; }
  Name any_name();
  std::string new_bytes();
  void remove_name(const Name& name);

  const MountUser own_, other_;
  std::vector<InodeId> directories_;
  const std::string prefix_;
  sim::RandomStream random_;
  std::optional<Name> subdirectory_;  // if there is one, it is the last of `directories_`
  client::HandleId listing_{};        // has the first directory open
  std::map<Name, FilePtr> names_;
  std::vector<Open> open_;
  u64 serial_ = 0;
  u64 sessions_lost_ = 0;  // before its last sync
};

}  // namespace claudefs::simulator
