#include "manage/core/s3_admin.h"

#include <pwd.h>

#include <charconv>
#include <sstream>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "access/s3/gateway.h"
#include "runtime/kerberos.h"

namespace claudefs::manage {

static_assert(access::s3::kCatalogVolume == meta::kS3CatalogVolume);

runtime::Task<Result<void>> create_catalog_volume(runtime::Env&, client::FileSystem& files) {
  for (const meta::Volume& volume : co_await files.list_volumes())
    if (volume.name == access::s3::kCatalogVolume && volume.state == meta::VolumeState::active)
      co_return Result<void>();
  const meta::PolicyChange policy{.trash_hours = 0};  // a removed key must not be restorable
  const Result<meta::Volume> made = co_await files.create_volume(access::s3::kCatalogVolume, policy).result();
  if (!made && made.error().code != Errc::exists) co_return fail(made.error());
  co_return Result<void>();
}

Result<client::Caller> parse_s3_user(const std::string& text) {
  const auto number = [](std::string_view digits) -> std::optional<u32> {
    u32 value = 0;
    const auto [end, error] = std::from_chars(digits.begin(), digits.end(), value);
    return error == std::errc() && end == digits.end() ? std::optional(value) : std::nullopt;
  };
  const std::size_t colon = text.find(':');
  const std::optional<u32> uid = number(text.substr(0, colon)), gid = number(text.substr(colon + 1));
  passwd found{}, *entry = nullptr;
  std::string strings(64_KiB, '\0');
  if (uid && colon == text.npos) ::getpwuid_r(*uid, &found, strings.data(), strings.size(), &entry);
  if (uid && gid && entry == nullptr) return client::Caller{*uid, *gid, {}};
  TRY_ASSIGN(const auto user,
             runtime::system_kerberos("")->find_user(entry != nullptr ? entry->pw_name : text));
  if (!user)
    return fail(Errc::not_found, fmt::format("this machine has no user {}: give UID:GID instead", text));
  return client::Caller{user->uid, user->gid, user->groups};
}

runtime::Task<Result<void>> prepare_s3_directory(client::FileSystem& files, access::s3::Place* place,
                                                 std::optional<client::Caller> owner) {
  place->volume_id = files.volume().id;
  access::path::Tree tree(files, files.volume().root, {.follow_symlinks = false});
  const bool is_new = !co_await tree.stat(place->directory, {}).result();
  const Result<client::Inode> made = co_await tree.make_directories(place->directory, {}).result();
  if (!made) co_return fail(made.error().code, fmt::format("{}: {}", place->to_string(), made.error().text));
  if (is_new) fmt::print(stderr, "Created the directory {}.\n", place->to_string());
  if (owner && !is_new && made->uid != owner->uid)
    co_return fail(Errc::exists,
                   fmt::format("{} exists and belongs to user {}: leave out --owner, or chown it",
                               place->to_string(), made->uid));
  if (owner && is_new) {
    const client::AttributeChange change{.mode = 0700, .uid = owner->uid, .gid = owner->gid};
    co_await files.set_attributes(made->id, change);
  }
  co_return Result<void>();
}

runtime::Task<Result<void>> prepare_s3_bucket(client::FileSystem& files, access::s3::Bucket* bucket,
                                              std::optional<client::Caller> owner) {
  co_await prepare_s3_directory(files, &bucket->place, std::move(owner));
  bucket->directory = co_await access::s3::claim_directory(files, bucket->place);
  co_return Result<void>();
}

Result<access::s3::Place> parse_s3_place(const std::string& text) {
  access::s3::Place place;
  std::istringstream names(text);
  for (std::string name; std::getline(names, name, '/');) {
    if (name == "." || name == ".." || name.starts_with(".claudefs-"))
      return fail(Errc::invalid_argument, fmt::format("{}: the path cannot contain {}", text, name));
    std::string& part = place.volume.empty() ? place.volume : place.directory;
    part += (part.empty() || name.empty() ? "" : "/") + name;
  }
  if (place.volume.empty() || place.volume == access::s3::kCatalogVolume)
    return fail(Errc::invalid_argument, "give VOLUME or VOLUME/DIRECTORY, in a volume of your own");
  return place;
}

nlohmann::json json_of_bucket(const access::s3::Bucket& bucket) {
  constexpr std::array kStates = {"off", "enabled", "suspended"};
  constexpr std::array kPublic = {"no", "possible", "yes"};
  return {{"name", bucket.name},
          {"volume", bucket.place.volume},
          {"directory", bucket.place.directory},
          {"versioning", kStates.at(static_cast<std::size_t>(bucket.versioning))},
          {"public", kPublic.at(static_cast<std::size_t>(public_access_of(bucket)))}};
}

nlohmann::json json_of_key(const access::s3::AccessKey& key) {
  return {{"access_key", key.name},      {"user", key.user},
          {"uid", key.caller.uid},       {"gid", key.caller.gid},
          {"groups", key.caller.groups}, {"read_only", key.read_only},
          {"buckets", key.buckets},      {"new_buckets", key.new_buckets.to_string()},
          {"created", key.created}};
}

runtime::Task<Result<void>> refuse_taken_bucket(access::s3::Catalog& catalog, std::string name) {
  const std::optional<access::s3::Bucket> found = co_await catalog.find_bucket(name);
  if (!found) co_return Result<void>();
  co_return fail(Errc::exists,
                 fmt::format("the bucket {} exists, at {}: remove it first, or choose another name", name,
                             found->place.to_string()));
}

}  // namespace claudefs::manage
