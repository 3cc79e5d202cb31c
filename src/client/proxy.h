// A FileSystem's proxy on each further reactor, for access protocols without a kernel in front of them. It
// answers a verb from a loan, or else calls the main reactor, which then lends what it can. So the protocol
// runs the same code, with all its checks, on every reactor: docs/architecture/mount-reactors.md.
#pragma once

#include <deque>
#include <map>
#include <set>

#include "client/loans.h"
#include "client/reads.h"
#include "runtime/per_reactor.h"

namespace claudefs::client {

class Lender;
class ProxyHost;
struct LentAnswer;
struct ProxyShared;

struct ProxySide {  // the host on the main reactor, a proxy on the others
  virtual ~ProxySide() = default;
};

// The verbs are those of Reads. After the host has stopped, they fail with unavailable.
class Proxy final : public ProxySide {
 public:
  template <class T>
  using Task = runtime::Task<T>;
  using MainWrite = std::function<Task<Result<void>>()>;

  Proxy(runtime::Env& env, runtime::PerReactor<ProxySide> all, std::shared_ptr<ProxyShared> shared);

  bool is_lending() const;  // as in ProxySource
  // Opens, reads and closes, for protocols without handles. Errors: kNeedsMain, if no loan covers that.
  Task<Result<ReadResult>> read_unopened(InodeId inode, u64 offset, u64 length);
  // Runs `by_main` on the main reactor, unless a loan covers the write. `is_plain`: no write through this
  // handle appends or is synchronous.
  Task<Result<void>> write(InodeId inode, HandleId handle, u64 offset, Buffer data, bool is_plain,
                           MainWrite by_main);

 private:
  friend Reads;
  Task<Result<Inode>> lookup(InodeId parent, std::string name, Caller caller);
  Task<Result<Inode>> get_attributes(InodeId inode);
  Task<Result<Buffer>> get_xattr(InodeId inode, std::string name);
  Task<Result<Opened>> open(InodeId inode, OpenFlags flags, std::optional<Caller> user);
  Task<Result<ReadResult>> read(InodeId inode, HandleId handle, u64 offset, u64 length);
  Task<Result<void>> release(InodeId inode, HandleId handle);

  template <class R>
  Task<Result<R>> on_main(std::function<Task<Result<R>>(ProxyHost&)> work);

  runtime::Env& env_;
  const runtime::PerReactor<ProxySide> all_;
  const std::shared_ptr<ProxyShared> shared_;
  Borrower borrower_;
};

// A handle that any reactor may copy and use.
class ProxySource {
 public:
  // On a further reactor, which must also release the result. Null after the host has stopped.
  std::shared_ptr<Proxy> here(runtime::Env& env) const {
    return std::static_pointer_cast<Proxy>(all_.here(env));
  }
  // A hint. If false, each verb would be a call, and the main reactor serves whole requests faster.
  bool is_lending() const;

 private:
  friend ProxyHost;
  runtime::PerReactor<ProxySide> all_;
  std::shared_ptr<ProxyShared> shared_;
};

struct ProxyStats {
  u64 loan_uses = 0;   // verbs on files that loans have answered
  u64 main_calls = 0;  // verbs that the main reactor has served for a proxy
};

// On the main reactor. `files` has started, has no other LoanUser, and outlives this.
class ProxyHost final : public ProxySide, private LoanUser {
 public:
  template <class T>
  using Task = runtime::Task<T>;

  ProxyHost(runtime::Env& env, FileSystem& files);
  ProxyHost(const ProxyHost&) = delete;
  ~ProxyHost() override;

  const ProxySource& source() const { return source_; }
  const ProxyStats& stats() const { return stats_; }
  Task<void> stop();  // waits for the calls under way

 private:
  friend Proxy;
  bool allows_loans() const override { return true; }
  bool may_lend_name(InodeId, const std::string&, InodeId) const override { return true; }
  void on_use(const LoanUse& use) override;

  template <class R>
  Task<Result<R>> serve(std::function<Task<Result<R>>(ProxyHost&)> work);
  Task<Result<Inode>> lookup(InodeId parent, std::string name, Caller caller);
  Task<Result<Inode>> get_attributes(InodeId inode);
  Task<Result<Buffer>> get_xattr(InodeId inode, std::string name);
  Task<Result<Opened>> open(InodeId inode, OpenFlags flags, std::optional<Caller> user);
  Task<Result<ReadResult>> read(InodeId inode, HandleId handle, u64 offset, u64 length);
  Task<Result<void>> write(HandleId handle, bool is_plain, Proxy::MainWrite work);

  void publish(LentAnswer answer);
  void note_opened(InodeId inode);
  Task<void> watch();

  runtime::Env& env_;
  FileSystem& files_;
  Lender& lender_;
  ProxySource source_;
  ProxyStats stats_;
  std::deque<std::shared_ptr<const LentAnswer>> published_;  // oldest first
  u64 published_bytes_ = 0;
  std::deque<InodeId> opened_order_;  // the client keeps a record of each until forget()
  std::set<InodeId> opened_;
  u64 running_ = 0;
  bool has_stopped_ = false;
  runtime::Condition idle_;
  runtime::Event stopping_;
  runtime::Scope scope_;
};

// A host for each volume of a gateway.
class ProxyHosts {
 public:
  explicit ProxyHosts(runtime::Env& env) : env_(env) {}
  ProxySource source_of(FileSystem& files);
  ProxyStats stats() const;
  runtime::Task<void> stop();

 private:
  runtime::Env& env_;
  std::map<const FileSystem*, std::size_t> index_;
  std::deque<ProxyHost> hosts_;
};

}  // namespace claudefs::client
