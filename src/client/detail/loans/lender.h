// The main reactor's side of loans: grants them, ends them, and applies their uses to the client's state.
#pragma once

#include <list>
#include <map>
#include <set>

#include "base/id_table.h"
#include "base/lru.h"
#include "client/detail/files/open_file.h"
#include "client/loans.h"
#include "runtime/sync.h"

namespace claudefs::cluster {
class Links;
}

namespace claudefs::client {

class KnownInodes;
class State;
class WriteSpace;
struct FileLoan;
struct LentAnswer;
struct LentContent;
struct Loan;
struct LoanTerms;
struct LoggedUse;
struct LookupLoan;
struct NameLoan;

class Lender final : public Lending {
 public:
  Lender(runtime::Env& env, State& state, std::shared_ptr<cluster::Links> links);
  ~Lender();

  std::shared_ptr<LoanTable> begin(LoanUser& user) override;
  void end() override;
  void lend(InodeId file) override { (void)lend_file(file); }
  void lend_names(InodeId directory, const std::string& name) override;
  void lend_for_writing(HandleId handle) override;
  void settle() override;
  RowObserver<InodeId>* row_observer() override;

  // The parts of the client call these before they change what a loan relies on. Applying the uses may open
  // and close files, and adds the writes of that inode to its buffer. It starts no other work.
  void end_loan(InodeId inode) override;
  void end_write_loan(InodeId inode) override;
  void end_write_loans();
  void end_all_loans();
  void abandon();  // the client is being destroyed

  void note_size(InodeId inode, u64 size) override;
  void note_access_time(InodeId inode);  // it has changed
  void note_extents(InodeId inode);      // more are known

  // For cold lookups: lend_lookups.cpp. The first is told what a shard has answered to the main reactor.
  void note_lookup_miss(InodeId directory, InodeId place, const Inode* found, const Caller& caller);
  void end_lookup_loan(InodeId place);
  void end_lookup_loans(std::optional<ShardId> shard = std::nullopt);
  // Afterwards the lease cache has any lease on the inode that a cold lookup has used. Those under way fail.
  void revoke_claim(InodeId inode);

  // For proxies. The last two fill in the answer's attributes and basis.
  bool may_lend() const;
  std::shared_ptr<const Loan> loan_of(InodeId inode);  // of a file or directory; may be null
  bool lend_directory(InodeId directory, LentAnswer& answer);
  bool lend_subdirectory(LentAnswer& answer);

 private:
  struct Lent {
    Lent();
    ~Lent();
    std::shared_ptr<Loan> place;  // either this
    std::string cursor;           // the last name that was considered
    std::size_t batch = 0;
    std::shared_ptr<FileLoan> file;  // or this
    std::shared_ptr<const NameLoan> name;
    Record known;  // from the first loan of a name, the kernel may have the inode
    FilePtr written;
    std::list<WriteSpace> space;
    u64 credit = 0;  // that has not become dirty bytes yet
  };

  bool is_lending() const;
  bool may_lend_writes() const;
  std::shared_ptr<const LoanTerms> terms_of(InodeId inode);
  Lent* find_current(InodeId inode, const std::shared_ptr<const LoanTerms>& terms);
  bool is_plain(const Inode& inode) const;
  Lent* lend_file(InodeId inode);
  std::shared_ptr<const Loan> lend_place(InodeId place);
  bool lend_name(InodeId directory, const std::string& name, InodeId inode, const Lent& place, bool replaces);
  bool may_lend_for_writing(HandleId id, const Handle& handle) const;
  void keep_content(FileLoan& loan, std::shared_ptr<LentContent> content);
  void publish_access_time(FileLoan& loan);

  bool has_lookup_loan(InodeId place, u32 uid) const;
  i64 settled_before(const Inode& like) const;
  void adopt(const LoggedUse& use);
  void settle_cold_lookups();

  bool apply_log();  // false: it was empty
  void apply(const LoggedUse& use);
  void apply_open(const LoggedUse& use);
  void apply_read(const LoggedUse& use);
  void apply_writes(Lent& lent);
  void extend_trust();
  runtime::Task<void> watch();

  runtime::Env& env_;
  runtime::Owner owner_;
  State& state_;
  std::shared_ptr<cluster::Links> links_;
  std::shared_ptr<KnownInodes> known_;  // null without links
  LoanUser* user_ = nullptr;
  std::shared_ptr<LoanTable> table_;
  std::shared_ptr<runtime::Condition> woken_;
  IdTable<InodeId, Lent> lent_{Lender::row_observer()};
  std::map<InodeId, std::shared_ptr<LookupLoan>> lookup_loans_;  // by place
  IdTable<InodeId, u32> lookup_places_;                          // how many of those each directory has
  u32 cold_files_in_a_row_ = 0;
  std::set<InodeId> lent_for_writing_;
  std::map<ShardId, std::shared_ptr<LoanTerms>> terms_;
  std::optional<Lru<InodeId, std::shared_ptr<LentContent>>> contents_;
  u64 credit_ = 0;  // of all loans
  bool is_applying_ = false;
  bool must_apply_again_ = false;
  bool was_used_ = false;  // since extend_trust()
  // Left by uses for the next settle().
  std::vector<InodeId> with_writes_;
  std::vector<FilePtr> first_reads_, buffered_;
  std::vector<std::pair<std::shared_ptr<const LookupLoan>, std::shared_ptr<const FileLoan>>> cold_lookups_;
};

}  // namespace claudefs::client
