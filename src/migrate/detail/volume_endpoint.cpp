#include <fcntl.h>

#include <ranges>

#include "access/path/tree.h"
#include "client/directory_paths.h"
#include "meta/acl.h"
#include "migrate/endpoints.h"

namespace claudefs::migrate {
namespace {

namespace path = access::path;
using client::OperationClass;

struct Volume {
  runtime::Env& env;
  bootstrap::Connection& connection;
  client::FileSystem& files;
  const meta::Caller caller;
  const u16 umask;
  path::Tree tree;
};

Entry entry_of(std::string name, meta::Inode inode) {
  return {.name = std::move(name), .inode = std::move(inode)};
}

Entry new_entry(std::string name, meta::Inode inode) {
  Entry entry = entry_of(std::move(name), std::move(inode));
  if ((entry.inode.flags & (meta::kHasAccessAcl | meta::kHasDefaultAcl)) == 0) entry.xattrs.emplace();
  return entry;
}

// No file is opened twice, so its cached attributes and its lease can go.
Task<Result<void>> close_and_forget(Volume& volume, const path::File& file) {
  const Result<void> closed = co_await file.close().result();
  volume.files.forget(file.inode().id);
  co_return closed;
}

class VolumeReader final : public Reader {
 public:
  VolumeReader(Volume& volume, path::File file, meta::Inode listed)
      : volume_(volume), file_(std::move(file)), listed_(std::move(listed)) {
    if (listed_.allocated_bytes >= listed_.size) data_end_ = listed_.size;
  }

  Task<Result<Piece>> read(u64 offset) override {
    if (offset >= listed_.size) co_return Piece{listed_.size, {}};
    Result<Piece> piece = co_await read_unchecked(offset).result();
    if (!piece && piece.error().code != Errc::no_data) co_return piece;  // no_data: truncated meanwhile
    const meta::Inode now = co_await file_.stat();
    if (now.size != listed_.size || now.modified != listed_.modified ||
        now.data_version != listed_.data_version)
      co_return fail(file_changed());
    co_return piece;
  }

  Task<void> close() override { (void)co_await close_and_forget(volume_, file_); }

 private:
  Task<Result<Piece>> read_unchecked(u64 offset) {
    const runtime::Instant began = volume_.env.now();
    if (offset >= data_end_) {
      const Result<u64> data =
          co_await volume_.files.seek(file_.handle(), offset, client::SeekTarget::data).result();
      if (!data && data.error().code != Errc::no_data) co_return fail(data.error());
      offset = data.value_or(listed_.size);
      if (data)
        data_end_ = std::min(listed_.size,
                             co_await volume_.files.seek(file_.handle(), offset, client::SeekTarget::hole));
    }
    if (offset >= listed_.size) co_return Piece{listed_.size, {}};
    const client::ReadResult got = co_await file_.read(offset, std::min(kPieceBytes, data_end_ - offset));
    volume_.connection.record(OperationClass::read, began, got.size());
    co_return Piece{offset, Buffer::join(got.pieces)};
  }

  Volume& volume_;
  const path::File file_;
  const meta::Inode listed_;
  u64 data_end_ = 0;  // of the run of data that is being read
};

class VolumeWriter final : public Writer {
 public:
  VolumeWriter(Volume& volume, path::File file, Entry entry)
      : volume_(volume), file_(std::move(file)), entry_(std::move(entry)) {}
  const Entry& entry() const override { return entry_; }
  Task<Result<void>> write(Piece piece) override {
    const runtime::Instant began = volume_.env.now();
    co_await volume_.files.write(file_.handle(), piece.offset, piece.data);
    volume_.connection.record(OperationClass::write, began, piece.data.size());
    co_return Result<void>();
  }
  Task<Result<void>> truncate(u64 size) override { return file_.truncate(size); }
  Task<Result<void>> sync() override { return file_.sync(); }
  Task<Result<void>> close(bool) override { return close_and_forget(volume_, file_); }

 private:
  Volume& volume_;
  const path::File file_;
  const Entry entry_;
};

class VolumeFolder final : public Folder {
 public:
  VolumeFolder(Volume& volume, meta::Inode directory) : volume_(volume), directory_(std::move(directory)) {}

