// Simulates the page and attribute caches of a client machine's kernel, by the rules of Linux' FUSE with
// FUSE_AUTO_INVAL_DATA. The oracles judge what a program gets through these caches. From three reactors,
// most requests first go to a further one, as in a busy mount. Some kernels cannot map direct descriptors.
#pragma once

#include <map>
#include <set>

#include "access/fuse/kernel/cache.h"
#include "client/file_system.h"
#include "client/loans.h"
#include "runtime/per_reactor.h"
#include "sim/node.h"

namespace claudefs::simulator {

class Kernel final : public access::fuse::Notifier, public client::LoanUser {
 public:
  template <class T>
  using Task = runtime::Task<T>;

  // If not `keeps`, nothing is cached. `machine` and `files` must outlive this object, and this object must
  // outlive the coroutines that use it.
  Kernel(sim::Node& machine, client::FileSystem& files, bool keeps);
  ~Kernel() override;

  Task<Result<client::HandleId>> open(InodeId inode, client::OpenFlags flags);
  Task<Result<Buffer>> read(client::HandleId handle, InodeId inode, u64 offset, u64 length);
  Task<Result<void>> write(client::HandleId handle, InodeId inode, u64 offset, Buffer data);
  Task<Result<void>> release(client::HandleId handle, InodeId inode);
  Task<Result<client::Inode>> get_attributes(InodeId inode);
  Task<Result<client::Inode>> truncate(InodeId inode, u64 size);
  Task<Result<void>> allocate(client::HandleId handle, InodeId inode, client::AllocateRequest request);
  // Also takes the attributes that come with the answer.
  Task<Result<client::Inode>> lookup(InodeId parent, std::string name);

  void invalidate_attributes(InodeId inode) override;
  Task<void> invalidate_pages(InodeId inode, u64 offset, u64 length) override;
  Task<void> raise_size(InodeId inode, u64 size) override;
  Task<void> invalidate_name(InodeId, std::string) override { co_return; }  // names are not cached

  bool allows_loans() const override { return true; }
  bool allows_cold_lookups() const override { return true; }
  bool knows(InodeId inode) const override { return known_.contains(inode); }
  bool may_lend_file(const client::Inode& inode, bool) const override {
    return !cache_ || cache_->may_lend(inode);
  }
  bool may_lend_for_writing(client::HandleId handle, InodeId inode) const override {
    return !cache_ || cache_->may_lend_for_writing(handle, inode);
  }
  bool may_lend_name(InodeId, const std::string&, InodeId) const override { return true; }
  void on_use(const client::LoanUse& use) override;

 private:
  client::FileSystem& files();  // with all uses of loans applied
  // Nothing: no further reactor has answered.
  template <class T>
  Task<std::optional<T>> borrow(std::function<Task<std::optional<T>>(client::Borrower&)> verb);
  Task<std::optional<client::Inode>> borrow_attributes(InodeId inode, std::optional<std::string> name);
  Task<Result<Buffer>> read_file(client::HandleId handle, InodeId inode, u64 offset, u64 length);
  Task<Result<void>> write_file(client::HandleId handle, InodeId inode, u64 offset, Buffer data);
  void lend(InodeId inode);

  struct File {
    std::map<u64, Buffer> pages;  // by page number; each is whole, with zeros behind the end of the file
    client::Inode attributes;
    runtime::Instant valid_until{};
    u64 version = 0;  // by `clock_`: an answer to an older request is not believed
    u64 drops = 0;    // counts dropped pages: data that was being read meanwhile is not cached
  };
  File& known(InodeId inode);
  void distrust(File& file) {
    file.version = ++clock_;
    file.valid_until = {};
  }
  static void drop_pages(File& file) {
    ++file.drops;
    file.pages.clear();
  }
  Task<client::Inode> reply(u64 asked, client::Inode inode, access::fuse::AttributesFor purpose);
  void apply(u64 asked, const client::Inode& inode, runtime::Instant valid_until);
  Task<Result<client::Inode>> revalidate(InodeId inode, access::fuse::AttributesFor purpose);
  static void drop_pages(File& file, u64 offset, u64 end);
  Task<Result<void>> write_direct(client::HandleId handle, InodeId inode, u64 offset, Buffer data);
  static Buffer from_pages(const File& file, u64 offset, u64 end);

  sim::Node& machine_;
  client::FileSystem& files_;
  const bool keeps_;
  sim::RandomStream random_;
  const bool maps_direct_descriptors_;
  std::set<client::HandleId> direct_;
  std::map<InodeId, File> known_;
  u64 clock_ = 0;
  std::optional<access::fuse::KernelCache> cache_;   // if it keeps anything
  runtime::PerReactor<client::Borrower> borrowers_;  // empty with fewer than three reactors
};

}  // namespace claudefs::simulator
