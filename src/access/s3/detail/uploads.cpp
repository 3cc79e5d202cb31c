#include "access/s3/detail/uploads.h"

#include <fcntl.h>

#include <algorithm>

#include "access/s3/detail/changes.h"
#include "access/s3/detail/object_lock.h"
#include "access/s3/detail/text.h"

namespace claudefs::access::s3 {
namespace {

constexpr int kDiscardAttempts = 8;  // parts that were in flight may still arrive

std::unexpected<Error> no_such_upload() {
  return refuse(404, "NoSuchUpload", "the upload does not exist; it may have been completed or aborted");
}

Task<Result<std::vector<std::string>>> names_in(client::FileSystem& files, Inode directory) {
  path::Directory listing = co_await path::Directory::open(files, std::move(directory), Caller());
  std::vector<std::string> names;
  for (;;) {
    std::vector<client::DirectoryEntry> entries = co_await listing.next(false);
    if (entries.empty()) co_return names;
    for (client::DirectoryEntry& entry : entries) names.push_back(std::move(entry.name));
  }
}

// A file that a rename replaces does not go to the trash. So all parts are renamed onto one empty file.
Task<Result<void>> discard_parts(const OpenBucket& bucket, Inode directory) {
  client::FileSystem& files = bucket.files();
  const std::vector<std::string> names = co_await names_in(files, directory);
  if (names.empty()) co_return Result<void>();
  std::vector<Task<Result<void>>> renames;
  for (std::size_t i = 1; i < names.size(); ++i)
    renames.push_back(files.rename({directory.id, names[i], directory.id, names.front()}));
  for (const Result<void>& renamed : co_await run_batched(bucket.context.env, std::move(renames)))
    co_await ignoring(renamed, Errc::not_found);
  if (const std::optional<Inode> last = co_await bucket.lookup(directory.id, names.front())) {
    const client::AttributeChange emptied{.size = 0};
    co_await files.set_attributes(last->id, emptied);
    co_await files.unlink(directory.id, names.front(), Caller());
  }
  co_return Result<void>();
}

}  // namespace

Task<Result<std::string>> create_upload(const OpenBucket& bucket, UploadRecord record) {
  runtime::Env& env = bucket.context.env;
  const std::string id = fmt::format("{:016x}{}", env.wall_now().ns, random_hex(env, 8));
  const Inode uploads = (co_await bucket.private_directory("uploads", true)).value();
  const Inode directory = co_await bucket.ensure_directory(uploads.id, id, 0700);
  const client::AttributeChange owner{.uid = bucket.caller.uid, .gid = bucket.caller.gid};
  co_await bucket.files().set_attributes(directory.id, owner);
  co_await bucket.files().set_xattr(directory.id, kRecordXattr, wire::encode(record), meta::XattrMode::set);
  co_return id;
}

Task<Result<std::optional<Upload>>> find_upload(const OpenBucket& bucket, std::string id) {
  std::optional<Inode> directory = co_await bucket.private_directory("uploads", false);
  if (!directory || id.size() != 32 || !from_hex(id)) co_return std::nullopt;
  directory = co_await bucket.lookup(directory->id, id);
  const u32 uid = bucket.caller.uid;
  if (!directory) co_return std::nullopt;
  if (uid != 0 && uid != directory->uid && uid != (co_await bucket.root()).uid) co_return std::nullopt;
  const Result<Buffer> stored = co_await bucket.files().get_xattr(directory->id, kRecordXattr).result();
  if (failed_with(stored, Errc::no_data, Errc::stale)) co_return std::nullopt;
  UploadRecord record = co_await wire::decode<UploadRecord>(co_await stored);
  co_return Upload{std::move(id), std::move(*directory), std::move(record)};
}

Task<Result<Upload>> open_upload(const OpenBucket& bucket, std::string id, std::string key) {
  std::optional<Upload> upload = co_await find_upload(bucket, std::move(id));
  if (!upload || upload->record.key != key) co_return no_such_upload();
  co_return std::move(*upload);
}

Task<Result<std::vector<std::string>>> upload_ids(const OpenBucket& bucket) {
  const std::optional<Inode> uploads = co_await bucket.private_directory("uploads", false);
  if (!uploads) co_return std::vector<std::string>();
  co_return co_await names_in(bucket.files(), *uploads);
}

// The record goes last, with the directory, so that an interrupted removal can be listed and repeated.
Task<Result<void>> remove_upload(const OpenBucket& bucket, std::string id) {
  const std::optional<Inode> uploads = co_await bucket.private_directory("uploads", false);
  for (int attempt = 1; uploads; ++attempt) {
    const std::optional<Inode> directory = co_await bucket.lookup(uploads->id, id);
    if (!directory) break;
    co_await discard_parts(bucket, *directory);
    const Result<void> removed = co_await bucket.files().remove_directory(uploads->id, id, Caller()).result();
    if (!failed_with(removed, Errc::not_empty) || attempt == kDiscardAttempts) co_return removed;
  }
  co_return Result<void>();
}

Task<Result<Catalog::Lock>> lock_upload(const OpenBucket& bucket, std::string_view id) {
  return bucket.lock(fmt::format("{}/{}", meta::kS3StateDirectory, id));
}

Task<Result<FilePtr>> stage_part(const OpenBucket& bucket, const Upload& upload) {
  path::Tree parts(bucket.files(), upload.directory.id);
  Result<path::File> file = co_await parts.open("", bucket.caller, O_TMPFILE | O_WRONLY).result();
  if (failed_with(file, Errc::stale, Errc::not_found)) co_return no_such_upload();
  if (file) bucket.context.note_cached(bucket.files(), file->inode().id);
  co_return bucket.context.hold(co_await std::move(file));
}

Task<Result<Object>> commit_part(const OpenBucket& bucket, const Upload& upload, u64 number, FilePtr file,
                                 ObjectRecord record) {
  const Object part = co_await seal_object(bucket.files(), file, std::move(record));
  co_await mark_transient(bucket.files(), part.inode.id);
  path::Tree parts(bucket.files(), upload.directory.id);
  const Result<void> published =
      co_await parts.publish(*file, std::to_string(number), bucket.caller, path::Replace::yes).result();
  if (failed_with(published, Errc::stale, Errc::not_found))
    co_await open_upload(bucket, upload.id, upload.record.key);
  co_await published;
  co_return part;
}

Task<Result<std::optional<Object>>> find_part(const OpenBucket& bucket, const Upload& upload, u64 number) {
  std::optional<Inode> file = co_await bucket.lookup(upload.directory.id, std::to_string(number));
  if (!file) co_return std::nullopt;
  co_return co_await load_object(bucket.files(), std::move(*file));
}

Task<Result<std::vector<u64>>> part_numbers(const OpenBucket& bucket, const Upload& upload) {
  std::vector<u64> numbers;
  for (const std::string& name : co_await names_in(bucket.files(), upload.directory))
    if (const std::optional<u64> number = parse_number(name)) numbers.push_back(*number);
  std::ranges::sort(numbers);
  co_return numbers;
}

}  // namespace claudefs::access::s3
