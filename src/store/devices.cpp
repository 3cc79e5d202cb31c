#include "store/devices.h"

#include <algorithm>

#include <fmt/format.h>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "store/detail/data_disks.h"

namespace claudefs::store {

namespace {
using namespace detail;
using runtime::Task;

// These are in the fast directory if there is one. Sorted.
constexpr std::string_view kLogs[] = {"journal", "meta", "raft"};

struct Found {
  FoundDirectory data, fast;
};

Result<void> check_class(const FoundDirectory& found, const DeviceDirectories& directories,
                         DeviceClass wanted) {
  if (!found.superblock || found.superblock->device_class == wanted) return {};
  return fail(
      Errc::not_configured,
      fmt::format("--{} {} is the {} device of node {}: were --data and --fast swapped?", name_of(wanted),
                  directories.of(wanted), name_of(found.superblock->device_class), found.superblock->node));
}

Task<Result<Found>> look_at_both(runtime::Env& env, DeviceDirectories directories, Owner owner) {
  if (directories.data == directories.fast)
    co_return fail(Errc::invalid_argument,
                   fmt::format("--data and --fast are the same directory, {}: give one device only, or two",
                               directories.data));
  Found out;
  out.data = co_await look_for_superblock(env, directories.at(DeviceClass::data), owner);
  out.fast = co_await look_for_superblock(env, directories.at(DeviceClass::fast), owner);
  co_await check_class(out.data, directories, DeviceClass::data);
  co_await check_class(out.fast, directories, DeviceClass::fast);
  co_return out;
}

// Checks that directories without a superblock are empty.
Result<void> check_empty_ones(const Found& found, const DeviceDirectories& directories) {
  if (!found.data.superblock && !found.data.names.empty())
    return fail(not_ours(directories.data, found.data.names.front()));
  if (!found.fast.superblock && !found.fast.names.empty())
    return fail(not_ours(directories.fast, found.fast.names.front()));
  return {};
}

Devices devices_of(const DeviceDirectories& directories, const Superblock& data,
                   std::optional<Superblock> fast = {}) {
  Devices out;
  out.disks.push_back({directories.at(DeviceClass::data), data, ""});
  out.fast = std::move(fast);
  return out;
}

// Updates the surviving device first. From then on the old device is refused, even if it turns up again
// before the new one is formatted. Each attempt takes a new id, so that two devices never have the same.
Task<Result<Devices>> give_partner(runtime::Env& env, DeviceDirectories directories, Superblock survivor) {
  Superblock fresh = survivor;
  const bool lacks_fast = survivor.device_class == DeviceClass::data;
  fresh.device_class = lacks_fast ? DeviceClass::fast : DeviceClass::data;
  fresh.device = draw_id(env);
  fresh.partner = survivor.device;
  survivor.partner = fresh.device;
  co_await write_superblock(env, directories.at(survivor.device_class), survivor);
  co_await write_superblock(env, directories.at(fresh.device_class), fresh);
  co_return lacks_fast ? devices_of(directories, survivor, fresh) : devices_of(directories, fresh, survivor);
}

Task<Result<Devices>> open_one(runtime::Env& env, DeviceDirectories directories, Owner owner) {
  co_await check_choice(directories);
  const FoundDirectory found = co_await look_for_superblock(env, directories.at(DeviceClass::data), owner);
  if (!found.superblock) {
    if (!found.names.empty()) co_return fail(not_ours(directories.data, found.names.front()));
    const Superblock fresh{.cluster = owner.cluster, .node = owner.node, .device = draw_id(env)};
    co_await write_superblock(env, directories.at(DeviceClass::data), fresh);
    co_return devices_of(directories, fresh);
  }
  co_await check_class(found, directories, DeviceClass::data);
  if (found.superblock->partner)
    co_return fail(
        Errc::not_configured,
        fmt::format("{} holds the shards of node {} only: its journal, Raft log and metadata are on "
                    "a fast device; give that as --fast",
                    directories.data, owner.node));
  co_return devices_of(directories, *found.superblock);
}

// For the case that only one of the two has a superblock.
Error missing(const DeviceDirectories& directories, DeviceClass lost, NodeId node) {
  const bool fast = lost == DeviceClass::fast;
  return {Errc::not_found,
          fmt::format(
              "{} is empty, but node {} has a {} device with its {}: check the path, or "
              "mount it there; if it is lost, `claudefs "
              "server --pair-devices` with the same options puts the empty directory in its place, and "
              "the node {} from the others",
              directories.of(lost), node, name_of(lost), fast ? "journal, Raft log and metadata" : "shards",
              fast ? "learns again what it forgot" : "makes its shards anew")};
}

Result<void> check_pair(const Found& found, const DeviceDirectories& directories, NodeId node) {
  const Superblock& data = *found.data.superblock;
  const Superblock& fast = *found.fast.superblock;
  if (data.partner == fast.device && fast.partner == data.device) return {};
  return fail(
      Errc::wrong_node,
      fmt::format("{} and {} are devices of node {}, but not of the same time: one was replaced since. "
                  "Give the right one, or empty the old one and run `claudefs server --pair-devices` "
                  "with the same options",
                  directories.data, directories.fast, node));
}

// For the case that Raft log and journal are still in the data directory.
Error not_split(const DeviceDirectories& directories, NodeId node) {
  return {Errc::not_configured,
          fmt::format(
              "node {} has one device, {}, so far: start it without --fast, or move journal, meta and raft "
              "from there to {} and run `claudefs server --pair-devices` with the same options",
              node, directories.data, directories.fast)};
}

Task<Result<Devices>> open_two(runtime::Env& env, DeviceDirectories directories, Owner owner) {
  const Found found = co_await look_at_both(env, directories, owner);
  const bool data = found.data.superblock.has_value();
  const bool fast = found.fast.superblock.has_value();
  if (data && !found.data.superblock->partner && (fast || !found.data.names.empty()))
    co_return fail(not_split(directories, owner.node));
  co_await check_empty_ones(found, directories);
  if (data && fast) {
    if (!CFS_MUTANT(store_partner_not_checked)) co_await check_pair(found, directories, owner.node);
    co_return devices_of(directories, *found.data.superblock, found.fast.superblock);
  }
  if (!data && !fast) {
    Superblock fresh{.cluster = owner.cluster, .node = owner.node, .device = draw_id(env)};
    // Nobody can tell whether a node has run with an empty raw device, so format that one last.
    if (directories.raw_data) fresh.device_class = DeviceClass::fast;
    co_return co_await give_partner(env, directories, fresh);
  }
  const FoundDirectory& survivor = data ? found.data : found.fast;
  // The first formatting was interrupted, so nothing can be lost.
  if (survivor.names.empty() || CFS_MUTANT(store_partner_not_checked)) {
    CFS_PROBE(store_pairing_resumed, "an interrupted formatting of two devices is taken up again");
    co_return co_await give_partner(env, directories, *survivor.superblock);
  }
  co_return fail(missing(directories, data ? DeviceClass::fast : DeviceClass::data, owner.node));
}

// True if exactly `journal`, `meta` and `raft` were moved from the data directory.
bool is_moved(const Found& found) {
  return std::ranges::equal(found.fast.names, kLogs) &&
         std::ranges::none_of(found.data.names, [](const std::string& name) {
           return std::ranges::find(kLogs, name) != std::end(kLogs);
         });
}

// Writes the superblock of the fast device first. If the second write never happens, the fast device names
// the data device, and that one names none. A later call recognizes this and goes on.
Task<Result<void>> pair_moved(runtime::Env& env, DeviceDirectories directories, Found found) {
  Superblock data = *found.data.superblock;
  Superblock fast = data;
  if (found.fast.superblock) {
    if (found.fast.superblock->partner != data.device) co_return check_pair(found, directories, data.node);
    fast = *found.fast.superblock;
  } else {
    fast.device_class = DeviceClass::fast;
    fast.device = draw_id(env);
    fast.partner = data.device;
    co_await write_superblock(env, directories.at(DeviceClass::fast), fast);
  }
  data.partner = fast.device;
  data.disks.clear();  // the fast device names them now
  co_return co_await write_superblock(env, directories.at(DeviceClass::data), data).result();
}
}  // namespace

Result<void> check_choice(const DeviceDirectories& directories) {
  if (!directories.raw_data || directories.has_fast()) return {};
  return fail(Errc::not_configured,
              fmt::format("{} is a raw device, which holds shards and nothing else: give a directory for the "
                          "node's journal, Raft log and metadata as --fast",
                          directories.data));
}

namespace {
// For a node with one data disk.
Task<Result<Devices>> open_one_disk(runtime::Env& env, DeviceDirectories directories, Owner owner) {
  if (!directories.has_fast()) return open_one(env, std::move(directories), owner);
  return open_two(env, std::move(directories), owner);
}

// Checks that the home is one: with several data disks, people may give them in another order.
Result<Home> take_home(const FoundDirectory& found, const DeviceDirectories& directories) {
  const DeviceClass wanted = directories.has_fast() ? DeviceClass::fast : DeviceClass::data;
  TRY(check_class(found, directories, wanted));
  if (wanted == DeviceClass::data && found.superblock->partner)
    return fail(
        Errc::not_configured,
        fmt::format("{} holds shards of node {} only: give the directory with its journal, Raft log and "
                    "metadata as the first --data, or as --fast if it is a fast device",
                    directories.data, found.superblock->node));
  return Home{*found.superblock, !found.names.empty()};
}
}  // namespace

Task<Result<Devices>> open_devices(runtime::Env& env, DeviceDirectories directories, Owner owner) {
  Result<FoundDirectory> home = co_await look_for_superblock(env, directories.home(), owner).result();
  if (!has_several(directories, home)) co_return co_await open_one_disk(env, directories, owner).result();
  if (home && !home->superblock) {
    co_await check_never_ran(env, directories, owner);
    co_await open_one_disk(env, directories, owner);
    home = co_await look_for_superblock(env, directories.home(), owner).result();
  }
  const Home taken = co_await take_home(co_await std::move(home), directories);
  co_return co_await open_data_disks(env, directories, owner, taken, false).result();
}

namespace {
// For a node with one data disk.
Task<Result<void>> pair_one_disk(runtime::Env& env, DeviceDirectories directories, Owner owner) {
  if (!directories.has_fast())
    co_return fail(Errc::not_configured,
                   "--pair-devices is for a node with two devices: give --fast as well");
  const Found found = co_await look_at_both(env, directories, owner);
  const bool data = found.data.superblock.has_value();
  const bool fast = found.fast.superblock.has_value();
  if (data && !found.data.superblock->partner) {
    if (!is_moved(found)) co_return fail(not_split(directories, owner.node));
    co_return co_await pair_moved(env, directories, found).result();
  }
  co_await check_empty_ones(found, directories);
  if (data && fast) {
    co_await check_pair(found, directories, owner.node);
    co_return fail(Errc::not_configured,
                   fmt::format("{} and {} belong together already: start the server without --pair-devices",
                               directories.data, directories.fast));
  }
  if (!data && !fast)
    co_return fail(
        Errc::not_configured,
        fmt::format("{} and {} are both empty: start the server without --pair-devices, and it formats "
                    "them",
                    directories.data, directories.fast));
  CFS_PROBE(store_device_replaced, "a lost device of two is replaced");
  const auto& present = data ? *found.data.superblock : *found.fast.superblock;
  co_await give_partner(env, directories, present);
  co_return Result<void>();
}
}  // namespace

Task<Result<void>> pair_devices(runtime::Env& env, DeviceDirectories directories, Owner owner) {
  const Result<FoundDirectory> home = co_await look_for_superblock(env, directories.home(), owner).result();
  const auto data = co_await look_for_superblock(env, directories.at(DeviceClass::data), owner).result();
  const bool gets_fast = directories.has_fast() && data && data->superblock && !data->superblock->partner;
  if (gets_fast || !has_several(directories, home))
    co_return co_await pair_one_disk(env, directories, owner).result();
  const FoundDirectory found = co_await home;
  if (!found.superblock) {
    if (!found.names.empty()) co_return fail(not_ours(directories.home().path, found.names.front()));
    co_return co_await replace_home(env, directories, owner).result();
  }
  const Home taken = co_await take_home(found, directories);
  const Devices devices = co_await open_data_disks(env, directories, owner, taken, true);
  for (const DataDisk& disk : devices.disks)
    if (!disk.superblock) co_return fail(Errc::not_configured, disk.fault);
  co_return Result<void>();
}

// A raw device's path may lead to another one by now.
static Task<Result<void>> update_own_superblock(runtime::Env* env, DevicePath where, Superblock superblock) {
  const Result<void> verified = co_await verify_superblock(*env, where, superblock).result();
  if (!verified && (verified.error().code == Errc::not_found || verified.error().code == Errc::wrong_node))
    co_return verified;
  co_return co_await write_superblock(*env, where, superblock).result();
}

Task<Result<Devices>> raise_format(runtime::Env& env, DeviceDirectories directories, Devices devices,
                                   u32 format) {
  // The home comes last, so that its format is never above that of a disk that is there.
  for (std::size_t i = devices.disks.size(); i-- > 0;) {
    DataDisk& disk = devices.disks[i];
    if (!disk.superblock || disk.superblock->format >= format) continue;
    disk.superblock->format = format;
    const Result<void> written = co_await update_own_superblock(&env, disk.where, *disk.superblock).result();
    // A failing disk among several holds up nothing: it gets the format when it is opened again.
    const bool is_needed = devices.disks.size() == 1 || (i == 0 && !devices.fast);
    if (!written && is_needed) co_return fail(written.error());
  }
  if (devices.fast && devices.fast->format < format) {
    devices.fast->format = format;
    co_await update_own_superblock(&env, directories.at(DeviceClass::fast), *devices.fast);
  }
  co_return devices;
}

}  // namespace claudefs::store
