#include "node.h"

#include <unistd.h>

#include <sstream>
#include <thread>

#include "sealing.h"

namespace claudefs::csi {
namespace {

using namespace std::chrono_literals;

// As the mount table has it. The last component may be a mount that hangs, and is not accessed.
std::string table_path(const std::string& what, std::string text) {
  text.erase(text.find_last_not_of('/') + 1);
  const fs::path path = text;
  require(
      path.is_absolute() && path.filename() != "." && path.filename() != ".." && text.find('\0') == text.npos,
      "the " + what + " is missing, or not absolute");
  return fs::weakly_canonical(path.parent_path()) / path.filename();
}

std::string options_of(const api::VolumeCapability& capability, const TextMap& context) {
  std::string options;
  for (const std::string& flag : capability.mount().mount_flags()) options += "," + flag;
  return is_read_only(capability, context) ? options + ",ro" : options;
}

// Returns a target other than `except` at which the volume is mounted, or "".
std::string other_target(const Staged& volume, const std::string& except) {
  for (const auto& [path, target] : volume.targets)
    if (path != except && !mounts_at(path).empty()) return path;
  return "";
}

void add_usage(api::VolumeStats& stats, api::VolumeStats::Usage::Unit unit, std::uint64_t total,
               std::uint64_t free, std::uint64_t available) {
  const auto signed_count = [](std::uint64_t count) {
    return static_cast<std::int64_t>(std::min<std::uint64_t>(count, INT64_MAX));
  };
  api::VolumeStats::Usage& usage = *stats.add_usage();
  usage.set_unit(unit);
  usage.set_total(signed_count(total));
  usage.set_used(signed_count(total - std::min(total, free)));
  usage.set_available(signed_count(available));
}

}  // namespace

Node::Node(NodeSettings settings, std::string name) : settings_(std::move(settings)), name_(std::move(name)) {
  fs::create_directories(settings_.state / "volumes");
  fs::create_directories(settings_.state / "sockets");
  fs::permissions(settings_.state / "sockets", fs::perms::owner_all);
  const fs::path key = settings_.state / "key";
  if (!fs::exists(key)) replace_file(key, make_private_key());
  private_key_ = read_file(key);
}

api::NodeInfo Node::info(const api::Empty&, Deadline) {
  api::NodeInfo out;
  out.set_node_id(settings_.cluster.empty() ? name_.substr(0, 120) + ":" + public_key_of(private_key_)
                                            : name_);
  return out;
}

api::Empty Node::stage(const api::StageRequest& request, Deadline deadline) {
  const std::string& id = request.volume_id();
  require(!id.empty(), "the volume ID is missing");
  const std::string path = table_path("staging path", request.staging_target_path());
  check_capability(request.volume_capability());
  require(Handle::parse(id).has_value(), "a volume ID is NAME[:ID][/DIRECTORY]", Code::NOT_FOUND);
  const std::string options = options_of(request.volume_capability(), request.publish_context());
  const Locks::Held held(changes_, id, deadline);
  Staged volume(settings_, id);
  if (!volume.staging.empty() && volume.is_mounted()) {
    require(volume.staging == path, "the volume is staged at " + volume.staging, Code::FAILED_PRECONDITION);
    require(volume.options == options, "the volume is staged with other options", Code::ALREADY_EXISTS);
  } else {
    require(mounts_at(path).empty(), "something else is mounted at " + path, Code::ALREADY_EXISTS);
  }
  volume.enroll(request.publish_context(), private_key_, deadline);
  volume.staging = path;
  volume.options = options;
  volume.save();
  volume.ensure_mounted(deadline);
  return {};
}

api::Empty Node::unstage(const api::PathRequest& request, Deadline deadline) {
  require(!request.volume_id().empty(), "the volume ID is missing");
  const std::string path = table_path("staging path", request.path());
  const Locks::Held held(changes_, request.volume_id(), deadline);
  Staged volume(settings_, request.volume_id());
  if (volume.staging != path) {
    require(
        mounts_at(path).empty(),
        "the driver has no record of this volume at " + path + ": remove that mount with `claudefs umount`",
        Code::FAILED_PRECONDITION);
    return {};
  }
  const std::string user = other_target(volume, "");
  require(user.empty(), "the volume is still published at " + user, Code::FAILED_PRECONDITION);
  volume.unmount(deadline);
  return {};
}

api::Empty Node::publish(const api::PublishRequest& request, Deadline deadline) {
  require(!request.volume_id().empty(), "the volume ID is missing");
  const std::string path = table_path("target path", request.target_path());
  const api::VolumeCapability& capability = request.volume_capability();
  check_capability(capability);
  require(!request.staging_target_path().empty(), "the staging path is missing", Code::FAILED_PRECONDITION);
  const Target wanted{request.readonly() || is_read_only(capability, request.publish_context()),
                      capability.mount().volume_mount_group()};
  const Locks::Held held(changes_, request.volume_id(), deadline);
  Staged volume(settings_, request.volume_id());
  require(volume.staging == table_path("staging path", request.staging_target_path()),
          "the volume is not staged there", Code::FAILED_PRECONDITION);
  if (capability.access_mode().mode() == api::VolumeCapability::SINGLE_NODE_SINGLE_WRITER)
    require(other_target(volume, path).empty(), "another pod uses this volume", Code::FAILED_PRECONDITION);
  const bool is_bound = !mounts_at(path).empty();
  if (is_bound)
    require(volume.targets.contains(path) && volume.targets[path].read_only == wanted.read_only,
            "another volume, or this one with other options, is mounted at " + path, Code::ALREADY_EXISTS);
  if (!request.publish_context().empty()) volume.enroll(request.publish_context(), private_key_, deadline);
  volume.targets[path] = wanted;
  volume.save();
  volume.ensure_mounted(deadline);
  if (is_bound) return {};
  fs::create_directories(path);
  volume.bind(path, deadline);
  return {};
}

api::Empty Node::unpublish(const api::PathRequest& request, Deadline deadline) {
  require(!request.volume_id().empty(), "the volume ID is missing");
  const std::string path = table_path("target path", request.path());
  const Locks::Held held(changes_, request.volume_id(), deadline);
  Staged volume(settings_, request.volume_id());
  for (std::vector<Mounted> here; !(here = mounts_at(path)).empty(); unmount_top(path))
    require(is_claudefs(here.back()) && path != volume.staging, path + " is no target of this driver",
            Code::FAILED_PRECONDITION);
  // Only rmdir: whatever is in there is somebody's data.
  if (::rmdir(path.c_str()) != 0 && errno != ENOENT) checked(-1, "remove " + path);
  if (volume.targets.erase(path) != 0) volume.save();
  return {};
}

api::VolumeStats Node::stats(const api::PathRequest& request, Deadline deadline) {
  require(!request.volume_id().empty() && !request.path().empty(), "the volume ID or path is missing");
  const Staged volume(settings_, request.volume_id());
  const std::string path = request.path().starts_with('/') ? table_path("volume path", request.path()) : "?";
  require(path == volume.staging || volume.targets.contains(path), "the volume is not at this path",
          Code::NOT_FOUND);
  deadline = std::min(deadline, Clock::now() + 10s);
  Outcome probed;
  if (!volume.is_mounted() || mounts_at(path).empty()) {
    probed = {ENOENT, "it is not mounted"};
  } else {
    try {
      const Locks::Held held(probes_, request.volume_id(), deadline);
      probed = volume.probe(false, deadline);
    } catch (const Failure& failure) {
      if (failure.code != Code::ABORTED) throw;
    }
  }
  std::uint64_t bytes = 0, free = 0, available = 0, inodes = 0, free_inodes = 0;
  if (probed.status == 0)
    std::istringstream(probed.output) >> bytes >> free >> available >> inodes >> free_inodes;
  api::VolumeStats out;  // with usage in any case, because some kubelets ignore a reply without
  add_usage(out, api::VolumeStats::Usage::BYTES, bytes, free, available);
  add_usage(out, api::VolumeStats::Usage::INODES, inodes, free_inodes, free_inodes);
  std::string problem = volume.loss.empty() ? "" : volume.loss + "; restart the pods that use it";
  if (probed.status != 0)
    problem = probed.status ? "the mount fails: " + probed.output
                            : "the mount does not answer: see `claudefs status`";
  out.mutable_volume_condition()->set_abnormal(!problem.empty());
  out.mutable_volume_condition()->set_message(problem.empty() ? "the mount answers" : problem);
  return out;
}

void Node::look_after(const std::string& volume_id) {
  const Locks::Held held(changes_, volume_id, Clock::now());
  const Deadline deadline = Clock::now() + 30s;
  Staged volume(settings_, volume_id);
  if (volume.staging.empty()) return volume.expire();
  if (volume.has_process()) {
    if (!volume.loss.empty() && volume.is_mounted())
      volume.repair_targets(deadline);  // if that was interrupted
    volume.upgrade(deadline);
  } else if (!other_target(volume, "").empty()) {
    volume.ensure_mounted(deadline);
  }
}

void Node::supervise() {
  std::map<std::string, Deadline> postponed;
  for (;; std::this_thread::sleep_for(2s)) {
    std::erase_if(postponed, [](const auto& entry) { return entry.second < Clock::now(); });
    for (const std::string& id : Staged::all(settings_)) {
      try {
        if (!postponed.contains(id)) look_after(id);
      } catch (const std::exception& error) {
        const auto* const failure = dynamic_cast<const Failure*>(&error);
        if (failure != nullptr && failure->code == Code::ABORTED) continue;
        log_line(id + ": " + error.what());
        postponed[id] = Clock::now() + 60s;  // an attempt holds the volume's lock, and may pause its pods
      }
    }
  }
}

}  // namespace claudefs::csi
