#include "migrate/detail/run.h"

namespace claudefs::migrate {
namespace {

// File systems free the space of deleted files in the background.
constexpr std::chrono::seconds kSpaceFreedWithin{30};

struct Place {
  std::string directory;
  std::string name;  // ".": the directory itself
};

Place place_of(const std::string& path) {
  const std::size_t slash = path.rfind('/');
  const std::string name = path.substr(slash + 1);
  if (name.empty() || name == "." || name == "..") return {path, "."};
  return {slash == std::string::npos ? "." : path.substr(0, slash + 1), name};
}

std::string last_component(std::string path) {
  while (path.ends_with('/')) path.pop_back();
  return path.substr(path.rfind('/') + 1);
}

Error of_side(const char* side, const std::string& path, Error error) {
  error.text = fmt::format("{} '{}': {}", side, path, error.text.empty() ? name_of(error.code) : error.text);
  return error;
}

struct Roots {
  FolderPtr from, to;
  Item item;
};

Task<Result<void>> open_source(Side source, Roots& roots) {
  const Place place = place_of(source.path);
  roots.from = co_await source.endpoint->open(place.directory, false);
  roots.item.from = roots.from.get();
  roots.item.source = co_await roots.from->stat_uncached(place.name);
  roots.item.name = place.name;
  roots.item.path = place.name == "." ? "" : place.name;
  co_return Result<void>();
}

// Leaves the path of the opened directory in `destination`.
Task<Result<void>> open_destination(Run& run, Side& destination, Roots& roots) {
  Result<FolderPtr> opened = co_await destination.endpoint->open(destination.path, false).result();
  const bool is_missing = !opened && opened.error().code == Errc::not_found;
  const Place place = place_of(destination.path);
  if (!roots.item.source.is_directory() && place.name != "." &&
      (is_missing || (!opened && opened.error().code == Errc::not_directory))) {
    destination.path = place.directory;  // one file under another name
    roots.item.name = place.name;
  } else if (!is_missing) {
    roots.to = co_await std::move(opened);
    co_return Result<void>();
  }
  opened = co_await destination.endpoint->open(destination.path, !run.options.dry_run).result();
  if (opened || !run.options.dry_run || opened.error().code != Errc::not_found)
    roots.to = co_await std::move(opened);
  co_return Result<void>();
}

Task<void> estimate(Run& run, Item item) {
  co_await count_source(run, *item.from, item.source, item.path, {});
  run.counts.expected_all = true;
}

Task<void> delete_pass(Run& run, Item item) {
  const Result<void> deleted = co_await delete_extra(run, item);
  if (deleted) co_return;
  co_await run.note_error(item.path, deleted.error());
  run.counts.deletion_skipped = true;
}

Task<Result<void>> run_passes(Run& run, Item item) {
  run.source_root = item.source;
  run.source_folder = item.from;
  run.destination_folder = item.to;
  if (!item.path.empty() && run.options.filter.excludes(item.path, item.source.is_directory()))
    co_return Result<void>();
  if (!item.source.is_directory() && !run.is_mine(item.path)) co_return Result<void>();
  if (const Result<void> opened = co_await open_source_directory(run, item).result(); !opened) {
    co_await run.note_error(item.path, of_side("source", run.source.path, opened.error()));
    run.counts.deletion_skipped = run.options.delete_extra;
    co_return Result<void>();
  }
  const bool deletes = run.options.delete_extra && item.source.is_directory();
  const bool deletes_before = deletes && run.options.delete_before && !run.options.verify;
  runtime::Scope estimating(run.env.executor());
  if (run.options.estimate) estimating.spawn(estimate(run, item));
  if (deletes_before) co_await delete_pass(run, item);
  if (run.counts.deleted != 0) run.space_expected_until = run.env.now() + kSpaceFreedWithin;
  if (!run.progress.abort) co_await sync_item(run, item, {});
  run.has_copied = run.counts.expected_all = true;
  co_await estimating.join();
  if (!run.progress.abort)
    if (const Result<void> same = co_await check_source_root(run).result(); !same)
      co_await run.note_error(item.path, same.error());
  const bool has_failed = !run.options.verify && (run.counts.failed != 0 || run.progress.abort);
  if (deletes && !deletes_before) run.counts.deletion_skipped = has_failed;
  // A second pass removes the partial files that the copy has not resumed.
  if (deletes && !has_failed && !(deletes_before && run.options.dry_run)) co_await delete_pass(run, item);
  co_return Result<void>();
}

}  // namespace

// A tree that was replaced and is being removed would look like a source whose files were deleted.
Task<Result<void>> check_source_root(Run& run) {
  if (!run.source_root->is_directory()) co_return Result<void>();
  Roots now;
  const Result<void> opened = co_await in_source(open_source(run.source, now)).result();
  if (!opened && opened.error().code != Errc::not_found) co_return opened;
  if (opened && (!run.from_posix || is_unreplaced(now.item.source, run.source_root)))
    co_return Result<void>();
  co_return fail(Errc::busy, "the source directory was moved, replaced or removed during the run; run again");
}

Task<Result<void>> sync(runtime::Env& env, Side source, Side destination, SyncOptions options,
                        Progress& progress) {
  if (options.verify) options.dry_run = options.checksum = true;
  Run run(env, *source.endpoint, *destination.endpoint, std::move(options), progress);
  run.source = source;
  Roots roots;
  if (const Result<void> opened = co_await open_source(source, roots).result(); !opened)
    co_return fail(of_side("source", source.path, opened.error()));
  Side directory = destination;
  if (const Result<void> opened = co_await open_destination(run, directory, roots).result(); !opened)
    co_return fail(of_side("destination", destination.path, opened.error()));
  roots.item.to = roots.to.get();
  run.destination_name = roots.item.name == "." ? last_component(destination.path) : roots.item.name;
  co_await find_site_pairs(run, roots.item, place_of(source.path).directory, directory);
  co_await run_passes(run, roots.item);
  Result<void> durable;
  if (!run.options.dry_run) durable = co_await destination.endpoint->sync().result();
  co_await run.check_running();
  if (!durable) co_return fail(of_side("destination", destination.path, durable.error()));
  co_return Result<void>();
}

}  // namespace claudefs::migrate