  Task<Result<std::vector<Entry>>> list() override {
    if (!listing_) listing_ = co_await path::Directory::open(volume_.files, directory_, volume_.caller);
    std::vector<client::DirectoryEntry> page = co_await listing_->next(true);
    std::vector<Entry> entries;
    for (client::DirectoryEntry& entry : page)
      entries.push_back(entry_of(std::move(entry.name), std::move(*entry.attributes)));
    co_return entries;
  }
  Task<Result<Entry>> stat(std::string name) override {
    if (name == ".") co_return entry_of(name, co_await volume_.files.get_attributes(directory_.id));
    Result<meta::Inode> found = co_await volume_.tree.lookup(directory_, name, volume_.caller).result();
    // A deleted volume must not look like an empty one.
    if (!found && found.error().code == Errc::not_found)
      co_await volume_.files.get_attributes(volume_.tree.root());
    co_return entry_of(name, co_await std::move(found));
  }
  Task<Result<Xattrs>> read_xattrs(Entry entry) override {
    const std::vector<std::string> names = co_await volume_.files.list_xattrs(entry.inode.id, volume_.caller);
    Xattrs xattrs;
    for (const std::string& name : names) {
      const Result<Buffer> value =
          co_await volume_.files.get_xattr(entry.inode.id, name, volume_.caller).result();
      if (value)
        xattrs.emplace(name, value->text());
      else if (value.error().code != Errc::no_data)
        co_return fail(value.error());
    }
    co_return xattrs;
  }
  Task<Result<std::unique_ptr<Folder>>> open(Entry directory) override {
    if (!directory.is_directory()) co_return fail(Errc::not_directory, "not a directory");
    co_return std::make_unique<VolumeFolder>(volume_, std::move(directory.inode));
  }
  Task<Result<std::unique_ptr<Reader>>> read(Entry file) override {
    co_await path::check_access(volume_.files, file.inode, volume_.caller, meta::kMayRead);
    client::Opened opened =
        co_await volume_.files.open(file.inode.id, {.caller = volume_.caller, .keep_access_time = true});
    co_return std::make_unique<VolumeReader>(volume_, file_of(std::move(opened), O_RDONLY),
                                             std::move(file.inode));
  }

  Task<Result<std::unique_ptr<Writer>>> create(std::string name, meta::Inode like) override {
    const runtime::Instant began = volume_.env.now();
    client::Opened opened = co_await volume_.files.create_file(co_await new_node(name, like), write_flags());
    volume_.connection.record(OperationClass::create, began);
    Entry entry = new_entry(std::move(name), opened.inode);
    co_return std::make_unique<VolumeWriter>(volume_, file_of(std::move(opened), O_WRONLY), std::move(entry));
  }
  Task<Result<std::unique_ptr<Writer>>> reopen(Entry file) override {
    client::Opened opened = co_await volume_.files.open(file.inode.id, write_flags());
    co_return std::make_unique<VolumeWriter>(volume_, file_of(std::move(opened), O_WRONLY), std::move(file));
  }
  Task<Result<Entry>> make(std::string name, meta::Inode like) override {
    if ((like.type == FileType::character_device || like.type == FileType::block_device) &&
        volume_.caller.uid != 0)
      co_return fail(Errc::not_permitted, "only root creates device files");
    client::NewNode node = co_await new_node(name, like);
    auto step = like.type == FileType::directory ? volume_.files.make_directory(std::move(node))
                                                 : volume_.files.make_node(std::move(node));
    co_return new_entry(name, co_await std::move(step));
  }
  Task<Result<void>> change(Entry entry, Change change) override {
    const InodeId inode = entry.inode.id;
    for (const std::string& name : change.remove) {
      const Result<void> removed = co_await volume_.files.remove_xattr(inode, name, volume_.caller).result();
      if (!removed && removed.error().code != Errc::no_data) co_return removed;
    }
    for (const auto& [name, value] : change.set)
      co_await volume_.files.set_xattr(inode, name, Buffer::copy_of(value), meta::XattrMode::set,
                                       volume_.caller);
    const client::AttributeChange attributes{.mode = change.mode,
                                             .uid = change.uid,
                                             .gid = change.gid,
                                             .accessed = change.accessed,
                                             .modified = change.modified,
                                             .caller = volume_.caller};
    if (change.has_attributes()) co_await volume_.files.set_attributes(inode, attributes);
    co_return Result<void>();
  }
  Task<Result<void>> link(InodeId inode, std::string, std::string name) override {
    co_await volume_.files.link(inode, directory_.id, std::move(name), volume_.caller);
    co_return Result<void>();
  }
  Task<Result<void>> rename(std::string from, std::string to) override {
    return volume_.files.rename(
        {directory_.id, from, directory_.id, to, meta::RenameMode::replace, false, volume_.caller});
  }
  Task<Result<void>> remove(Entry entry) override {
    const runtime::Instant began = volume_.env.now();
    auto step = entry.is_directory()
                    ? volume_.files.remove_directory(directory_.id, entry.name, volume_.caller)
                    : volume_.files.unlink(directory_.id, entry.name, volume_.caller);
    co_await std::move(step);
    volume_.files.forget(entry.inode.id);
    volume_.connection.record(OperationClass::remove, began);
    co_return Result<void>();
  }

