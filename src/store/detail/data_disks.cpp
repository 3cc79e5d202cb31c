#include "store/detail/data_disks.h"

#include <algorithm>
#include <map>

#include <fmt/format.h>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"

namespace claudefs::store {

using runtime::Task;

std::vector<DevicePath> DeviceDirectories::data_disks() const {
  std::vector<DevicePath> out{at(DeviceClass::data)};
  out.insert(out.end(), more.begin(), more.end());
  return out;
}

u32 Devices::format() const {
  u32 out = fast ? fast->format : kNewestFormat;
  for (const DataDisk& disk : disks)
    if (disk.superblock) out = std::min(out, disk.superblock->format);
  return out;
}

namespace detail {
namespace {

// A data disk as it was found.
struct SeenDisk {
  DataDisk disk;
  bool is_empty = false;
  bool has_shards = false;
  Errc error = Errc::not_configured;  // if there is a fault
};

std::vector<DeviceId> disks_of(const Superblock& home) {
  std::vector<DeviceId> out = home.disks;
  out.push_back(home.device_class == DeviceClass::fast && home.partner ? *home.partner : home.device);
  return out;
}

// Lets the home name these disks. It is one of them itself if it is no fast device.
void name_disks(Superblock& home, std::vector<DeviceId> disks) {
  std::ranges::sort(disks);
  if (home.device_class == DeviceClass::fast && std::ranges::count(disks, *home.partner) == 0)
    home.partner = disks.front();
  std::erase(disks, home.device_class == DeviceClass::fast ? *home.partner : home.device);
  home.disks = std::move(disks);
}

Error of_another_time(const std::string& disk, const DeviceDirectories& directories, NodeId node) {
  return {
      Errc::wrong_node,
      fmt::format("{} and {} are devices of node {}, but not of the same time: one was replaced since. Give "
                  "the right one, or empty the old one and run `claudefs server --pair-devices` with the "
                  "same options",
                  directories.home().path, disk, node)};
}

Task<Result<SeenDisk>> look_at_disk(runtime::Env& env, DevicePath where, DeviceDirectories directories,
                                    Owner owner, Superblock home) {
  SeenDisk out{{where, std::nullopt, ""}};
  if (const auto known = directories.unusable.find(where.path); known != directories.unusable.end()) {
    out.disk.fault = known->second;
    co_return out;
  }
  const Result<FoundDirectory> found = co_await look_for_superblock(env, where, owner).result();
  if (!found) out.error = found.error().code;
  if (!found && found.error().code == Errc::corrupt && !where.raw) {
    out.disk.fault = fmt::format(
        "{} has a damaged superblock: empty this directory only, and `claudefs server --pair-devices` with "
        "the "
        "same options lets the node make its shards anew",
        where.path);
  } else if (!found) {
    out.disk.fault = found.error().text;
  } else if (!found->superblock) {
    out.is_empty = found->names.empty();
    if (!out.is_empty) out.disk.fault = not_ours(where.path, found->names.front()).text;
  } else if (found->superblock->device_class != DeviceClass::data || !found->superblock->partner) {
    out.disk.fault = fmt::format(
        "{} has a journal, a Raft log and metadata of node {}, as {} has: empty the one "
        "that is older, or give only one of them",
        where.path, owner.node, directories.home().path);
  } else if (const DeviceId partner = *found->superblock->partner;
             partner != home.device && std::ranges::count(disks_of(home), partner) == 0) {
    co_return fail(of_another_time(where.path, directories, owner.node));
  } else {
    out.disk.superblock = found->superblock;
    out.has_shards = !found->names.empty();
  }
  co_return out;
}

Task<Result<std::vector<SeenDisk>>> look_at_disks(runtime::Env& env, DeviceDirectories directories,
                                                  Owner owner, Superblock home) {
  std::vector<SeenDisk> out;
  std::map<DeviceId, std::string> found;
  for (const DevicePath& where : directories.data_disks()) {
    if (out.empty() && !directories.has_fast())
      out.push_back({{where, home, ""}});
    else
      out.push_back(co_await look_at_disk(env, where, directories, owner, home));
    if (!out.back().disk.superblock) continue;
    const auto [other, fresh] = found.try_emplace(out.back().disk.superblock->device, where.path);
    if (!fresh)
      co_return fail(
          Errc::invalid_argument,
          fmt::format("{} and {} are the same data disk, or one is a copy of the other: give only one",
                      other->second, where.path));
  }
  co_return out;
}

// A disk that was away while the home changed learns what it missed.
Task<Result<void>> bring_up_to_date(runtime::Env& env, DataDisk& disk, Superblock home) {
  Superblock& known = *disk.superblock;
  if (known.partner == home.device && known.format >= home.format) co_return Result<void>();
  known.partner = home.device;
  known.format = std::max(known.format, home.format);
  co_return co_await write_superblock(env, disk.where, known).result();
}

Task<Result<void>> format_disk(runtime::Env& env, DataDisk& disk, Superblock home) {
  Superblock fresh = home;
  fresh.device_class = DeviceClass::data;
  fresh.device = draw_id(env);
  fresh.partner = home.device;
  fresh.disks.clear();
  co_await write_superblock(env, disk.where, fresh);
  disk.superblock = fresh;
  log::info("store", "a new data disk was formatted", {log::kv("directory", disk.where.path)});
  co_return Result<void>();
}

// For a directory that is not given as the home.
Error is_home(const std::string& path, const DeviceDirectories& directories, NodeId node) {
  return {Errc::not_configured,
          fmt::format(
              "{} has the journal, Raft log and metadata of node {}, and {} is empty: give {} as the first "
              "--data, without --fast",
              path, node, directories.home().path, path)};
}

std::string not_mounted(const std::string& path, NodeId node) {
  return fmt::format(
      "{} is empty, and a data disk of node {} is missing: mount it there; if it is lost, "
      "`claudefs server --pair-devices` with the same options puts the empty directory in its "
      "place",
      path, node);
}

Task<Result<void>> use_disk(runtime::Env& env, SeenDisk& seen, Superblock home, bool may_format) {
  if (seen.disk.superblock) co_return co_await bring_up_to_date(env, seen.disk, home).result();
  if (!seen.is_empty) co_return Result<void>();
  if (may_format) co_return co_await format_disk(env, seen.disk, home).result();
  seen.disk.fault = not_mounted(seen.disk.where.path, home.node);
  co_return Result<void>();
}

}  // namespace

DeviceId draw_id(runtime::Env& env) {
  DeviceId out;
  env.random().fill_secret(out);
  return out;
}

Error not_ours(const std::string& directory, const std::string& name) {
  return {Errc::invalid_argument,
          fmt::format("{} holds {} but no superblock: it is not a data directory, and will not be made "
                      "one; give an empty directory",
                      directory, name)};
}

bool has_several(const DeviceDirectories& directories, const Result<FoundDirectory>& home) {
  return !directories.more.empty() || (home && home->superblock && !home->superblock->disks.empty());
}

Task<Result<Devices>> open_data_disks(runtime::Env& env, DeviceDirectories directories, Owner owner,
                                      Home home, bool replace) {
  const bool has_fast = directories.has_fast();
  std::vector<SeenDisk> seen = co_await look_at_disks(env, directories, owner, home.superblock);
  std::vector<DeviceId> missing = disks_of(home.superblock);
  for (const SeenDisk& one : seen) {
    if (one.disk.superblock) std::erase(missing, one.disk.superblock->device);
    home.has_run = home.has_run || one.has_shards;
  }
  // Before the first run nothing can be lost, so whatever is wrong is a mistake in the options.
  for (const SeenDisk& one : seen)
    if (!home.has_run && !one.disk.fault.empty()) co_return fail(one.error, one.disk.fault);
  const bool may_format =
      missing.empty() || replace || !home.has_run || CFS_MUTANT(store_formats_unmounted_disk);

  Devices out;
  std::vector<DeviceId> named;
  bool all_there = true;
  for (SeenDisk& one : seen) {
    const bool is_home = &one == &seen.front() && !has_fast;
    Result<void> used;
    if (!is_home) used = co_await use_disk(env, one, home.superblock, may_format).result();
    if (!used) one.disk = {one.disk.where, std::nullopt, used.error().text};
    if (one.disk.superblock) named.push_back(one.disk.superblock->device);
    all_there = all_there && one.disk.superblock;
    if (!one.disk.superblock)
      log::error("store", "the node runs without one of its data disks; what it held is made anew",
                 {log::kv("directory", one.disk.where.path), log::kv("why", one.disk.fault)});
    out.disks.push_back(std::move(one.disk));
  }
  if (named.empty())
    co_return fail(seen.front().error == Errc::corrupt ? Errc::corrupt : Errc::not_found,
                   out.disks.front().fault);
  // Those that are missing may come back, unless the operator has taken them off the list.
  if (!all_there && !replace) named.insert(named.end(), missing.begin(), missing.end());
  if (all_there && !replace && !missing.empty())
    log::warn("store", "a data disk is not on the node's list any more; what it held is made anew",
              {log::kv("disks", missing.size())});

  Superblock updated = home.superblock;
  name_disks(updated, std::move(named));
  if (updated != home.superblock) co_await write_superblock(env, directories.home(), updated);
  if (has_fast)
    out.fast = updated;
  else
    out.disks.front().superblock = updated;
  co_return out;
}

Task<Result<void>> check_never_ran(runtime::Env& env, DeviceDirectories directories, Owner owner) {
  // If the first data disk was the home so far, the caller says what to do.
  const auto first = co_await look_for_superblock(env, directories.at(DeviceClass::data), owner).result();
  if (first && first->superblock && !first->superblock->partner) co_return Result<void>();
  for (const DevicePath& where : directories.more) {
    const Result<FoundDirectory> found = co_await look_for_superblock(env, where, owner).result();
    if (!found || !found->superblock) continue;
    const std::string home = directories.home().path;
    if (!found->superblock->partner) co_return fail(is_home(where.path, directories, owner.node));
    co_return fail(
        Errc::not_found,
        fmt::format(
            "{} is empty, but node {} has a device with its journal, Raft log and metadata: mount it "
            "there; if it is lost, `claudefs server --pair-devices` with the same options puts the empty "
            "directory in its place, and the node learns again what it forgot",
            home, owner.node));
  }
  co_return Result<void>();
}

// Updates the surviving disks first. From then on the old home is refused, even if it turns up again.
Task<Result<void>> replace_home(runtime::Env& env, DeviceDirectories directories, Owner owner) {
  Superblock home{.cluster = owner.cluster, .node = owner.node, .device = draw_id(env)};
  if (directories.has_fast()) home.device_class = DeviceClass::fast;
  std::vector<DeviceId> survivors;
  for (const DevicePath& where : directories.data_disks()) {
    if (where.path == directories.home().path) continue;
    const FoundDirectory found = co_await look_for_superblock(env, where, owner);
    if (!found.superblock) continue;
    Superblock disk = *found.superblock;
    if (!disk.partner) co_return fail(is_home(where.path, directories, owner.node));
    home.format = std::max(home.format, disk.format);
    disk.partner = home.device;
    co_await write_superblock(env, where, disk);
    survivors.push_back(disk.device);
  }
  if (survivors.empty())
    co_return fail(
        Errc::not_configured,
        fmt::format("{} is empty, and so are the data disks: start the server without --pair-devices, "
                    "and it formats them",
                    directories.home().path));
  CFS_PROBE(store_home_replaced, "the lost home of a node with several data disks is replaced");
  if (directories.has_fast())
    home.partner = survivors.front();
  else
    survivors.push_back(home.device);
  name_disks(home, std::move(survivors));
  co_return co_await write_superblock(env, directories.home(), home).result();
}

}  // namespace detail
}  // namespace claudefs::store
