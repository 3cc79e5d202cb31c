#include <algorithm>
#include <charconv>

#include "migrate/detail/run.h"

namespace claudefs::migrate {
namespace {

// A checkpoint is this text and an offset, up to which the partial copy is durable.
std::string checkpoint_prefix(const meta::Inode& source) {
  return fmt::format("1 {} {}.{} {}.{} ", source.size, source.modified.seconds, source.modified.nanoseconds,
                     source.changed.seconds, source.changed.nanoseconds);
}

u64 checkpoint_of(const Run& run, const Entry& source, const Entry& partial) {
  if (partial.inode.type != FileType::regular || partial.inode.uid != run.writer.uid ||
      partial.inode.nlink != 1 || partial.inode.size > source.inode.size)
    return 0;
  const auto found = partial.xattrs->find(std::string(kCheckpointXattr));
  const std::string version = checkpoint_prefix(source.inode);
  if (found == partial.xattrs->end() || !found->second.starts_with(version)) return 0;
  u64 offset = 0;
  std::from_chars(found->second.data() + version.size(), found->second.data() + found->second.size(), offset);
  return offset <= partial.inode.size ? offset : 0;
}

struct Transfer {
  std::unique_ptr<Reader> reader;
  std::unique_ptr<Writer> writer;
  u64 offset = 0;   // the copy is complete up to here, and ends here
  u64 counted = 0;  // in Counts::bytes
  bool has_checkpoint = false;
};

// What lies beyond the checkpoint is overwritten with the same bytes. It is never truncated, because an
// overlapping run may still be writing the file, and would put it in place with a hole.
Task<Result<void>> take_over(Run& run, const Item& item, Entry partial, Transfer& transfer) {
  partial.xattrs = co_await item.to->read_xattrs(partial);
  const u64 checkpoint = checkpoint_of(run, item.source, partial);
  if (checkpoint == 0) {
    co_await item.to->remove(partial);
    transfer.writer = co_await item.to->create(partial.name, initial_inode(run, item));
    co_return Result<void>();
  }
  transfer.writer = co_await item.to->reopen(partial);
  transfer.offset = checkpoint;
  transfer.has_checkpoint = true;
  run.counts.resumed_bytes += checkpoint;
  co_return Result<void>();
}

// A mount does not show retention. Unlike a protected directory, it also refuses a chmod of the file.
Task<bool> is_write_protected(Folder* folder, Entry file) {
  if (file.inode.type != FileType::regular) co_return false;
  const Change nothing{.mode = file.inode.mode};
  const Result<void> changed = co_await folder->change(std::move(file), nothing);
  co_return !changed && changed.error().code == Errc::not_permitted;
}

// Deals with what an interrupted run has left under `name`.
Task<Result<void>> open_copy(Run& run, const Item& item, std::string& name, Transfer& transfer) {
  Result<std::unique_ptr<Writer>> created = co_await item.to->create(name, initial_inode(run, item)).result();
  if (created || created.error().code != Errc::exists || name == item.name) {
    transfer.writer = co_await std::move(created);
    co_return Result<void>();
  }
  const Entry partial = co_await item.to->stat(name);
  const Result<void> taken = co_await take_over(run, item, partial, transfer).result();
  if (taken || taken.error().code != Errc::not_permitted) co_return taken;
  if (!co_await is_write_protected(item.to, partial)) co_return taken;
  name = partial_name(name);  // default retention has locked it
  co_return co_await open_copy(run, item, name, transfer).result();
}

Task<Result<void>> write_checkpoint(const Item& item, Transfer& transfer) {
  co_await transfer.writer->sync();
  Change change;
  change.set.emplace(kCheckpointXattr,
                     checkpoint_prefix(item.source.inode) + std::to_string(transfer.offset));
  // Without extended attributes, an interrupted copy only starts again.
  transfer.has_checkpoint |=
      (co_await item.to->change(transfer.writer->entry(), change).result()).has_value();
  co_return Result<void>();
}

Task<Result<void>> copy_data(Run& run, const Item& item, Transfer& transfer) {
  // Each checkpoint drains the pipeline, so they become rarer: a resumed run repeats a quarter at most.
  for (u64 unsaved = 0;;) {
    co_await run.check_running();
    Piece piece = co_await in_source(transfer.reader->read(transfer.offset));
    const u64 length = piece.data.size(), end = piece.offset + length;
    if (length == 0 && end == transfer.offset) co_return Result<void>();
    if (length == 0) co_return co_await transfer.writer->truncate(end).result();
    co_await run.pace(length);
    co_await transfer.writer->write(std::move(piece));
    run.counts.copied_bytes += length;
    run.counts.bytes += end - std::exchange(transfer.counted, end);
    transfer.offset = end;
    unsaved += length;
    if (!is_resumable(run, item.source) || unsaved < std::max(run.options.checkpoint_bytes, end / 4))
      continue;
    co_await write_checkpoint(item, transfer);
    unsaved = 0;
  }
}

// An object gets the time of its upload, so an outdated one would look current to later runs.
Task<Result<void>> check_before_upload(const Item& item) {
  const Result<Entry> now = co_await item.from->stat_uncached(item.source.name).result();
  if (now && !is_same_version(*now, item.source)) co_return fail(file_changed());
  co_return Result<void>();
}

Task<Result<void>> fill_copy(Run& run, const Item& item, std::string& name, bool durable,
                             Transfer& transfer) {
  co_await open_copy(run, item, name, transfer);
  co_await copy_data(run, item, transfer);
  if (run.from_posix && !run.to_posix) co_await check_before_upload(item);
  Entry copy = transfer.writer->entry();
  co_await load_xattrs(run, *item.to, copy);
  if (copy.xattrs) copy.xattrs->erase(std::string(kCheckpointXattr));
  copy.inode.modified.seconds = INT64_MIN;  // the writes have changed it
  Change change = difference(run, item.source, copy);
  if (transfer.has_checkpoint) change.remove.emplace_back(kCheckpointXattr);
  co_await apply_change(*item.to, copy, std::move(change));
  if (item.replaced) co_await inherit_permissions(run, *item.to, *item.replaced, std::move(copy));
  if (durable) co_await transfer.writer->sync();
  co_return Result<void>();
}

// Reads a file as bytes, with zeros for its holes.
struct Cursor {
  std::unique_ptr<Reader> reader;
  std::optional<Piece> piece;

