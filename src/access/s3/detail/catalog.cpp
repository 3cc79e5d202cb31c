#include "access/s3/catalog.h"

#include <fcntl.h>

#include <algorithm>
#include <cctype>

#include "access/s3/detail/fencing.h"
#include "access/s3/detail/text.h"
#include "codec/cluster_sealed.h"

namespace claudefs::access::s3 {
namespace {

constexpr const char* kSealPurpose = "claudefs s3 catalog";
constexpr u64 kMaxRecordBytes = 1_MiB;

struct FormerKeys {
  std::string name;
  Place place;
  u32 uid = 0;
  std::vector<std::string> keys;
  static auto fields(auto& self) { return field_list(self.name, self.place, self.uid, self.keys); }
};

bool is_access_key(std::string_view name) {
  return name.size() == 20 && std::ranges::all_of(name, [](unsigned char c) { return std::isalnum(c); });
}

Task<Result<void>> fill_and_publish(path::Tree& tree, path::File file, Buffer content, std::string name,
                                    InodeId replaced) {
  // Pieces that are committed singly stay in the metadata, so they need no space on a full cluster.
  for (u64 at = 0; at < content.size(); at += meta::kInlineMax) {
    if (at != 0) co_await file.sync();
    co_await file.write(at, content.slice(at, std::min<u64>(meta::kInlineMax, content.size() - at)));
  }
  co_return co_await publish_over(tree, file, std::move(name), Caller(), path::ExpectedFile(replaced))
      .result();
}

}  // namespace

Result<void> check_bucket_name(std::string_view name) {
  const auto is_edge = [](char c) { return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9'); };
  const bool is_address =
      std::ranges::count(name, '.') == 3 && name.find_first_not_of("0123456789.") == name.npos;
  if (name.size() >= 3 && name.size() <= 63 && is_edge(name.front()) && is_edge(name.back()) &&
      std::ranges::all_of(name, [&](char c) { return is_edge(c) || c == '.' || c == '-'; }) &&
      !name.contains("..") && !name.contains(".-") && !name.contains("-.") && !is_address)
    return {};
  return fail(Errc::invalid_argument,
              "a bucket name is a host name of 3 to 63 characters from a-z 0-9 . - and not an IP address");
}

Catalog::Catalog(runtime::Env& env, client::Reads files, std::string secret)
    : env_(env),
      secret_(std::move(secret)),
      tree_(files, files.root(), {.umask = 077, .follow_symlinks = false}),
      releasing_(env.executor()) {}

Task<Result<void>> Catalog::start() {
  if ((co_await files().get_attributes(tree_.root())).mode != 0700) {
    client::AttributeChange change;
    change.mode = 0700;
    co_await files().set_attributes(tree_.root(), std::move(change));
  }
  co_await tree_.make_directories("buckets", Caller());
  co_await tree_.make_directories("keys", Caller());
  co_return Result<void>();
}

Task<void> Catalog::stop() { return releasing_.join(); }

Task<Result<std::pair<InodeId, Buffer>>> Catalog::read_record(std::string file_path) {
  const client::Inode inode = co_await tree_.stat(file_path, Caller());
  if (const Buffer* known = unsealed_.find({inode.id, inode.data_version}))
    co_return std::pair(inode.id, *known);
  const path::File file = co_await tree_.open(file_path, Caller(), O_RDONLY);
  const Result<client::ReadResult> content = co_await file.read(0, kMaxRecordBytes).result();
  co_await file.close();
  if (!content) co_return fail(content.error());
  const Result<Buffer> plain =
      codec::unseal_for_cluster({secret_, kSealPurpose}, Buffer::join(content->pieces));
  if (!plain)
    co_return fail(Errc::corrupt, fmt::format("{} in the volume {} is damaged: remove it and add it again",
                                              file_path, kCatalogVolume));
  unsealed_.put({file.inode().id, file.inode().data_version}, *plain, plain->size() + 128);
  co_return std::pair(file.inode().id, *plain);
}

Task<Result<void>> Catalog::write_record(std::string directory, std::string name, Buffer plain,
                                         InodeId replaced) {
  codec::AeadNonce nonce;
  env_.random().fill_secret(nonce);
  const Buffer sealed = codec::seal_for_cluster({secret_, kSealPurpose}, nonce, plain);
  const path::File file = co_await tree_.open(directory, Caller(), O_TMPFILE | O_WRONLY);
  const Result<void> done =
      co_await fill_and_publish(tree_, file, sealed, directory + "/" + name, replaced).result();
  const Result<void> closed = co_await file.close().result();
  co_return done ? closed : done;
}

template <class Record>
Task<Result<std::optional<Record>>> Catalog::find(std::string directory, std::string name) {
  const auto plain = co_await read_record(directory + "/" + name).result();
  if (!plain && plain.error().code == Errc::not_found) co_return std::nullopt;
  if (!plain) co_return fail(plain.error());
  Record record = co_await wire::decode<Record>(plain->second);
  if constexpr (std::is_same_v<Record, Bucket>) record.file = plain->first;
  if (record.name != name) co_return std::nullopt;  // the seal does not cover the file's name
  co_return std::move(record);
}

template <class Record>
Task<Result<std::vector<Record>>> Catalog::list(std::string directory) {
  path::Directory listing = co_await tree_.open_directory(directory, Caller());
  std::vector<Record> out;
  for (;;) {
    const std::vector<client::DirectoryEntry> entries = co_await listing.next(false);
    if (entries.empty()) break;
    for (const client::DirectoryEntry& entry : entries)
      if (std::optional<Record> record = co_await find<Record>(directory, entry.name))
        out.push_back(std::move(*record));
  }
  std::ranges::sort(out, {}, &Record::name);
  co_return out;
}

Task<Result<std::optional<Bucket>>> Catalog::find_bucket(std::string name) {
  if (!check_bucket_name(name)) co_return std::nullopt;
  co_return co_await find<Bucket>("buckets", std::move(name));
}

Task<Result<std::vector<Bucket>>> Catalog::list_buckets() { return list<Bucket>("buckets"); }

Task<Result<void>> Catalog::add_bucket(Bucket bucket) {
  co_await check_bucket_name(bucket.name);
  if (bucket.created == 0) bucket.created = seconds_of(env_.wall_now());
  const Result<std::optional<Bucket>> removed = co_await find<Bucket>("removed", bucket.name).result();
  co_await ignoring(removed, Errc::corrupt);
  const std::optional<Bucket> before = removed.value_or(std::nullopt);
  if (before && !bucket.owns_directory && before->place.volume_id == bucket.place.volume_id) {
    bucket.versioning = before->versioning;  // the directory may have been renamed or restored
    bucket.demands_encryption = before->demands_encryption;
    bucket.object_lock = before->object_lock;
    bucket.default_lock = before->default_lock;
    // Not the policy, the ACL and the lifecycle rules: nobody expects `bucket add` to expose or delete files.
    if (before->place.directory == bucket.place.directory) {
      bucket.cors = before->cors;
      bucket.tags = before->tags;
    }
  }
  co_await write_record("buckets", bucket.name, wire::encode(bucket));
  if (before)
    (void)co_await tree_.unlink("removed/" + bucket.name, Caller(), path::ExpectedFile(before->file))
        .result();
  co_return Result<void>();
}

Task<Result<void>> Catalog::update_bucket(std::string name, std::function<void(Bucket&)> change) {
  const Lock held = co_await lock("bucket " + name);
  std::optional<Bucket> bucket = co_await find_bucket(name);
  if (!bucket) co_return fail(Errc::not_found, "the bucket does not exist");
  const Buffer before = wire::encode(*bucket);
  change(*bucket);
  if (wire::encode(*bucket) == before) co_return Result<void>();
  co_return co_await write_record("buckets", name, wire::encode(*bucket), bucket->file).result();
}

Task<Result<void>> Catalog::remove_bucket(std::string name, std::optional<i64> if_created) {
  co_await check_bucket_name(name);
  const Lock held = co_await lock("bucket " + name);
  if (!if_created) {  // the objects stay, so add_bucket() will need their settings
    co_await tree_.make_directories("removed", Caller());
    co_return co_await tree_.rename("buckets/" + name, "removed/" + name, Caller()).result();
  }
  const std::optional<Bucket> bucket = co_await find_bucket(name);
  if (!bucket || bucket->created != *if_created) co_return fail(Errc::not_found, "the bucket is gone");
  co_return busy_if_overtaken(
      co_await tree_.unlink("buckets/" + name, Caller(), path::ExpectedFile(bucket->file)).result());
}

Task<Result<i64>> Catalog::seconds_at_servers() {
  const path::File file = co_await tree_.open("buckets", Caller(), O_TMPFILE | O_WRONLY);
  co_await file.close();
  co_return file.inode().born.seconds;
}

Task<Result<std::optional<AccessKey>>> Catalog::find_key(std::string name) {
  if (!is_access_key(name)) co_return std::nullopt;
  co_return co_await find<AccessKey>("keys", std::move(name));
}

Task<Result<std::vector<AccessKey>>> Catalog::list_keys() { return list<AccessKey>("keys"); }

Task<Result<AccessKey>> Catalog::add_key(AccessKey key) {
  key.name = "CFS0" + random_hex(env_, 8);
  for (char& c : key.name) c = static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
  key.secret = random_hex(env_, 20);
  key.created = seconds_of(env_.wall_now());
  co_await write_record("keys", key.name, wire::encode(key));
  co_return key;
}

Task<Result<void>> Catalog::remove_key(std::string name) {
  if (!is_access_key(name)) co_return fail(Errc::not_found);
  co_return co_await tree_.unlink("keys/" + name, Caller()).result();
}

Task<Result<void>> Catalog::record_former_keys(std::string name, Place place, u32 uid) {
  co_await check_bucket_name(name);
  FormerKeys former{name, std::move(place), uid, {}};
  for (const AccessKey& key : co_await list_keys())
    if (std::ranges::count(key.buckets, name) != 0) former.keys.push_back(key.name);
  if (former.keys.empty()) co_return Result<void>();
  co_await tree_.make_directories("former", Caller());
  const Result<client::Inode> stale = co_await tree_.stat("former/" + name, Caller()).result();
  co_await ignoring(stale, Errc::not_found);
  const InodeId replaced = stale ? stale->id : InodeId();
  co_return co_await write_record("former", name, wire::encode(former), replaced).result();
}

Task<Result<void>> Catalog::withdraw_former_keys(std::string name, Place place, AccessKey creator) {
  co_await check_bucket_name(name);
  const std::optional<FormerKeys> former = co_await find<FormerKeys>("former", name);
  if (!former) co_return Result<void>();
  const bool is_same = former->uid == creator.caller.uid && former->place.volume_id == place.volume_id &&
                       former->place.directory == place.directory;
  for (const std::string& id : former->keys) {
    if (is_same || id == creator.name) continue;
    const auto plain = co_await read_record("keys/" + id).result();
    co_await ignoring(plain, Errc::not_found);
    if (!plain) continue;
    AccessKey key = co_await wire::decode<AccessKey>(plain->second);
    std::ranges::replace(key.buckets, name, "removed:" + name);  // an empty list would allow all buckets
    co_await write_record("keys", id, wire::encode(key), plain->first);  // fails if it was revoked meanwhile
  }
  co_return ignoring(co_await tree_.unlink("former/" + name, Caller()).result(), Errc::not_found);
}

}  // namespace claudefs::access::s3
