#include "access/path/file.h"

#include <fcntl.h>

#include "client/proxy.h"

namespace claudefs::access::path {

bool File::is_readable() const { return (flags_ & O_ACCMODE) != O_WRONLY; }
bool File::is_writable() const { return (flags_ & O_ACCMODE) != O_RDONLY; }

Task<Result<void>> File::begin_change() const {
  if (!is_writable()) co_return fail(Errc::not_permitted, "the file is not open for writing");
  co_return co_await clear_set_id(reads_.files(), inode().id, caller_).result();
}

Task<Result<void>> File::end_change() const {
  if ((flags_ & O_DSYNC) != 0) co_await sync();  // O_SYNC includes this bit
  co_return Result<void>();
}

Task<Result<client::ReadResult>> File::read(u64 offset, u64 length) const {
  if (!is_readable()) co_return fail(Errc::not_permitted, "the file is not open for reading");
  co_return co_await reads_.read(inode().id, handle(), offset, length).result();
}

Task<Result<void>> File::write_by_proxy(u64 offset, Buffer data) const {
  auto by_main = [file = through(reads_.for_main()), offset, data] { return file.write(offset, data); };
  const bool is_plain = (flags_ & (O_APPEND | O_DSYNC)) == 0;
  return reads_.proxy()->write(inode().id, handle(), offset, std::move(data), is_plain, std::move(by_main));
}

Task<Result<void>> File::write(u64 offset, Buffer data) const {
  if (data.empty() && is_writable()) co_return Result<void>();
  if (reads_.proxy() != nullptr) co_return co_await write_by_proxy(offset, std::move(data)).result();
  co_await begin_change();
  co_await reads_.files().write(handle(), offset, std::move(data), (flags_ & O_APPEND) != 0);
  co_return co_await end_change().result();
}

Task<Result<void>> File::truncate(u64 size) const {
  client::AttributeChange change;
  change.size = size;
  co_await set_attributes(std::move(change));
  co_return co_await end_change().result();
}

Task<Result<void>> File::allocate(client::AllocateRequest request) const {
  co_await begin_change();
  co_await reads_.files().allocate(handle(), request);
  co_return co_await end_change().result();
}

Task<Result<u64>> File::copy_from(File source, u64 source_offset, u64 offset, u64 length) const {
  if (!source.is_readable()) co_return fail(Errc::not_permitted, "the source is not open for reading");
  co_await begin_change();
  const client::CopyRequest request{source.handle(), source_offset, handle(), offset, length};
  const u64 copied = co_await reads_.files().copy_range(request);
  co_await end_change();
  co_return copied;
}

Task<Result<Inode>> File::stat() const { return reads_.get_attributes(inode().id); }

Task<Result<Inode>> File::set_attributes(client::AttributeChange change) const {
  change.caller = caller_;
  change.handle = handle();
  if (change.size) {
    if (!is_writable()) co_return fail(Errc::not_permitted, "the file is not open for writing");
    change.clear_set_id = effective_caller(reads_, caller_).uid != 0;
  }
  co_return co_await reads_.files().set_attributes(inode().id, std::move(change)).result();
}

Task<Result<void>> File::sync() const { return reads_.files().fsync(handle()); }

Task<Result<void>> File::close() const {
  Result<void> flushed;
  if (is_writable()) flushed = co_await reads_.files().flush(handle()).result();
  const Result<void> released = co_await reads_.release(inode().id, handle()).result();
  co_return flushed ? released : flushed;
}

}  // namespace claudefs::access::path
