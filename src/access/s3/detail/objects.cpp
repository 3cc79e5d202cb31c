#include "access/s3/detail/objects.h"

#include <fcntl.h>

#include <algorithm>
#include <ranges>

#include "access/s3/detail/beside_main.h"
#include "access/s3/detail/fencing.h"
#include "access/s3/detail/history.h"
#include "access/s3/detail/text.h"
#include "meta/renamed_at.h"

namespace claudefs::access::s3 {
namespace {

constexpr std::size_t kMaxKeyBytes = 1024;

// Tools record a file's time or hash in user metadata, and trust that more than Last-Modified and the ETag.
bool describes_content(const Pairs::value_type& header) {
  constexpr std::string_view kPrefix = "x-amz-meta-";
  constexpr std::string_view kNames[] = {
      "mtime",      "md5chksum", "s3cmd-attrs", "mc-attrs",
      "file-mtime", "md5",       "sha256",      "goog-reserved-file-mtime"};
  const std::string_view name = header.first;
  return name.starts_with(kPrefix) && std::ranges::count(kNames, name.substr(kPrefix.size())) != 0;
}

// Empty if the link dangles, loops, or leaves the bucket.
Task<Result<std::optional<Inode>>> follow_link(const OpenBucket& bucket, std::string link) {
  Result<Inode> target = co_await bucket.tree.stat(std::move(link), bucket.caller).result();
  co_await ignoring(target, Errc::not_found, Errc::not_directory, Errc::cross_device, Errc::symlink_loop,
                    Errc::name_too_long);
  if (!target) co_return std::nullopt;
  bucket.context.note_cached(bucket.reads(), target->id);
  co_return std::move(*target);
}

Task<Result<std::optional<Inode>>> search(const OpenBucket& bucket, const Inode& directory,
                                          std::string name) {
  co_await bucket.check_access(directory, meta::kMayExecute);
  co_return co_await bucket.lookup(directory.id, std::move(name));
}

// A replica, a clone or a restored file is the same version. A copy under another key is not, nor is one
// whose original is in the history. In a paired volume the key says nothing: another site may have renamed
// the file.
Task<Result<bool>> is_same_version(const OpenBucket& bucket, const Location& at, const Object& copy) {
  if (copy.copied_version.empty() || bucket.record.versioning == Versioning::off) co_return false;
  if (!copy.record.original || copy.record.original->key_digest != digest_of_key(at.key)) {
    if (bucket.reads().proxy() != nullptr) co_return client::needs_main();
    if (!co_await bucket.context.volumes.is_paired(bucket.files())) co_return false;
  }
  co_return !co_await has_noncurrent_version(bucket, at, copy.copied_version);
}

i64 last_rename_of_parents(const Location& at) {
  i64 last = 0;
  for (const Inode& directory : at.directories | std::views::drop(1))
    last = std::max(last, meta::renamed_at(directory));
  return last;
}

}  // namespace

ObjectRecord Object::stored_record() const {
  return stored.empty() ? ObjectRecord() : wire::decode<ObjectRecord>(stored).value_or(ObjectRecord());
}

std::string Location::parent_path(std::size_t count) const {
  std::size_t length = count;
  for (std::size_t i = 0; i < count; ++i) length += parents[i].size();
  return key.substr(0, length);
}

Result<void> check_key(std::string_view key) {
  if (key.ends_with('/')) key.remove_suffix(1);
  for (const std::string_view name : split(key, '/')) {
    if (name.size() > meta::kNameMax)
      return refuse(400, "KeyTooLongError",
                    "a key is a path: each part between slashes has at most 255 bytes");
    if (name.empty() || name == "." || name == ".." || name.contains('\0'))
      return invalid_argument("a key is a path: no part between slashes may be empty, '.' or '..'");
    if (name.starts_with(kReservedPrefix))
      return invalid_argument(fmt::format("names that begin with {} are reserved", kReservedPrefix));
  }
  return {};
}

Result<void> check_new_key(std::string_view key) {
  if (key.size() > kMaxKeyBytes) return refuse(400, "KeyTooLongError", "a key has at most 1024 bytes");
  if (!is_utf8(key)) return refuse(400, "InvalidURI", "a key must be UTF-8");
  return check_key(key);
}

Task<Result<Location>> locate(const OpenBucket& bucket, std::string key, const Location* nearby) {
  Location at{.key = std::move(key)};
  for (const std::string_view name : split(at.key, '/')) at.parents.emplace_back(name);
  at.name = std::move(at.parents.back());
  at.parents.pop_back();
  if (nearby != nullptr) {
    const auto shared = std::ranges::mismatch(at.parents, nearby->parents).in1 - at.parents.begin();
    const std::vector<Inode>& known = nearby->directories;
    at.directories.assign(known.begin(), known.begin() + std::min(shared + 1, std::ssize(known)));
  } else {
    at.directories.push_back(co_await bucket.root());
  }
  while (!at.has_parents()) {
    const std::string& name = at.parents[at.directories.size() - 1];
    std::optional<Inode> found = co_await search(bucket, at.directories.back(), name);
    if (!found) co_return at;
    if (found->type == FileType::symlink)
      found = co_await follow_link(bucket, at.parent_path(at.directories.size()));
    at.is_blocked = !found || found->type != FileType::directory;
    if (at.is_blocked) co_return at;
    if (bucket.hides_snapshots && client::is_in_snapshot(found->id) &&
        !client::is_in_snapshot(bucket.tree.root()))
      co_return at;
    at.directories.push_back(std::move(*found));
  }
  if (!at.name.empty()) at.entry = co_await search(bucket, at.directories.back(), at.name);
  co_return at;
}

std::string digest_of_key(std::string_view key) { return digest_of(Algorithm::md5, key).substr(0, 8); }

// A restore from the bucket sets the data version back, so the time counts too.
std::string synthetic_etag(const Inode& inode) {
  const std::string identity =
      fmt::format("{} {} {} {} {} {} {}", inode.id, inode.born.seconds, inode.born.nanoseconds,
                  inode.data_version, inode.size, inode.modified.seconds, inode.modified.nanoseconds);
  return to_hex(digest_of(Algorithm::md5, identity)) + "-1";
}

Object object_of(client::Reads files, Inode inode, Buffer stored) {
  Object object{.inode = std::move(inode), .stored = std::move(stored)};
  object.record = object.stored_record();
  Content& content = object.record.content;
  const bool is_original = content.inode == object.inode.id &&
                           (!object.record.original || object.record.original->born == object.inode.born);
  if (object.is_directory()) {
    // Only a directory that was PUT is bound to its record.
    content = {.inode = content.inode, .etag = to_hex(digest_of(Algorithm::md5, ""))};
  } else if (!is_original || content.data_version != object.inode.data_version) {
    if (content.inode != InodeId{} && !is_original) object.copied_version.swap(object.record.version);
    const std::optional<client::SnapshotInode> original = files.snapshot_inode(object.inode.id);
    if (!original || original->inode != content.inode || content.data_version != object.inode.data_version)
      std::erase_if(object.record.headers, describes_content);
    content = {.etag = synthetic_etag(object.inode)};
    object.record.is_encrypted = false;
  }
  return object;
}

Task<Result<Object>> load_object(client::Reads files, Inode inode) {
  const Result<Buffer> stored = co_await files.get_xattr(inode.id, kRecordXattr).result();
  co_await ignoring(stored, Errc::no_data);
  co_return object_of(files, std::move(inode), stored.value_or(Buffer()));
}

Task<Result<void>> store_record(client::FileSystem& files, InodeId inode, ObjectRecord record,
                                meta::XattrMode mode) {
  return files.set_xattr(inode, kRecordXattr, wire::encode(record), mode);
}

Task<Result<void>> replace_record(client::FileSystem& files, Object object, ObjectRecord record) {
  auto change = files.set_xattr(object.inode.id, kRecordXattr, wire::encode(record), meta::XattrMode::set,
                                Caller(), object.stored);
  co_return busy_if_overtaken(co_await std::move(change).result());
}

Task<Result<std::optional<Object>>> current_object(const OpenBucket& bucket, const Location& at) {
  if (at.name.empty() && at.has_parents()) {
    Object directory = co_await load_object(bucket.reads(), at.directories.back());
    directory.parents_renamed = last_rename_of_parents(at);
    if (directory.is_listed()) co_return directory;
  }
  std::optional<Inode> file = at.entry;
  if (file && file->type == FileType::symlink) file = co_await follow_link(bucket, at.key);
  if (!file || file->type != FileType::regular) co_return std::nullopt;
  Object object = co_await load_object(bucket.reads(), std::move(*file));
  object.parents_renamed = last_rename_of_parents(at);
  if (!at.has_file())
    object.record.version.clear();  // that of the link's target
  else if (co_await is_same_version(bucket, at, object))
    object.record.version = object.copied_version;
  co_return object;
}

Task<Result<FilePtr>> open_content(const OpenBucket& bucket, const Object& object) {
  client::Opened opened = co_await bucket.reads().open_for(object.inode.id, bucket.caller);
  FilePtr file = bucket.context.hold({bucket.reads(), std::move(opened), O_RDONLY, Caller(), false});
  if (file->inode().data_version != object.inode.data_version)
    co_return fail(Errc::stale, "the file is being written through a mount; try again");
  co_return file;
}

Task<Result<Buffer>> read_content(runtime::Env& env, FilePtr file, u64 offset, u64 length) {
  length = std::min(length, 1_MiB);
  if (length == 0) co_return Buffer();
  const client::ReadResult got = co_await file->read(offset, length);
  if (got.size() != length || (co_await file->stat()).data_version != file->inode().data_version)
    co_return fail(Errc::stale, "the file was written through a mount while it was being read");
  if (got.pieces.size() == 1) co_return got.pieces.front();
  const auto block = std::make_shared<Buffer>();
  std::function<void()> join = [block, pieces = got.pieces] { *block = Buffer::join(pieces); };
  co_await run_beside_main(env, length, std::move(join));
  co_return std::move(*block);
}

Task<Result<void>> check_may_remove(const OpenBucket& bucket, Inode directory, u32 owner) {
  co_await bucket.check_access(directory, meta::kMayWrite | meta::kMayExecute);
  const u32 uid = bucket.caller.uid;
  if ((directory.mode & 01000) != 0 && uid != 0 && uid != directory.uid && uid != owner)
    co_return access_denied("the directory is sticky, and the object belongs to another user");
  co_return Result<void>();
}

}  // namespace claudefs::access::s3
