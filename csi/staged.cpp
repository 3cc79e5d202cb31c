#include "staged.h"

#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <nlohmann/json.hpp>
#include <sstream>
#include <thread>

#include "sealing.h"
#include "upgrade.h"

namespace claudefs::csi {
namespace {

using namespace std::chrono_literals;
constexpr int kRecordVersion = 1;
constexpr auto kCredentialKept = 7 * 24h;  // Kubernetes may stage a volume again without attaching it again
constexpr std::uint64_t kDefaultCacheBytes = 64 << 20, kMinCacheBytes = 1 << 20;
constexpr const char* kStillUpgrading = "the mount's upgrade has not ended: see `claudefs status`";
constexpr const char* kCrashed = "the mount process died, so writes that were not synced may be lost";
constexpr const char* kRevoked = "the volume was detached while it was mounted, so writes may be lost";

std::string seconds_until(Deadline deadline) {
  return std::to_string(std::max<long>((deadline - Clock::now()) / 1s - 1, 1));
}

std::string first_address_in(const fs::path& cluster_file) {
  std::istringstream lines(read_file(cluster_file));
  for (std::string line, key; std::getline(lines, line);) {
    const std::size_t quote = line.find('"');
    if (std::istringstream(line) >> key && key == "address" && quote != line.npos)
      return line.substr(quote + 1, line.find('"', quote + 1) - quote - 1);
  }
  throw Failure(Code::FAILED_PRECONDITION, "cannot read a node's address from " + cluster_file.string());
}

nlohmann::json read_record(const fs::path& directory) {
  const nlohmann::json record = nlohmann::json::parse(read_file(directory / "record.json"), nullptr, false);
  require(record.is_object() && record.value("version", 0) == kRecordVersion,
          directory.string() + "/record.json is damaged, or from a newer driver", Code::FAILED_PRECONDITION);
  return record;
}

}  // namespace

bool is_claudefs(const Mounted& mount) { return mount.type == "fuse.claudefs"; }

void unmount_top(const std::string& path) {
  if (::umount2(path.c_str(), UMOUNT_NOFOLLOW) == 0) return;
  checked(errno == EBUSY ? ::umount2(path.c_str(), UMOUNT_NOFOLLOW | MNT_DETACH) : -1, "unmount " + path);
}

Staged::Staged(const NodeSettings& settings, const std::string& volume_id)
    : settings_(settings),
      id_(volume_id),
      handle_(Handle::parse(volume_id).value_or(Handle())),
      directory_(settings.state / "volumes" / digest(volume_id, 32)) {
  if (!fs::exists(directory_ / "record.json")) return;
  const nlohmann::json record = read_record(directory_);
  staging = record.at("staging");
  options = record.at("options");
  loss = record.at("loss");
  credential_ = record.at("credential");
  mounted_credential_ = record.at("mounted_credential");
  executable_ = record.at("executable");
  for (const nlohmann::json& target : record.at("targets"))
    targets[target.at("path")] = {target.at("read_only"), target.at("group")};
}

std::vector<std::string> Staged::all(const NodeSettings& settings) {
  std::vector<std::string> ids;
  for (const fs::directory_entry& entry : fs::directory_iterator(settings.state / "volumes")) {
    try {
      ids.push_back(read_record(entry).at("volume_id"));
    } catch (const Failure&) {
      continue;  // calls for that volume report it
    }
  }
  return ids;
}

void Staged::save() const {
  nlohmann::json record = {{"version", kRecordVersion},
                           {"volume_id", id_},
                           {"staging", staging},
                           {"options", options},
                           {"loss", loss},
                           {"executable", executable_},
                           {"credential", credential_},
                           {"mounted_credential", mounted_credential_}};
  record["targets"] = nlohmann::json::array();
  for (const auto& [path, target] : targets)
    record["targets"].push_back({{"path", path}, {"read_only", target.read_only}, {"group", target.group}});
  fs::create_directories(directory_);
  replace_file(directory_ / "record.json", record.dump(1) + "\n");
}

void Staged::expire() const {
  if (!staging.empty() ||
      fs::file_time_type::clock::now() - fs::last_write_time(directory_) < kCredentialKept)
    return;
  for (const fs::directory_entry& file : fs::directory_iterator(directory_)) fs::remove(file);
  fs::remove(directory_);
}

Command Staged::claudefs(std::vector<std::string> words) const {
  words.insert(words.begin(), settings_.claudefs);
  // Pods with hostNetwork could reach an abstract socket, and through it the whole volume.
  return {.words = std::move(words),
          .variables = {"CLAUDEFS_MOUNT_SOCKETS=" + fs::absolute(settings_.state / "sockets").string()},
          .cgroups = settings_.cgroups};
}

std::string Staged::executable_stamp() const {
  struct stat file{};
  checked(::stat(settings_.claudefs.c_str(), &file), settings_.claudefs);
  return std::to_string(file.st_size) + " " + std::to_string(file.st_mtime);
}

void Staged::enroll(const TextMap& context, const std::string& private_key, Deadline deadline) {
  if (!settings_.cluster.empty()) return;
  require(context.count("sealed-token-1") != 0 && context.count("addresses") != 0,
          "the volume is not attached to this node: the CSIDriver needs attachRequired",
          Code::FAILED_PRECONDITION);
  const std::string name = digest(context.at("sealed-token-1"), 16) + ".toml";
  const fs::path file = directory_ / name;
  save();
  std::istringstream addresses(context.at("addresses"));
  std::string errors;
  for (std::string address; !fs::exists(file) && Clock::now() < deadline && addresses >> address;) {
    Command command = claudefs({"enroll", "--out", file, "--", address});
    command.variables = {"CLAUDEFS_TOKEN=" + unseal(context.at("sealed-token-1"), private_key)};
    errors += " " + run(command, deadline).output;
  }
  require(fs::exists(file), "cannot enroll:" + errors + "; a pod on another node gets a new token",
          Code::UNAVAILABLE);
  credential_ = name;
}

bool Staged::is_mounted() const {
  const std::vector<Mounted> here = mounts_at(staging);
  require(std::ranges::all_of(here, is_claudefs), "another file system is mounted at " + staging,
          Code::FAILED_PRECONDITION);
  return !here.empty();
}

bool Staged::has_process() const {
  const std::string pid = read_line(directory_ / "pid");
  // The number may have been reused. A zombie has no command line.
  return parse_count(pid) && read_file("/proc/" + pid + "/cmdline").find(staging + '\0') != std::string::npos;
}

Outcome Staged::probe(bool whole_volume, Deadline deadline) const {
  return run({{"/proc/self/exe", "probe", staging, whole_volume ? "" : handle_.directory}}, deadline);
}

// A volume's own credential names its ID, so that only a shared cluster file needs this.
void Staged::check_volume_id(Deadline deadline) const {
  const std::string listed =
      must_run(claudefs({"volume", "list", "--json", "--cluster", settings_.cluster}), deadline);
  for (const nlohmann::json& volume : nlohmann::json::parse(listed))
    if (volume.at("name") == handle_.name && volume.at("state") == "active" &&
        (!handle_.id || volume.at("id") == *handle_.id))
      return;
  throw Failure(Code::NOT_FOUND, "there is no volume '" + id_ + "'");
}

void Staged::wait_for_exit(Deadline deadline) const {
  for (; has_process(); std::this_thread::sleep_for(20ms))
    require(Clock::now() < deadline,
            "the volume is unmounted, but a program still uses it or its writes are pending",
            Code::UNAVAILABLE);
}

void Staged::mount(Deadline deadline) {
  wait_for_exit(deadline);
  if (!settings_.cluster.empty()) check_volume_id(deadline);
  const fs::path cluster = settings_.cluster.empty() ? directory_ / credential_ : settings_.cluster;
  const std::string memory =
      std::to_string(std::clamp(memory_limit(settings_.cgroups) / 32, kMinCacheBytes, kDefaultCacheBytes));
  mounted_credential_ = credential_;
  executable_ = executable_stamp();
  save();
  for (const fs::directory_entry& file : fs::directory_iterator(directory_))
    if (file.path().extension() == ".toml" && file.path() != cluster) fs::remove(file);
  fs::create_directories(staging);
  // A mount over io_uring could not be handed over.
  must_run(claudefs({"mount", "--cluster", cluster, "--cache", memory, "--dirty", memory, "--log-file",
                     directory_ / "log", "--pid-file", directory_ / "pid", "--timeout",
                     seconds_until(deadline), "-o", "uring=off,nosuid,nodev" + options, "--",
                     first_address_in(cluster) + "/" + handle_.name, staging}),
           deadline);
}

// Only an error proves that a mount is dead. One that is slow may have writes to commit.
bool Staged::must_replace(Deadline deadline) {
  const Outcome probed = probe(true, std::min(deadline, Clock::now() + 30s));
  require(probed.status.has_value(), "the mount does not answer: see `claudefs status`", Code::UNAVAILABLE);
  const bool is_dead = probed.status == ENOTCONN || probed.status == ECONNABORTED;
  const bool is_revoked = probed.status == EACCES && credential_ != mounted_credential_;
  if (!is_dead && !is_revoked) {
    require(probed.status == 0, "the mount fails: " + probed.output,
            probed.status == ESTALE ? Code::NOT_FOUND : Code::UNAVAILABLE);
    return false;
  }
  loss = is_dead ? kCrashed : kRevoked;
  log_line(id_ + ": " + loss + "; mounting again");
  save();
  return true;
}

void Staged::ensure_mounted(Deadline deadline) {
  if (is_mounted() && must_replace(deadline)) must_run(claudefs({"umount", "--force", staging}), deadline);
  if (!is_mounted()) mount(deadline);
  repair_targets(deadline);
}

// The lowest mount stays, because only what is mounted over it propagates into a container.
void Staged::repair_targets(Deadline deadline) const {
  const std::vector<Mounted> live = mounts_at(staging);
  require(!live.empty(), "the mount has ended at once: see " + (directory_ / "log").string(),
          Code::UNAVAILABLE);
  for (const auto& [path, target] : targets) {
    const std::vector<Mounted> here = mounts_at(path);
    if (here.empty() || here.back().device == live.back().device) continue;
    if (here.size() > 1) unmount_top(path);
    bind(path, deadline);
  }
}

void Staged::bind(const std::string& path, Deadline deadline) const {
  const Target& target = targets.at(path);
  const Outcome done =
      run({{"/proc/self/exe", "bind", staging, handle_.directory, path, target.read_only ? "ro" : "rw",
            target.group, id_.starts_with(kOwnPrefix) ? "own" : "foreign"}},
          deadline);
  require(done.status.has_value(), "the mount does not answer: see `claudefs status`", Code::UNAVAILABLE);
  require(done.status == 0, done.output, done.status == ENOENT ? Code::NOT_FOUND : Code::FAILED_PRECONDITION);
  if (!done.output.empty()) log_line(id_ + ": " + done.output);
}

bool Staged::collect_upgrade() {
  return csi::collect_upgrade(directory_, [this] {
    if (loss.empty())
      loss = "the mount's upgrade has not confirmed its writes, so they may be lost: see " +
             (directory_ / "log").string();
    save();
  });
}

void Staged::upgrade(Deadline deadline) {
  if (executable_ == executable_stamp() || !is_mounted()) return;
  require(collect_upgrade(), kStillUpgrading, Code::UNAVAILABLE);
  Command command = claudefs({staging});
  command.words.insert(command.words.begin(), {"/proc/self/exe", "upgrade", directory_});
  command.must_finish = true;
  const Outcome done = run(command, deadline);
  collect_upgrade();
  require(done.status.has_value(), kStillUpgrading, Code::DEADLINE_EXCEEDED);
  require(done.status == 0, done.output, Code::UNAVAILABLE);
  executable_ = executable_stamp();
  save();
  log_line(id_ + ": the mount is upgraded");
}

void Staged::unmount(Deadline deadline) {
  require(collect_upgrade(), kStillUpgrading, Code::UNAVAILABLE);
  if (is_mounted()) {
    constexpr int kRevokedStatus = 4;
    const Outcome done = run(
        claudefs({"umount", "--detailed-status", "--timeout", seconds_until(deadline), staging}), deadline);
    // Unlike an outage or another refusal, a revocation is final.
    const bool is_revoked = done.status == kRevokedStatus;
    if (is_revoked)
      loss = kRevoked;
    else if (done.status == kMayBeLostStatus)
      loss = done.output;
    else if (done.status != 0 && !is_mounted())
      loss = "the mount has not confirmed its last writes, so they may be lost: see " +
             (directory_ / "log").string();
    if (!loss.empty()) save();
    if (is_revoked) must_run(claudefs({"umount", "--force", staging}), deadline);
    require(!is_mounted(), "the volume stays mounted until its writes are durable; " + done.output,
            Code::UNAVAILABLE);
  }
  // This detaches the copies that unrelated containers have inherited.
  if (has_process() && ::rmdir(staging.c_str()) == 0) ::mkdir(staging.c_str(), 0750);
  wait_for_exit(deadline);
  const std::string lost = std::exchange(loss, "");
  staging.clear();
  targets.clear();
  save();
  require(lost.empty(), lost, Code::DATA_LOSS);
}

}  // namespace claudefs::csi
