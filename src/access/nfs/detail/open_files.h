// Files that clients read and write. NFS 3 knows no open and no close, so a file stays open here for a few
// seconds after its last use.
#pragma once

#include <list>
#include <map>
#include <memory>
#include <set>

#include "client/file_system.h"
#include "runtime/scope.h"

namespace claudefs::access::nfs::detail {

class OpenFiles {
 public:
  explicit OpenFiles(runtime::Env& env) : env_(env) {}

  struct Key {
    client::FileSystem* files;
    InodeId inode;
    bool write;
    auto operator<=>(const Key&) const = default;
  };
  struct Entry {
    Key key;
    client::HandleId handle{};
    u64 sessions_lost = 0;  // when all that was written was durable last
    u32 users = 0;
    runtime::Instant last_used{};
    std::list<Entry*>::iterator idle{};  // its place there, while it has no users
    std::set<u32> audited_uids = {};
  };
  class [[nodiscard]] Use {
   public:
    Use(OpenFiles& of, std::shared_ptr<Entry> entry) : of_(&of), entry_(std::move(entry)) {
      if (entry_->users++ == 0) of_->idle_.erase(entry_->idle);
    }
    Use(Use&& other) noexcept = default;
    Use& operator=(Use&& other) noexcept {
      std::swap(of_, other.of_);
      std::swap(entry_, other.entry_);
      return *this;
    }
    ~Use() {
      if (entry_ != nullptr && --entry_->users == 0) of_->rest(*entry_);
    }
    client::HandleId handle() const { return entry_->handle; }

   private:
    friend OpenFiles;
    OpenFiles* of_;
    std::shared_ptr<Entry> entry_;
  };
  // Looks at no rights: the caller has.
  runtime::Task<Result<Use>> get(client::FileSystem& files, InodeId inode, bool write);
  // The same for access to the content. The audit log gets each user once while the file stays open.
  runtime::Task<Result<Use>> get_for(const client::Caller& caller, client::FileSystem& files, InodeId inode,
                                     bool write);
  // Makes durable what was written to the file. What went with a session of the client library counts as a
  // loss, and is no error: who wrote it still has it.
  runtime::Task<Result<void>> sync(client::FileSystem& files, InodeId inode);
  runtime::Task<Result<void>> sync_write(client::FileSystem& files, client::HandleId handle);  // a stable one
  // Closes what nobody has used for a while; all of it, if nobody is to use it again.
  runtime::Task<void> close_idle(bool all = false);
  // How often written content was lost. Clients that have not committed theirs must write it again.
  u64 losses() const { return losses_; }
  std::size_t size() const { return open_.size(); }
  struct Traffic {  // bytes
    u64 read = 0, written = 0;
  };
  Traffic traffic;
  bool has(client::FileSystem& files, InodeId inode) const {
    return open_.contains({&files, inode, false}) || is_written(files, inode);
  }
  bool is_written(client::FileSystem& files, InodeId inode) const {
    return open_.contains({&files, inode, true});
  }

 private:
  runtime::Task<Result<Use>> get_audited(client::Caller caller, Key key);
  void rest(Entry& entry);
  runtime::Task<void> close_some(std::vector<Entry*> some);
  runtime::Task<Result<void>> sync(std::shared_ptr<Entry> entry);
  runtime::Task<void> close(std::shared_ptr<Entry> entry);

  runtime::Env& env_;
  std::map<Key, std::shared_ptr<Entry>> open_;
  std::list<Entry*> idle_;  // the one that was used first comes first
  u64 losses_ = 0;
};

}  // namespace claudefs::access::nfs::detail
