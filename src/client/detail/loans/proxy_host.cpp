// Serves the verbs that proxies cannot answer, and lends what would answer them next time.
#include "client/detail/loans/lender.h"
#include "client/detail/loans/proxy_shared.h"
#include "client/proxy.h"

namespace claudefs::client {

namespace {

constexpr u64 kLentAnswersBytes = 32_MiB;
constexpr std::size_t kMaxFilesOpenedByProxies = 65'536;
constexpr runtime::Duration kProxyHostWatchEvery = std::chrono::seconds(1);

}  // namespace

ProxyHost::ProxyHost(runtime::Env& env, FileSystem& files)
    : env_(env),
      files_(files),
      lender_(static_cast<Lender&>(files.lending())),
      idle_(env.executor()),
      stopping_(env.executor()),
      scope_(env.executor()) {
  const auto shared = std::make_shared<ProxyShared>();
  shared->files = &files;
  shared->root = files.volume().root;
  shared->squashes_root = files.options().squash_root;
  shared->loans = lender_.begin(*this);
  using All = runtime::PerReactor<ProxySide>;
  source_.shared_ = shared;
  source_.all_ = All::create(env, this, [shared](runtime::Env& its, All all) -> std::shared_ptr<ProxySide> {
    return std::make_shared<Proxy>(its, std::move(all), shared);
  });
  scope_.spawn(watch());
}

ProxyHost::~ProxyHost() {
  source_.all_.close();
  if (!has_stopped_) lender_.end();
}

runtime::Task<void> ProxyHost::stop() {
  stopping_.set();
  co_await scope_.join();
  while (running_ != 0) co_await idle_.wait();
  source_.all_.close();
  lender_.end();
  has_stopped_ = true;
}

runtime::Task<void> ProxyHost::watch() {
  do {
    source_.shared_->is_lending = lender_.may_lend();
    for (; opened_order_.size() > kMaxFilesOpenedByProxies; opened_order_.pop_front()) {
      opened_.erase(opened_order_.front());
      files_.forget(opened_order_.front());
    }
  } while (!co_await stopping_.wait_until(env_.now() + kProxyHostWatchEvery));
}

void ProxyHost::on_use(const LoanUse& use) {
  ++stats_.loan_uses;
  if (use.by.operation == ProxyShared::kOpen) note_opened(use.inode);
}

void ProxyHost::note_opened(InodeId inode) {
  if (opened_.insert(inode).second) opened_order_.push_back(inode);
}

void ProxyHost::publish(LentAnswer answer) {
  auto& answers = source_.shared_->answers;
  published_bytes_ += answer.memory();
  published_.push_back(std::make_shared<const LentAnswer>(std::move(answer)));
  answers.set(published_.back()->key(), published_.back());
  for (; published_bytes_ > kLentAnswersBytes; published_.pop_front()) {
    published_bytes_ -= published_.front()->memory();
    answers.erase(published_.front()->key(), published_.front().get());
  }
}

runtime::Task<Result<Inode>> ProxyHost::lookup(InodeId parent, std::string name, Caller caller) {
  Inode found = co_await files_.lookup(parent, name, std::move(caller));
  if (is_in_snapshot(found.id)) co_return needs_main();
  if (found.type == FileType::regular) lender_.lend_names(parent, name);
  LentAnswer answer{LentAnswer::Kind::subdirectory, parent, std::move(name)};
  if (found.type == FileType::directory && lender_.lend_subdirectory(answer)) publish(std::move(answer));
  co_return found;
}

runtime::Task<Result<Inode>> ProxyHost::get_attributes(InodeId inode) {
  if (is_in_snapshot(inode)) co_return needs_main();
  Inode found = co_await files_.get_attributes(inode);
  lender_.lend(inode);
  LentAnswer answer{LentAnswer::Kind::directory, inode};
  if (lender_.lend_directory(inode, answer)) publish(std::move(answer));
  co_return found;
}

// The loan is taken first, so a change during the query ends it.
runtime::Task<Result<Buffer>> ProxyHost::get_xattr(InodeId inode, std::string name) {
  const std::shared_ptr<const Loan> loan = lender_.loan_of(inode);
  Result<Buffer> value = co_await files_.get_xattr(inode, name).result();
  if (loan == nullptr || (!value && value.error().code != Errc::no_data)) co_return value;
  LentAnswer answer{LentAnswer::Kind::xattr, inode, std::move(name), {loan}};
  if (value) answer.value = Buffer::copy_of(value->span());  // not a slice of the whole reply
  publish(std::move(answer));
  co_return value;
}

runtime::Task<Result<Opened>> ProxyHost::open(InodeId inode, OpenFlags flags, std::optional<Caller> user) {
  const Reads reads(files_);
  Task<Result<Opened>> opening = user ? reads.open_for(inode, *user) : reads.open(inode, std::move(flags));
  Opened opened = co_await std::move(opening);
  note_opened(inode);
  lender_.lend(inode);
  co_return opened;
}

runtime::Task<Result<ReadResult>> ProxyHost::read(InodeId inode, HandleId handle, u64 offset, u64 length) {
  ReadResult got = co_await files_.read(handle, offset, length);
  lender_.lend(inode);
  lender_.note_extents(inode);
  co_return got;
}

runtime::Task<Result<void>> ProxyHost::write(HandleId handle, bool is_plain, Proxy::MainWrite work) {
  co_await work();
  if (is_plain) lender_.lend_for_writing(handle);
  co_return Result<void>();
}

ProxySource ProxyHosts::source_of(FileSystem& files) {
  const auto [at, is_new] = index_.try_emplace(&files, hosts_.size());
  if (is_new) hosts_.emplace_back(env_, files);
  return hosts_[at->second].source();
}

ProxyStats ProxyHosts::stats() const {
  ProxyStats sum;
  for (const ProxyHost& host : hosts_) {
    sum.loan_uses += host.stats().loan_uses;
    sum.main_calls += host.stats().main_calls;
  }
  return sum;
}

runtime::Task<void> ProxyHosts::stop() {
  for (std::size_t i = 0; i < hosts_.size(); ++i) co_await hosts_[i].stop();
}

}  // namespace claudefs::client
