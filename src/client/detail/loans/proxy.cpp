#include "client/proxy.h"

#include <algorithm>

#include "base/mutant.h"
#include "client/detail/loans/proxy_shared.h"

namespace claudefs::client {

namespace {

std::shared_ptr<const LentAnswer> find_lent_answer(runtime::Env& env, ProxyShared& shared,
                                                   LentAnswer::Kind kind, InodeId inode,
                                                   const std::string& name = {}) {
  std::shared_ptr<const LentAnswer> answer = shared.answers.find(LentAnswer::key_of(kind, inode, name));
  if (answer == nullptr || answer->kind != kind || answer->inode != inode || answer->name != name)
    return nullptr;
  if (CFS_MUTANT(client_proxy_keeps_answers)) return answer;
  const runtime::Instant now = CFS_MUTANT(client_proxy_ignores_expiry) ? runtime::Instant() : env.now();
  const auto is_valid = [now](const auto& loan) { return loan->is_valid(now); };
  const std::lock_guard lock(shared.loans->lock);
  return std::ranges::all_of(answer->basis, is_valid) ? answer : nullptr;
}

runtime::Task<Result<Opened>> audit_and_open(FileSystem* files, InodeId inode, Caller user) {
  co_await files->audit_open(inode, std::move(user), false);
  co_return co_await files->open_unaudited(inode, OpenFlags()).result();
}

}  // namespace

Proxy::Proxy(runtime::Env& env, runtime::PerReactor<ProxySide> all, std::shared_ptr<ProxyShared> shared)
    : env_(env), all_(std::move(all)), shared_(std::move(shared)), borrower_(env, shared_->loans) {}

bool Proxy::is_lending() const { return shared_->is_lending; }
bool ProxySource::is_lending() const { return shared_->is_lending; }

template <class R>
runtime::Task<Result<R>> ProxyHost::serve(std::function<Task<Result<R>>(ProxyHost&)> work) {
  if (stopping_.is_set()) co_return fail(Errc::unavailable, "the client is stopping");
  ++stats_.main_calls;
  ++running_;
  files_.lending().settle();
  Result<R> result = co_await work(*this).result();
  if (--running_ == 0) idle_.notify_all();
  co_return result;
}

template <class R>
runtime::Task<Result<R>> Proxy::on_main(std::function<Task<Result<R>>(ProxyHost&)> work) {
  return all_.call<R>(env_, 0, [work = std::move(work)](ProxySide& host) mutable {
    return static_cast<ProxyHost&>(host).serve<R>(std::move(work));
  });
}

runtime::Task<Result<Inode>> Proxy::lookup(InodeId parent, std::string name, Caller caller) {
  if (auto found = borrower_.lookup({}, parent, name)) co_return std::move(found->inode);
  if (const auto lent = find_lent_answer(env_, *shared_, LentAnswer::Kind::subdirectory, parent, name))
    co_return lent->attributes;
  auto work = [parent, name, caller](ProxyHost& host) { return host.lookup(parent, name, caller); };
  co_return co_await on_main<Inode>(std::move(work)).result();
}

runtime::Task<Result<Inode>> Proxy::get_attributes(InodeId inode) {
  if (auto found = borrower_.get_attributes({}, inode)) co_return std::move(found->inode);
  if (const auto lent = find_lent_answer(env_, *shared_, LentAnswer::Kind::directory, inode))
    co_return lent->attributes;
  const auto work = [inode](ProxyHost& host) { return host.get_attributes(inode); };
  co_return co_await on_main<Inode>(work).result();
}

runtime::Task<Result<Buffer>> Proxy::get_xattr(InodeId inode, std::string name) {
  if (const auto lent = find_lent_answer(env_, *shared_, LentAnswer::Kind::xattr, inode, name)) {
    if (!lent->value) co_return fail(Errc::no_data);
    co_return *lent->value;
  }
  auto work = [inode, name](ProxyHost& host) { return host.get_xattr(inode, name); };
  co_return co_await on_main<Buffer>(std::move(work)).result();
}

// No file is lent while opens are audited.
runtime::Task<Result<Opened>> Proxy::open(InodeId inode, OpenFlags flags, std::optional<Caller> user) {
  if (auto opened = borrower_.open({.operation = ProxyShared::kOpen}, inode, flags))
    co_return std::move(*opened);
  auto work = [inode, flags, user](ProxyHost& host) { return host.open(inode, flags, user); };
  co_return co_await on_main<Opened>(std::move(work)).result();
}

runtime::Task<Result<ReadResult>> Proxy::read(InodeId inode, HandleId handle, u64 offset, u64 length) {
  // The main reactor fetches whole chunks for a long read, and reads ahead.
  const std::shared_ptr<const FileLoan> loan = shared_->loans->files.find(inode.value);
  if (loan != nullptr && std::min(length, loan->attributes.size) <= kWhollyLentBytes) {
    const Borrower::Read wanted{handle, offset, length};
    if (std::optional<ReadResult> got = co_await borrower_.read(Requester(), inode, wanted))
      co_return std::move(*got);
  }
  const auto work = [=](ProxyHost& host) { return host.read(inode, handle, offset, length); };
  co_return co_await on_main<ReadResult>(work).result();
}

runtime::Task<Result<void>> Proxy::release(InodeId inode, HandleId handle) {
  if (borrower_.release({}, inode, handle)) co_return Result<void>();
  const auto work = [handle](ProxyHost& host) { return host.files_.release(handle); };
  co_return co_await on_main<void>(work).result();
}

runtime::Task<Result<ReadResult>> Proxy::read_unopened(InodeId inode, u64 offset, u64 length) {
  const std::optional<Opened> opened = borrower_.open({.operation = ProxyShared::kOpen}, inode, OpenFlags());
  if (!opened) co_return needs_main();
  const Borrower::Read wanted{opened->handle, offset, length};
  std::optional<ReadResult> got = co_await borrower_.read(Requester(), inode, wanted);
  (void)co_await release(inode, opened->handle).result();  // it reports only the writes of others
  if (!got) co_return needs_main();
  co_return std::move(*got);
}

runtime::Task<Result<void>> Proxy::write(InodeId inode, HandleId handle, u64 offset, Buffer data,
                                         bool is_plain, MainWrite by_main) {
  if (is_plain && borrower_.write({}, inode, handle, offset, data)) co_return Result<void>();
  auto work = [handle, is_plain, by_main = std::move(by_main)](ProxyHost& host) mutable {
    return host.write(handle, is_plain, std::move(by_main));
  };
  co_return co_await on_main<void>(std::move(work)).result();
}

Reads::Reads(Proxy& proxy) : files_(proxy.shared_->files), proxy_(&proxy) {}

InodeId Reads::root() const { return proxy_ != nullptr ? proxy_->shared_->root : files_->volume().root; }

bool Reads::squashes_root() const {
  return proxy_ != nullptr ? proxy_->shared_->squashes_root : files_->options().squash_root;
}

std::optional<SnapshotInode> Reads::snapshot_inode(InodeId inode) const {
  return is_in_snapshot(inode) ? files().snapshot_inode(inode) : std::nullopt;
}

runtime::Task<Result<Inode>> Reads::lookup(InodeId parent, std::string name, Caller caller) const {
  if (proxy_ != nullptr) return proxy_->lookup(parent, std::move(name), std::move(caller));
  return files_->lookup(parent, std::move(name), std::move(caller));
}

runtime::Task<Result<Inode>> Reads::get_attributes(InodeId inode) const {
  return proxy_ != nullptr ? proxy_->get_attributes(inode) : files_->get_attributes(inode);
}

runtime::Task<Result<Buffer>> Reads::get_xattr(InodeId inode, std::string name) const {
  if (proxy_ != nullptr) return proxy_->get_xattr(inode, std::move(name));
  return files_->get_xattr(inode, std::move(name));
}

runtime::Task<Result<Opened>> Reads::open(InodeId inode, OpenFlags flags) const {
  if (proxy_ != nullptr) return proxy_->open(inode, std::move(flags), std::nullopt);
  return files_->open(inode, std::move(flags));
}

runtime::Task<Result<Opened>> Reads::open_for(InodeId inode, Caller user) const {
  if (proxy_ != nullptr) return proxy_->open(inode, OpenFlags(), std::move(user));
  return audit_and_open(files_, inode, std::move(user));
}

runtime::Task<Result<ReadResult>> Reads::read(InodeId inode, HandleId handle, u64 offset, u64 length) const {
  if (proxy_ != nullptr) return proxy_->read(inode, handle, offset, length);
  return files_->read(handle, offset, length);
}

runtime::Task<Result<void>> Reads::release(InodeId inode, HandleId handle) const {
  return proxy_ != nullptr ? proxy_->release(inode, handle) : files_->release(handle);
}

}  // namespace claudefs::client
