#include "simulator/kernel.h"

#include <algorithm>

namespace claudefs::simulator {

using namespace std::chrono_literals;
using access::fuse::AttributesFor;
using access::fuse::SizeReply;

namespace {

constexpr u64 kPage = 4096;

template <class T>
runtime::Task<std::optional<T>> at_once(std::optional<T> value) {
  co_return value;
}

runtime::Task<std::optional<bool>> at_once(bool is_done) {
  return at_once(is_done ? std::optional(true) : std::nullopt);
}

template <class T>
runtime::Task<Result<T>> borrowed(runtime::Task<std::optional<T>> verb) {
  std::optional<T> value = co_await std::move(verb);
  if (!value) co_return fail(Errc::not_found);
  co_return std::move(*value);
}

}  // namespace

Kernel::Kernel(sim::Node& machine, client::FileSystem& files, bool keeps)
    : machine_(machine),
      files_(files),
      keeps_(keeps),
      random_(machine.world().seed(), "kernel", machine.index()),
      maps_direct_descriptors_(random_.chance(600'000)) {
  if (keeps_) cache_.emplace(machine, files, *this, access::fuse::KernelCache::Options{});
  if (keeps_) cache_->set_orders_writes(maps_direct_descriptors_);
  if (keeps_) files_.allow_estimates();
  if (runtime::reactors_of(machine).count() < 3) return;
  borrowers_ = runtime::PerReactor<client::Borrower>::create(
      machine, nullptr, [table = files_.lending().begin(*this)](runtime::Env& env, const auto&) {
        return std::make_shared<client::Borrower>(env, table);
      });
}

Kernel::~Kernel() {
  if (borrowers_) borrowers_.close();
}

client::FileSystem& Kernel::files() {
  files_.lending().settle();
  return files_;
}

Kernel::File& Kernel::known(InodeId inode) {
  const auto [at, is_new] = known_.try_emplace(inode);
  if (is_new && cache_) cache_->add_lookups(inode);
  return at->second;
}

void Kernel::drop_pages(File& file, u64 offset, u64 end) {
  ++file.drops;
  file.pages.erase(file.pages.lower_bound(offset / kPage), file.pages.upper_bound((end - 1) / kPage));
}

void Kernel::lend(InodeId inode) {
  if (borrowers_) files_.lending().lend(inode);
}

void Kernel::on_use(const client::LoanUse& use) {
  if (!cache_) return;
  cache_->on_use(use);
  if (use.attributes != nullptr) cache_->give_size(use.inode, use.attributes->size, SizeReply::if_newest);
}

template <class T>
runtime::Task<std::optional<T>> Kernel::borrow(
    std::function<Task<std::optional<T>>(client::Borrower&)> verb) {
  if (!borrowers_ || random_.chance(200'000)) co_return std::nullopt;
  const std::vector<unsigned>& further = borrowers_.further();
  const unsigned reactor = further[random_.between(0, further.size() - 1)];
  std::function<Task<Result<T>>(client::Borrower&)> call = [verb](client::Borrower& borrower) {
    return borrowed(verb(borrower));
  };
  Result<T> got = co_await borrowers_.call<T>(machine_, reactor, std::move(call));
  co_return got ? std::optional<T>(std::move(*got)) : std::nullopt;
}

// Of the inode, or of the name in it.
runtime::Task<std::optional<client::Inode>> Kernel::borrow_attributes(InodeId inode,
                                                                      std::optional<std::string> name) {
  const u64 asked = clock_;
  const runtime::Instant began = machine_.executor().now();
  auto ask = borrow<client::Borrower::Found>([inode, name](client::Borrower& borrower) {
    auto found = name ? borrower.lookup({}, inode, *name) : borrower.get_attributes({}, inode);
    return found || !name ? at_once(std::move(found)) : borrower.cold_lookup({}, 0, inode, *name);
  });
  const std::optional<client::Borrower::Found> found = co_await std::move(ask);
  if (!found) co_return std::nullopt;
  if (keeps_) apply(asked, found->inode, began + found->attributes_valid);
  co_return found->inode;
}

runtime::Task<Result<Buffer>> Kernel::read_file(client::HandleId handle, InodeId inode, u64 offset,
                                                u64 length) {
  const bool fills_cache = keeps_ && !direct_.contains(handle);
  auto ask = borrow<client::ReadResult>([=](client::Borrower& borrower) {
    return borrower.read({}, inode, {handle, offset, length, fills_cache});
  });
  std::optional<client::ReadResult> got = co_await std::move(ask);
  if (!got) {
    client::FileSystem& settled = files();
    const access::fuse::Transfer at{inode, handle, offset};
    auto step = !keeps_       ? settled.read(handle, offset, length)
                : fills_cache ? cache_->read_pages(at, length)
                              : cache_->read_direct(at, length);
    got = co_await std::move(step);
  }
  lend(inode);
  co_return Buffer::join(got->pieces);
}

runtime::Task<Result<void>> Kernel::write_file(client::HandleId handle, InodeId inode, u64 offset,
                                               Buffer data) {
  auto ask = borrow<bool>(
      [=](client::Borrower& borrower) { return at_once(borrower.write({}, inode, handle, offset, data)); });
  if (co_await std::move(ask)) co_return Result<void>();
  client::FileSystem& settled = files();
  const access::fuse::Transfer at{inode, handle, offset};
  auto step = !keeps_                    ? settled.write(handle, offset, std::move(data))
              : direct_.contains(handle) ? cache_->write_direct(at, std::move(data), false)
                                         : cache_->write_cached(at, std::move(data), false);
  co_await std::move(step);
  if (borrowers_) files_.lending().lend_for_writing(handle);
  co_return Result<void>();
}

runtime::Task<Result<void>> Kernel::release(client::HandleId handle, InodeId inode) {
  auto ask =
      borrow<bool>([=](client::Borrower& borrower) { return at_once(borrower.release({}, inode, handle)); });
  direct_.erase(handle);
  if (co_await std::move(ask)) co_return Result<void>();
  Result<void> released = co_await files().release(handle).result();
  if (cache_) cache_->after_release(inode);
  co_return released;
}

// What a mount does with a reply. Linux applies it only when the caller runs again.
runtime::Task<client::Inode> Kernel::reply(u64 asked, client::Inode inode, AttributesFor purpose) {
  const std::optional<client::Inode> newer = co_await cache_->before_reply(inode, purpose);
  if (newer) inode = *newer;
  runtime::Instant valid_until = machine_.executor().now();
  if (!newer) valid_until = valid_until + cache_->give_attributes(inode);
  if (inode.type == client::FileType::regular) cache_->give_size(inode.id, inode.size, SizeReply::if_newest);
  lend(inode.id);
  if (random_.chance(200'000)) co_await machine_.executor().sleep(random_.between_times(5us, 3ms));
  apply(asked, inode, valid_until);
  co_return inode;
}

// A reply is ignored if a notification, a write or another reply came after its request.
void Kernel::apply(u64 asked, const client::Inode& inode, runtime::Instant valid_until) {
  File& file = known(inode.id);
  if (file.version > asked) return;
  if (file.attributes.size != inode.size || !(file.attributes.modified == inode.modified)) drop_pages(file);
  file.version = ++clock_;
  file.attributes = inode;
  file.valid_until = valid_until;
}

runtime::Task<Result<client::Inode>> Kernel::lookup(InodeId parent, std::string name) {
  const u64 asked = clock_;
  if (const std::optional<client::Inode> lent = co_await borrow_attributes(parent, name)) co_return *lent;
  const client::Inode found = co_await files().lookup(parent, name);
  if (borrowers_) files_.lending().lend_names(parent, name);
  if (!keeps_) co_return found;
  co_return co_await reply(asked, found, AttributesFor::status);
}

runtime::Task<Result<client::Inode>> Kernel::get_attributes(InodeId inode) {
  return keeps_ ? revalidate(inode, AttributesFor::status) : files().get_attributes(inode);
}

runtime::Task<Result<client::Inode>> Kernel::revalidate(InodeId inode, AttributesFor purpose) {
  if (const File& file = known(inode); machine_.executor().now() < file.valid_until)
    co_return file.attributes;
  const u64 asked = clock_;
  if (const std::optional<client::Inode> lent = co_await borrow_attributes(inode, std::nullopt))
    co_return *lent;
  const client::Inode got = co_await files().get_attributes(inode);
  co_return co_await reply(asked, got, purpose);
}

runtime::Task<Result<client::HandleId>> Kernel::open(InodeId inode, client::OpenFlags flags) {
  flags.past_cache = keeps_ && flags.write && (!flags.read || maps_direct_descriptors_);
  auto ask = borrow<client::Opened>(
      [=](client::Borrower& borrower) { return at_once(borrower.open({}, inode, flags)); });
  std::optional<client::Opened> got = co_await std::move(ask);
  if (!got) {
    got = co_await files().open(inode, flags);
    if (keeps_) co_await cache_->after_open(*got, flags);
  }
  const client::Opened opened = *got;
  if (flags.past_cache || (keeps_ && maps_direct_descriptors_ && opened.is_being_written))
    direct_.insert(opened.handle);
  lend(inode);
  if (keeps_ && !opened.keep_cache) drop_pages(known(inode));
  if (keeps_ && flags.truncate) {
    distrust(known(inode));
    known(inode).attributes.size = 0;
  }
  co_return opened.handle;
}

Buffer Kernel::from_pages(const File& file, u64 offset, u64 end) {
  Buffer out = Buffer::allocate(end - offset);
  for (u64 at = offset; at < end;) {
    const u64 count = std::min(end - at, kPage - at % kPage);
    std::memcpy(out.data() + (at - offset), file.pages.at(at / kPage).data() + at % kPage, count);
    at += count;
  }
  return out;
}

// Gets the attributes first, as the kernel does; then reads the missing pages.
runtime::Task<Result<Buffer>> Kernel::read(client::HandleId handle, InodeId inode, u64 offset, u64 length) {
  if (!keeps_ || direct_.contains(handle))
    co_return co_await read_file(handle, inode, offset, length).result();
  co_await revalidate(inode, AttributesFor::read);
  File& file = known(inode);
  u64 end = std::min(offset + length, file.attributes.size);
  if (offset >= end) co_return Buffer();
  u64 first = offset / kPage;
  while (first * kPage < end && file.pages.contains(first)) ++first;
  if (first * kPage >= end) co_return from_pages(file, offset, end);
  // Pages in the cache are used as they are now; the rest is read from the file system a moment later.
  const u64 begin = first * kPage;
  Buffer out = Buffer::allocate(end - offset);
  const u64 present = begin > offset ? begin - offset : 0;
  if (present != 0) std::memcpy(out.data(), from_pages(file, offset, begin).data(), present);
  const u64 drops = file.drops, asked = clock_;
  const u64 asked_end = (end + kPage - 1) / kPage * kPage;
  const Buffer got = co_await read_file(handle, inode, begin, asked_end - begin);
  Buffer whole = Buffer::zeros(asked_end - begin);
  if (!got.empty()) std::memcpy(whole.data(), got.data(), got.size());
  // A short read lowers the size, unless Linux ignores that too. It would then return zeros up to its size,
  // which docs/limits.md lists as an exception, so the oracles do not see them.
  const u64 got_end = begin + got.size();
  const bool lowers = got_end < std::min(asked_end, file.attributes.size);
  const bool is_ignored = lowers && file.version > asked;
  if (lowers && !is_ignored) {
    file.attributes.size = got_end;
    file.version = ++clock_;
  }
  if (file.drops == drops && !is_ignored)
    for (u64 at = begin; at < asked_end; at += kPage)
      file.pages.insert_or_assign(at / kPage, whole.slice(at - begin, kPage));
  std::memcpy(out.data() + present, whole.data() + (offset + present - begin), out.size() - present);
  co_return out.slice(0, std::clamp(got_end, offset, end) - offset);
}

runtime::Task<Result<void>> Kernel::write_direct(client::HandleId handle, InodeId inode, u64 offset,
                                                 Buffer data) {
  File& file = known(inode);
  const u64 end = offset + data.size();
  if (maps_direct_descriptors_ && !data.empty()) drop_pages(file, offset, end);
  Result<void> done = co_await write_file(handle, inode, offset, std::move(data)).result();
  if (!done) cache_->note_failed_write(inode);
  distrust(file);
  if (done) file.attributes.size = std::max(file.attributes.size, end);
  co_return done;
}

runtime::Task<Result<void>> Kernel::write(client::HandleId handle, InodeId inode, u64 offset, Buffer data) {
  if (!keeps_) co_return co_await write_file(handle, inode, offset, std::move(data)).result();
  if (direct_.contains(handle))
    co_return co_await write_direct(handle, inode, offset, std::move(data)).result();
  File& file = known(inode);
  const u64 end = offset + data.size();
  // Writes into the cached pages. A read that is under way may lack these bytes, so its data is not cached.
  // Linux 7.3 first zeroes them from the size that it knows.
  ++file.drops;
  const u64 begin = std::min(offset, file.attributes.size);
  for (auto page = file.pages.lower_bound(begin / kPage);
       page != file.pages.end() && page->first * kPage < end; ++page) {
    const u64 first = std::max(begin, page->first * kPage);
    const u64 to = std::min(end, (page->first + 1) * kPage);
    const u64 from = std::clamp(offset, first, to);
    Buffer changed = Buffer::copy_of(page->second.span());
    std::memset(changed.data() + first % kPage, 0, from - first);
    if (from < to) std::memcpy(changed.data() + from % kPage, data.data() + (from - offset), to - from);
    page->second = std::move(changed);
  }
  Result<void> done = co_await write_file(handle, inode, offset, std::move(data)).result();
  ++file.drops;
  distrust(file);
  if (done)
    file.attributes.size = std::max(file.attributes.size, end);
  else
    drop_pages(file);
  co_return done;
}

runtime::Task<Result<client::Inode>> Kernel::truncate(InodeId inode, u64 size) {
  client::AttributeChange change;
  change.size = size;
  client::FileSystem& settled = files();
  auto step = keeps_ ? cache_->truncate(inode, change, false) : settled.set_attributes(inode, change);
  Result<client::Inode> done = co_await std::move(step).result();
  if (!keeps_) co_return done;
  File& file = known(inode);
  distrust(file);
  drop_pages(file);
  if (!done) co_return done;
  const runtime::Duration valid = cache_->give_attributes(*done);
  cache_->give_size(inode, done->size, SizeReply::locked);
  apply(clock_, *done, machine_.executor().now() + valid);
  co_return done;
}

runtime::Task<Result<void>> Kernel::allocate(client::HandleId handle, InodeId inode,
                                             client::AllocateRequest request) {
  client::FileSystem& settled = files();
  auto step = keeps_ ? cache_->allocate(inode, handle, request) : settled.allocate(handle, request);
  Result<void> done = co_await std::move(step).result();
  if (!keeps_) co_return done;
  File& file = known(inode);
  distrust(file);
  drop_pages(file);
  if (done && !request.keep_size)
    file.attributes.size = std::max(file.attributes.size, request.offset + request.length);
  co_return done;
}

void Kernel::invalidate_attributes(InodeId inode) { distrust(known(inode)); }

// An invalidation goes to the kernel like a request, so it takes some time.
runtime::Task<void> Kernel::invalidate_pages(InodeId inode, u64 offset, u64 length) {
  co_await machine_.executor().sleep(random_.between_times(5us, 500us));
  File& file = known(inode);
  distrust(file);
  drop_pages(file, offset, length == 0 ? UINT64_MAX : offset + length);
}

runtime::Task<void> Kernel::raise_size(InodeId inode, u64 size) {
  co_await machine_.executor().sleep(random_.between_times(5us, 500us));
  File& file = known(inode);
  if (size <= file.attributes.size) co_return;
  file.attributes.size = size;
  distrust(file);
}

}  // namespace claudefs::simulator
