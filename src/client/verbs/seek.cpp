#include "client/detail/state.h"

namespace claudefs::client {

Task<Result<u64>> FileSystem::seek(HandleId handle, u64 offset, SeekTarget target) {
  State& state = *state_;
  const FilePtr file = co_await state.files.file_of(handle);
  co_await state.write_back.flush(file);
  co_await state.reader.ensure_current(file);
  const u64 size = state.files.visible(*file).size;
  if (offset >= size) co_return fail(Errc::no_data, "behind the end of the file");
  u64 at = offset;
  while (at < size) {
    // Ask for the rest of the file at once: a hole costs nothing, however long it is.
    co_await state.reader.load_extents(file, at, at + 1, size - at);
    const u64 end = file->extents.first_unknown(at, size).value_or(size);
    // Look only as far as the answer lies: a program that copies a sparse file asks once for each extent.
    while (at < end) {
      const meta::Extent* extent = file->extents.first_from(at);
      if (extent == nullptr || extent->offset >= end) break;
      if (target == SeekTarget::data) co_return std::max(at, extent->offset);
      if (extent->offset > at) co_return at;
      at = extent->offset + extent->length;
    }
    if (target == SeekTarget::hole && at < end) co_return at;
    at = std::max(at, end);
  }
  if (target == SeekTarget::hole) co_return size;
  co_return fail(Errc::no_data, "no data behind this offset");
}

}  // namespace claudefs::client
