// One volume on this node: its record, its credential and its mount process. docs/formats/csi.md
#pragma once

#include <map>

#include "host.h"
#include "names.h"

namespace claudefs::csi {

struct NodeSettings {
  fs::path claudefs, state;
  fs::path cluster;               // mounts use this file; empty: each volume has its own credential
  std::vector<fs::path> cgroups;  // of mount processes
};

struct Target {
  bool read_only = false;
  std::string group;
};

// A change needs the volume's lock. The record is written before a mount is made, and the mount table says
// what exists.
class Staged {
 public:
  Staged(const NodeSettings& settings, const std::string& volume_id);
  static std::vector<std::string> all(const NodeSettings& settings);  // their volume IDs
  void save() const;
  // Deletes the credential and the log of a volume that was unstaged long ago.
  void expire() const;

  // Uses the token of an attachment, unless that was done before.
  void enroll(const TextMap& context, const std::string& private_key, Deadline deadline);
  bool is_mounted() const;
  bool has_process() const;
  // Mounts the volume, unless a live mount is there. Replaces a dead one, also at the targets.
  void ensure_mounted(Deadline deadline);
  void repair_targets(Deadline deadline) const;
  void bind(const std::string& path, Deadline deadline) const;
  // Hands the mount to this driver's claudefs, if another one serves it.
  void upgrade(Deadline deadline);
  // Succeeds only when all writes are durable. Reports a loss once, as DATA_LOSS.
  void unmount(Deadline deadline);
  Outcome probe(bool whole_volume, Deadline deadline) const;

  std::string staging;  // empty: it is not staged
  std::string options;
  std::map<std::string, Target> targets;
  std::string loss;  // why writes may have been lost since it was staged

 private:
  Command claudefs(std::vector<std::string> words) const;
  std::string executable_stamp() const;
  void check_volume_id(Deadline deadline) const;
  void wait_for_exit(Deadline deadline) const;
  void mount(Deadline deadline);
  bool must_replace(Deadline deadline);
  bool collect_upgrade();

  const NodeSettings& settings_;
  std::string id_;
  Handle handle_;
  fs::path directory_;
  std::string credential_;          // the name of the newest one
  std::string mounted_credential_;  // the one that the mount process has
  std::string executable_;
};

bool is_claudefs(const Mounted& mount);
// Removes one mount without asking its file system.
void unmount_top(const std::string& path);

}  // namespace claudefs::csi
