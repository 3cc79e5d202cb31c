// What a run must neither change nor delete, although it lies in the destination: its own source, and the
// state of ClaudeFS. docs/decisions/0132-sync-overlap.md
#include <algorithm>

#include "access/path/tree.h"
#include "meta/s3_state.h"
#include "migrate/detail/run.h"

namespace claudefs::migrate {
namespace {

constexpr std::size_t kSourceSamples = 3;

bool involves_bucket(const Run& run) { return !run.from_posix || !run.to_posix; }

bool are_in_one_bucket(const Entry& one, const Entry& other) {
  return !one.prefix.empty() && other.prefix.starts_with(one.prefix.substr(0, one.prefix.find('/') + 1));
}

// An object's time has whole seconds, in the years 1970 to 9999.
i64 listed_time_of(const meta::Inode& inode) {
  constexpr i64 kLastListedSecond = 253'402'300'799;
  return std::clamp<i64>(inode.modified.seconds, 0, kLastListedSecond);
}

bool looks_alike(const meta::Inode& one, const meta::Inode& other) {
  return one.type == other.type && (one.type == FileType::directory ||
                                    (one.size == other.size && listed_time_of(one) == listed_time_of(other)));
}

Task<Result<bool>> has_source_sample(Run& run, Folder& folder) {
  for (const Entry& sample : run.source_samples) {
    if (sample.inode.type == FileType::symlink) co_return true;  // a bucket shows its target, or nothing
    const std::optional<Entry> found = co_await find_entry(&folder, sample.name);
    if (!found) continue;
    if (found->inode.type == FileType::symlink || looks_alike(sample.inode, found->inode)) co_return true;
    if (sample.is_directory()) continue;
    const Result<Entry> now = co_await run.source_directory->stat_uncached(sample.name).result();
    if (!now || !looks_alike(sample.inode, now->inode)) co_return true;  // it is being written
  }
  co_return false;
}

}  // namespace

bool is_same_directory(const Entry& entry, const std::optional<Entry>& other, bool in_doubt) {
  if (!other || !entry.is_directory() || !other->is_directory()) return false;
  if (!entry.prefix.empty()) return entry.prefix == other->prefix;
  if (entry.inode.id == InodeId{} || entry.inode.id != other->inode.id) return false;
  if (entry.device == other->device) return true;
  // Two clusters give directories of the same path the same number.
  if (entry.inode.born == meta::Time{} || other->inode.born == meta::Time{}) return in_doubt;
  return entry.inode.born == other->inode.born;
}

bool is_own_state(std::string_view name) {
  constexpr std::string_view kPrefixes[] = {access::path::kTemporaryPrefix, ".claudefs-conflicts",
                                            ".claudefs-moving-", ".claudefs-restore-"};
  return name == meta::kS3StateDirectory ||
         std::ranges::any_of(kPrefixes, [&](std::string_view prefix) { return name.starts_with(prefix); });
}

bool is_lost_and_found(std::string_view name) {
  return name == "lost+found" || name.starts_with("lost+found-") || name.starts_with("lost+found.");
}

Task<Result<void>> open_source_directory(Run& run, Item root) {
  Entry directory = root.source;
  if (!directory.is_directory()) directory = co_await root.from->stat(".");
  run.source_directory_entry = directory;
  if (!involves_bucket(run)) co_return Result<void>();
  run.source_directory = co_await root.from->open(directory);
  std::vector<Entry>& samples = run.source_samples;
  if (!root.source.is_directory()) samples.push_back(root.source);
  std::optional<Entry> link;
  while (samples.empty()) {
    samples = co_await run.source_directory->list();
    if (samples.empty()) break;
    for (const Entry& entry : samples)
      if (!link && !entry.error && entry.inode.type == FileType::symlink) link = entry;
    // Only what a bucket shows too. Files tell more than directories.
    std::erase_if(samples, [](const Entry& entry) {
      return entry.error || entry.name.starts_with(".claudefs-") ||
             (!entry.is_directory() && entry.inode.type != FileType::regular);
    });
  }
  if (samples.empty() && link) samples.push_back(std::move(*link));
  std::ranges::sort(samples, {}, &Entry::is_directory);
  samples.resize(std::min(samples.size(), kSourceSamples));
  co_return Result<void>();
}

Task<Result<bool>> is_source_directory(Run& run, Entry directory, Folder& opened) {
  if (is_same_directory(directory, run.source_directory_entry, true)) co_return true;
  // Even in one bucket, a symbolic link can give a directory a second prefix.
  if (run.options.dry_run || !co_await has_source_sample(run, opened)) co_return false;
  Result<bool> is_seen = co_await write_probe(run, opened, 0, run.source_directory.get()).result();
  if (!is_seen) is_seen.error().text.insert(0, "cannot make sure that this is not the source: ");
  // The run may have deleted the link that led to the source.
  if (is_seen && !*is_seen && !run.from_posix) co_await check_source_root(run);
  co_return is_seen;
}

Task<Result<bool>> is_destination_directory(Run& run, Entry directory, Folder& opened) {
  if (!involves_bucket(run) || run.options.dry_run || !run.destination_directory ||
      are_in_one_bucket(directory, *run.destination_root))
    co_return false;
  // A bucket's directory can have any name.
  if (directory.name != run.destination_name)
    if (!run.from_posix || run.to_posix || !co_await find_entry(&opened, meta::kS3StateDirectory))
      co_return false;
  co_return (co_await write_probe(run, *run.destination_directory, 0, &opened).result()).value_or(false);
}

Task<Result<bool>> write_probe(Run& run, Folder& folder, u64 bytes, Folder* watched) {
  const std::string name = fmt::format("{}{:016x}", kProbePrefix, run.env.random().next());
  const meta::Inode like{.type = FileType::regular, .mode = 0644, .size = bytes};
  const std::unique_ptr<Writer> writer = co_await folder.create(name, like);
  Result<void> written;
  if (bytes != 0) {
    Buffer content = Buffer::allocate(bytes);
    run.env.random().fill_secret({content.data(), content.size()});  // or it would be deduplicated
    written = co_await writer->write({0, std::move(content)}).result();
  }
  if (written) written = co_await writer->sync().result();
  if (const Result<void> closed = co_await writer->close(written.has_value()).result(); written)
    written = closed;
  Result<Entry> seen = fail(Errc::not_found);
  if (written && watched != nullptr) seen = co_await watched->stat_uncached(name).result();
  (void)co_await folder.remove(writer->entry()).result();
  co_await std::move(written);
  if (!seen && seen.error().code != Errc::not_found) co_return fail(seen.error());
  co_return seen.has_value();
}

}  // namespace claudefs::migrate
