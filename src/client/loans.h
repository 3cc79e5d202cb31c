// The main reactor lends files and names to the other reactors, which then answer requests about them without
// a message. It ends a loan before anything changes that the loan relies on, and applies the uses afterwards:
// docs/architecture/mount-reactors.md.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "base/id_table.h"
#include "client/types.h"
#include "runtime/owner.h"
#include "runtime/scope.h"

namespace claudefs::client {

class LoanTable;

// What the access protocol wants to know of a request when its use of a loan is applied.
struct Requester {
  u32 operation = 0, thread = 0, uid = 0;
  runtime::Instant began{};
  CallId call = {};
};

// A request that was answered from a loan. Its pointers are valid during LoanUser::on_use().
struct LoanUse {
  Requester by;
  runtime::Instant answered{};
  InodeId inode{};
  const Inode* attributes = nullptr;  // in the loan's first answer with them; they do not change
  runtime::Duration attributes_valid{};
  InodeId parent{}, place{};  // these four: of a lookup
  const std::string* name = nullptr;
  runtime::Duration name_valid{};
  u64 offset = 0, bytes = 0;  // read or written
  bool is_write = false, fills_cache = false, is_short = false, is_cold_lookup = false;
};

// The access protocol, on the main reactor.
class LoanUser {
 public:
  virtual ~LoanUser() = default;
  virtual bool allows_loans() const = 0;  // if it turns false, all loans end within a moment
  virtual bool allows_cold_lookups() const { return false; }  // further reactors call cold_lookup() now
  virtual bool knows(InodeId) const { return false; }
  virtual bool may_lend_file(const Inode&, bool /*is_being_written*/) const { return true; }
  virtual bool may_lend_for_writing(HandleId, InodeId) const { return true; }
  virtual bool may_lend_names(InodeId /*directory*/, InodeId /*place*/) const { return true; }
  virtual bool may_lend_name(InodeId parent, const std::string& name, InodeId inode) const = 0;
  // In the order of the uses. It may be called from within any verb, so it must only update state.
  virtual void on_use(const LoanUse& use) = 0;
};

// FileSystem::lending(). The lend functions do nothing where a loan is not possible.
class Lending {
 public:
  // `user` must stay until end(), or until the file system is destroyed.
  virtual std::shared_ptr<LoanTable> begin(LoanUser& user) = 0;
  virtual void end() = 0;

  virtual void lend(InodeId file) = 0;
  virtual void lend_names(InodeId directory, const std::string& name) = 0;  // this one, and some others
  virtual void lend_for_writing(HandleId handle) = 0;
  virtual void end_loan(InodeId inode) = 0;
  virtual void end_write_loan(InodeId inode) = 0;
  virtual void note_size(InodeId inode, u64 size) = 0;  // that another answer gives to a cache
  // Applies all uses so far. Call it before each verb that a program may have called after one of them.
  virtual void settle() = 0;
  // For the table from which the user decides may_lend_file() and may_lend_name(). May be null.
  virtual RowObserver<InodeId>* row_observer() = 0;

 protected:
  ~Lending() = default;
};

// The verbs of a further reactor, like their namesakes in FileSystem. They check no permissions. If one
// returns nothing or false, it has had no effect, and the main reactor must serve the request.
class Borrower {
 public:
  Borrower(runtime::Env& env, std::shared_ptr<LoanTable> table);
  ~Borrower();

  struct Found {
    Inode inode;
    runtime::Duration attributes_valid{}, name_valid{};  // the remaining time of their leases
  };
  std::optional<Found> lookup(const Requester& by, InodeId parent, const std::string& name);
  // For a name that lookup() has not found: asks its shard as the user `uid`, and waits at most a second.
  runtime::Task<std::optional<Found>> cold_lookup(Requester by, u32 uid, InodeId parent, std::string name);
  std::optional<Found> get_attributes(const Requester& by, InodeId inode);
  bool lacks_flag(const Requester& by, InodeId inode, u32 flag);  // a meta::InodeFlag
  std::optional<Opened> open(const Requester& by, InodeId inode, const OpenFlags& flags);
  struct Read {
    HandleId handle;
    u64 offset = 0, length = 0;
    bool fills_cache = true;
  };
  // Waits for the cluster at most a second.
  runtime::Task<std::optional<ReadResult>> read(Requester by, InodeId inode, Read read);
  bool write(const Requester& by, InodeId inode, HandleId handle, u64 offset, const Buffer& data);
  bool flush(const Requester& by, InodeId inode);  // and unlock_all()
  bool release(const Requester& by, InodeId inode, HandleId handle);

 private:
  runtime::Env& env_;
  runtime::Owner owner_;
  std::shared_ptr<LoanTable> table_;
  runtime::Scope scope_;
};

}  // namespace claudefs::client