  Task<Result<void>> advance(u64 offset) {
    if (!piece || (!piece->data.empty() && offset >= piece->offset + piece->data.size()))
      piece = co_await reader->read(offset);
    co_return Result<void>();
  }
  bool is_at_end(u64 offset) const { return piece->data.empty() && offset >= piece->offset; }
  u64 next_boundary(u64 offset) const {
    return piece->offset + (offset < piece->offset ? 0 : piece->data.size());
  }
  std::string_view bytes(u64 offset, u64 end) const {  // empty in a hole
    return offset < piece->offset ? "" : piece->data.text().substr(offset - piece->offset, end - offset);
  }
};

Task<Result<bool>> compare(Run& run, Cursor& one, Cursor& other) {
  for (u64 offset = 0;;) {
    co_await run.check_running();
    co_await one.advance(offset);
    co_await other.advance(offset);
    if (one.is_at_end(offset) || other.is_at_end(offset))
      co_return one.is_at_end(offset) && other.is_at_end(offset);
    const u64 end = std::min(one.next_boundary(offset), other.next_boundary(offset));
    std::string_view a = one.bytes(offset, end), b = other.bytes(offset, end);
    if (a.empty()) std::swap(a, b);
    if (b.empty() ? a.find_first_not_of('\0') != a.npos : a != b) co_return false;
    co_await run.pace(a.size());
    offset = end;
  }
}

}  // namespace

bool is_resumable(const Run& run, const Entry& source) {
  return run.to_posix && source.inode.type == FileType::regular &&
         source.inode.size > run.options.checkpoint_bytes;
}

Task<Result<InodeId>> copy_file(Run& run, const Item& item, std::string& name, bool durable) {
  Transfer transfer;
  transfer.reader = co_await in_source(item.from->read(item.source));
  const Result<void> done = co_await fill_copy(run, item, name, durable, transfer).result();
  run.counts.bytes -= transfer.counted;  // the walk adds the whole size
  co_await transfer.reader->close();
  if (!transfer.writer) co_return fail(done.error());
  const Result<void> closed = co_await transfer.writer->close(done.has_value()).result();
  if (done && closed) co_return transfer.writer->entry().inode.id;
  const Error error = done ? closed.error() : done.error();
  const bool has_changed = suggests_change(error.code), may_resume = transfer.has_checkpoint && !has_changed;
  if (!run.to_posix || may_resume || error.code == Errc::timed_out) co_return fail(error);
  // An overlapping run may have put its own file there.
  if (const Result<Entry> present = co_await item.to->stat(name).result();
      present && present->inode.id != transfer.writer->entry().inode.id)
    co_return fail(error);
  const Result<void> removed = co_await item.to->remove(transfer.writer->entry()).result();
  // A source that has vanished is no failure, but a fragment of it is.
  co_return fail(has_changed && !removed ? removed.error() : error);
}

Task<Result<bool>> has_same_content(Run& run, const Item& item, Entry copy) {
  Cursor source{co_await in_source(item.from->read(item.source))};
  Result<std::unique_ptr<Reader>> opened = co_await item.to->read(std::move(copy)).result();
  Result<bool> same = false;
  if (opened) {
    Cursor destination{std::move(*opened)};
    same = co_await compare(run, source, destination).result();
    co_await destination.reader->close();
  } else {
    same = fail(opened.error());
  }
  co_await source.reader->close();
  co_return same;
}

}  // namespace claudefs::migrate
