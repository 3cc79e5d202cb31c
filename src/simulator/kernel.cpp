#include "simulator/kernel.h"

#include <algorithm>

namespace claudefs::simulator {

using namespace std::chrono_literals;

namespace {

constexpr u64 kPage = 4096;

}  // namespace

Kernel::Kernel(sim::Node& machine, client::FileSystem& files, bool keeps)
    : machine_(machine),
      files_(files),
      keeps_(keeps),
      random_(machine.world().seed(), "kernel", machine.index()) {
  if (keeps_) files_.set_kernel(this);
}

// What a mount does with a reply. Linux applies it only when the caller runs again.
runtime::Task<client::Inode> Kernel::reply(u64 asked, client::Inode inode, client::AttributesFor purpose) {
  const std::optional<client::Inode> newer = co_await files_.update_kernel(inode, purpose);
  if (newer) inode = *newer;
  runtime::Instant valid_until = machine_.executor().now();
  if (!newer && !files_.kernel_lags(inode)) valid_until = valid_until + files_.give_attributes(inode.id);
  if (inode.type == client::FileType::regular)
    files_.give_size(inode.id, inode.size, client::SizeReply::if_newest);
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
  const client::Inode found = co_await files_.lookup(parent, std::move(name));
  if (!keeps_) co_return found;
  co_return co_await reply(asked, found, client::AttributesFor::status);
}

runtime::Task<Result<client::Inode>> Kernel::get_attributes(InodeId inode) {
  return keeps_ ? revalidate(inode, client::AttributesFor::status) : files_.get_attributes(inode);
}

runtime::Task<Result<client::Inode>> Kernel::revalidate(InodeId inode, client::AttributesFor purpose) {
  if (const File& file = known(inode); machine_.executor().now() < file.valid_until)
    co_return file.attributes;
  const u64 asked = clock_;
  const client::Inode got = co_await files_.get_attributes(inode);
  co_return co_await reply(asked, got, purpose);
}

runtime::Task<Result<client::HandleId>> Kernel::open(InodeId inode, client::OpenFlags flags) {
  const client::Opened opened = co_await files_.open(inode, flags);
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
  if (!keeps_) co_return Buffer::join((co_await files_.read(handle, offset, length)).pieces);
  co_await revalidate(inode, client::AttributesFor::read);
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
  const Buffer got = Buffer::join((co_await files_.read(handle, begin, asked_end - begin)).pieces);
  Buffer whole = Buffer::zeros(asked_end - begin);
  std::memcpy(whole.data(), got.data(), got.size());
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

runtime::Task<Result<void>> Kernel::write(client::HandleId handle, InodeId inode, u64 offset, Buffer data) {
  if (!keeps_) co_return co_await files_.write(handle, offset, std::move(data)).result();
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
  Result<void> done = co_await files_.write(handle, offset, std::move(data)).result();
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
  Result<client::Inode> done = co_await files_.set_attributes(inode, change).result();
  if (!keeps_) co_return done;
  File& file = known(inode);
  distrust(file);
  drop_pages(file);
  if (!done) co_return done;
  const runtime::Duration valid = files_.kernel_lags(*done) ? 0s : files_.give_attributes(inode);
  files_.give_size(inode, done->size, client::SizeReply::unconditional);
  apply(clock_, *done, machine_.executor().now() + valid);
  co_return done;
}

runtime::Task<Result<void>> Kernel::allocate(client::HandleId handle, InodeId inode,
                                             client::AllocateRequest request) {
  Result<void> done = co_await files_.allocate(handle, request).result();
  if (!keeps_) co_return done;
  File& file = known(inode);
  distrust(file);
  drop_pages(file);
  if (done && !request.keep_size)
    file.attributes.size = std::max(file.attributes.size, request.offset + request.length);
  co_return done;
}

void Kernel::forget_attributes(InodeId inode) { distrust(known(inode)); }

// An invalidation goes to the kernel like a request, so it takes some time.
runtime::Task<void> Kernel::forget_content(InodeId inode) {
  co_await machine_.executor().sleep(random_.between_times(5us, 500us));
  File& file = known(inode);
  distrust(file);
  drop_pages(file);
}

runtime::Task<void> Kernel::extend(InodeId inode, u64 size) {
  co_await machine_.executor().sleep(random_.between_times(5us, 500us));
  File& file = known(inode);
  if (size <= file.attributes.size) co_return;
  file.attributes.size = size;
  distrust(file);
}

runtime::Task<void> Kernel::forget_name(InodeId, std::string) { co_return; }

}  // namespace claudefs::simulator
