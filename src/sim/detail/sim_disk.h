// A node's disk. It survives crashes of the node, but then loses what was not flushed or synced.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>

#include "sim/detail/sim_executor.h"
#include "sim/detail/sim_inode.h"
#include "sim/disk_image.h"
#include "sim/node.h"

namespace claudefs::sim {

class SimDisk final : public runtime::Disk {
 public:
  SimDisk(Node& node, u64 seed) : node_(node), stream_(seed, "disk", node.index()) {}
  runtime::Task<Result<std::unique_ptr<runtime::File>>> open(std::string path,
                                                             runtime::OpenMode mode) override;
  runtime::Task<Result<void>> remove(std::string path) override;
  runtime::Task<Result<void>> rename(std::string from, std::string to) override;
  runtime::Task<Result<void>> make_directory(std::string path) override;
  runtime::Task<Result<std::vector<std::string>>> list(std::string path) override;
  runtime::Task<Result<void>> sync_directory(std::string path) override;
  runtime::Task<Result<runtime::DiskSpace>> space(std::string path) override;

  void crash();
  void wipe(const std::string& directory);  // "": everything
  void lie_about_flushes() { lies_ = true; }
  void break_below(const std::string& directory) { broken_ = directory; }
  void stall_below(const std::string& directory, runtime::Duration time) {
    stalled_ = directory;
    stalled_until_ = node_.world().now() + time;
  }
  // Fails if the path lies on a disk that has died.
  Result<void> check_works(const std::string& path) const;
  void misdirect_writes(u32 per_million) { misdirected_write_ = per_million; }
  void fill(std::optional<u64> free);
  void set_hole_punching(bool supported) { punches_holes_ = supported; }
  u64 free() const;
  std::shared_ptr<SimInode> find(const std::string& path) const;
  std::vector<std::string> files() const;
  void fail_flushes(unsigned count) { failing_flushes_ = count; }
  u64 used() const;

  void add_device(const std::string& path, u64 bytes);
  DiskImage image() const;
  void load(const DiskImage& image);
  void watch(std::function<void()> watcher) { watcher_ = std::move(watcher); }

 private:
  friend class SimFile;
  friend class DiskImage;
  using Inode = std::shared_ptr<SimInode>;
  using Names = std::map<std::string, Inode>;
  // A change of names that is not durable yet.
  struct NameChange {
    u64 order = 0;
    std::string from;  // renamed or removed name; empty for a creation
    std::string to;    // new name; empty for a removal
    Inode inode;       // only for a creation
  };
  // `names` maps names to inodes of either kind.
  template <class Held>
  static void apply(std::map<std::string, Held>& names, const std::string& from, const std::string& to,
                    Held inode) {
    if (!from.empty()) {
      const auto found = names.find(from);
      if (found != names.end()) {
        inode = found->second;
        names.erase(found);
      }
    }
    if (!to.empty() && inode) names[to] = inode;
  }
  static std::set<std::string> directories_of(const std::string& from, const std::string& to);
  void change_names(std::string from, std::string to, Inode created);
  u64 next_order() { return ++order_; }
  // Call this after every change of the disk.
  void changed() {
    if (watcher_) watcher_();
  }
  bool is_directory(const std::string& path) const;
  bool has_entries(const std::string& path) const;
  runtime::Duration rest_of_stall(const std::string& path) const;
  auto delay(const std::string& path = {}) {
    const FaultOptions& faults = node_.disk_faults();
    runtime::Duration time = stream_.between_times(faults.disk_delay_min, faults.disk_delay_max);
    if (stream_.chance(faults.slow_io)) {
      node_.world().count_fault("slow I/O");
      time *= 100;
    }
    if (stream_.chance(faults.hung_io)) {
      node_.world().count_fault("hung I/O");
      time = stream_.between_times(std::chrono::seconds(1), std::chrono::seconds(30));
    }
    return running_executor(node_).sleep(time + rest_of_stall(path));
  }

  Node& node_;
  RandomStream stream_;
  Names names_;
  Names durable_names_;
  std::vector<NameChange> pending_;
  std::set<std::string> directories_;  // always durable
  unsigned failing_flushes_ = 0;
  bool punches_holes_ = true;
  u64 order_ = 0;
  std::function<void()> watcher_;
  bool lies_ = false;
  std::string broken_;   // a directory, or empty
  std::string stalled_;  // likewise
  runtime::Instant stalled_until_{};
  u32 misdirected_write_ = 0;  // per million
  u64 others_bytes_ = 0;       // space taken by something else than this node's process
};

}  // namespace claudefs::sim
