// One simulated machine: its Env, and methods by which a test causes faults.
//
// Call these methods outside the node's coroutines (between runs, or from World::after). A crash is:
//   node.crash();       // no coroutine of the node runs any more; its disk loses what a crash loses
//   server.reset();     // the caller destroys the node's objects and scopes
//   node.restart();     // the disk is as the crash left it; make new objects
// Between crash and restart the node's Env does nothing, but destructors may still call close() and notify().
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "runtime/env.h"
#include "sim/disk_image.h"
#include "sim/world.h"

namespace claudefs::sim {

class SimExecutor;
class SimNetwork;
class SimDisk;
class SimOffload;

class Node final : public runtime::Env {
 public:
  Node(World& world, std::string name, u64 index);
  ~Node() override;

  runtime::Executor& executor() override;
  runtime::Random& random() override;
  runtime::Offload& offload() override;
  runtime::Network& network() override;
  runtime::Disk& disk() override;

  World& world() { return world_; }
  const std::string& name() const { return name_; }
  u64 index() const { return index_; }
  bool is_up() const { return up_; }
  u64 messages_sent() const { return messages_sent_; }  // writes to connections
  void count_message() { ++messages_sent_; }
  unsigned reactors() const { return reactors_; }
  void set_reactors(unsigned count) { reactors_ = count; }

  void crash();
  // Like crash(), but only the process ends. The next one sees what was not flushed, and a crash may still
  // take it.
  void kill();
  void restart();
  // The node runs nothing until `time` has passed, as in a long garbage collection or in a stopped virtual
  // machine.
  void pause(runtime::Duration time) {
    paused_until_ = watchdog_paused_until_ = world_.now() + time;
    world_.count_fault("pause");
  }
  // Like pause(), but its watchdog runs, as during a cold read.
  void block(runtime::Duration time) {
    paused_until_ = world_.now() + time;
    world_.count_fault("blocked reactor");
  }
  // Only that reactor runs nothing.
  void block_reactor(unsigned index, runtime::Duration time);
  // From now on every step of its coroutines takes `times` as long.
  void slow_down(u32 times) {
    slowness_ = times;
    if (times != 1) world_.count_fault("slow node");
  }
  u32 slowness() const { return slowness_; }
  // Sets its wall clock forwards or backwards.
  void jump_clock(runtime::Duration by);
  runtime::Instant paused_until() const { return paused_until_; }
  runtime::Instant watchdog_paused_until() const { return watchdog_paused_until_; }

  // Gives the node disk faults of its own; nothing: those of the world again.
  void set_disk_faults(std::optional<FaultOptions> faults) { disk_faults_ = std::move(faults); }
  const FaultOptions& disk_faults() const { return disk_faults_ ? *disk_faults_ : world_.faults(); }

  // Flips one bit of a file at rest. Returns false if the file is shorter.
  bool flip_bit(const std::string& path, u64 byte_offset, unsigned bit);
  // What is at rest under these names now; nothing if there is no such file.
  std::vector<std::string> file_names() const;
  std::optional<Buffer> file_content(const std::string& path, u64 offset = 0, u64 most = ~u64{0}) const;
  // The same for as long as it is the same file, whatever is written to it.
  std::shared_ptr<const void> file_identity(const std::string& path) const;
  // Overwrites bytes at rest, within the file.
  void damage_file(const std::string& path, u64 offset, ByteSpan with);
  // Flips `count` random bits in random files.
  void flip_random_bits(RandomStream& random, unsigned count);
  // Makes exactly the next `count` flushes fail, of any files.
  void fail_flushes(unsigned count);
  // Bytes in files. Their limit is FaultOptions::disk_bytes.
  void set_hole_punching(bool supported);  // it is at first
  u64 disk_used() const;
  // Something else takes all space on the disk but `free` bytes. Nothing: that space is free again.
  void fill_disk(std::optional<u64> free);
  // Until the next crash, flushes succeed but make nothing durable.
  void lie_about_flushes();
  // Until the next crash, so many writes per million go to another place of their file. They destroy what was
  // there, and the right place keeps its old content.
  void misdirect_writes(u32 per_million);
  // Replaces the disk: all files are gone. With `directory`, only those below it, which stands for a disk of
  // its own. The node must be down.
  void wipe_disk(const std::string& directory = {});
  // Everything below this directory fails from now on, as on a disk that has died, until it is wiped.
  void break_disk(const std::string& directory);
  // Reads, writes and flushes of the files below this directory end only after that time.
  void stall_disk(const std::string& directory, runtime::Duration time);
  // Adds a raw device: a durable file of so many zeros.
  void add_device(const std::string& path, u64 bytes);
  // disk_image() returns what is on the disk now (sim/disk_image.h). load_disk() replaces the disk before
  // anything uses it; its image must have no unflushed changes.
  DiskImage disk_image() const;
  void load_disk(const DiskImage& image);
  // Calls `watcher` after each change of the disk: a write, a resize, a flush, a name, a synced directory.
  void watch_disk(std::function<void()> watcher);

  SimNetwork& simulated_network() { return *network_; }  // for the other classes of this module

 private:
  void end_process();

  World& world_;
  std::string name_;
  u64 index_;
  u64 messages_sent_ = 0;
  bool up_ = true;
  unsigned reactors_ = 1;
  u32 slowness_ = 1;
  runtime::Instant paused_until_{}, watchdog_paused_until_{};
  std::optional<FaultOptions> disk_faults_;
  RandomStream random_;
  std::unique_ptr<SimExecutor> executor_;
  std::unique_ptr<SimOffload> offload_;
  std::unique_ptr<SimDisk> disk_;
  std::unique_ptr<SimNetwork> network_;
};

}  // namespace claudefs::sim