 private:
  client::OpenFlags write_flags() const { return {.read = false, .write = true, .caller = volume_.caller}; }
  path::File file_of(client::Opened opened, int flags) const {
    return {volume_.files, std::move(opened), flags, volume_.caller, false};
  }
  Task<Result<client::NewNode>> new_node(std::string name, meta::Inode like) const {
    co_await path::check_access(volume_.files, directory_, volume_.caller,
                                meta::kMayWrite | meta::kMayExecute);
    const u16 umask = like.type == FileType::symlink ? 0 : volume_.umask;
    co_return client::NewNode{directory_.id, std::move(name), like.type,   like.mode,
                              umask,         like.rdev,       like.target, volume_.caller};
  }

  Volume& volume_;
  const meta::Inode directory_;
  std::optional<path::Directory> listing_;
};

class VolumeEndpoint final : public Endpoint {
 public:
  VolumeEndpoint(runtime::Env& env, bootstrap::Connection& connection, u16 umask)
      : volume_{env,
                connection,
                connection.files(),
                connection.caller(),
                umask,
                {connection.files(),
                 connection.files().volume().root,
                 {.read_only = connection.is_read_only(), .umask = umask}}} {}

  Task<Result<std::unique_ptr<Folder>>> open(std::string name, bool create) override {
    auto step = create ? volume_.tree.make_directories(name, volume_.caller)
                       : volume_.tree.stat(name, volume_.caller);
    meta::Inode found = co_await std::move(step);
    if (found.type != FileType::directory) co_return fail(Errc::not_directory, "not a directory");
    co_return std::make_unique<VolumeFolder>(volume_, std::move(found));
  }
  Task<Result<void>> sync() override {
    co_await volume_.files.sync_all();
    if (volume_.files.changes().lost_to == 0) co_return Result<void>();
    co_return fail(Errc::io_error, "changes were lost with an expired session; run again");
  }
  meta::Caller caller() const override { return volume_.caller; }
  Task<std::optional<VolumeDirectory>> locate(std::string directory) override {
    VolumeDirectory found{.site = co_await client::identify_site(&volume_.connection.mount())};
    if (found.site.is_paired == false) co_return found;
    if (Result<std::unique_ptr<Folder>> root = co_await open("/", false)) found.root = std::move(*root);
    if (Result<meta::Inode> meant = co_await volume_.tree.stat(directory, volume_.caller)) {
      found.likely_path = co_await path_without_links(directory, meant->id);
      found.entry = entry_of(".", std::move(*meant));
    }
    co_return found;
  }

 private:
  // With a final slash. If the ancestors cannot be listed, it is the path as given, with its links.
  Task<std::string> path_without_links(std::string directory, InodeId meant) {
    std::string given = "/";
    for (const auto part : std::views::split(directory, '/')) {
      const std::string_view name(part);
      if (name == ".." && given != "/") given.resize(given.rfind('/', given.size() - 2) + 1);
      if (!name.empty() && name != "." && name != "..") given.append(name).push_back('/');
    }
    const Result<meta::Inode> direct = co_await volume_.files.resolve(given, volume_.caller);
    if (direct && direct->id == meant) co_return given;
    client::DirectoryPaths paths(volume_.files);
    const Result<std::string> found = co_await paths.path_of(meant);
    if (!found) co_return given;
    co_return *found == "/" ? *found : *found + "/";
  }

  Volume volume_;
};

}  // namespace

std::unique_ptr<Endpoint> volume_endpoint(runtime::Env& env, bootstrap::Connection& connection, u16 umask) {
  return std::make_unique<VolumeEndpoint>(env, connection, umask);
}

}  // namespace claudefs::migrate
