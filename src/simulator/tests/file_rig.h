// A simulated cluster with mounts that write and read whole files.
#pragma once

#include <deque>

#include <gtest/gtest.h>

#include "base/log.h"
#include "sim/run.h"
#include "simulator/extra_mount.h"

namespace claudefs::simulator {

inline Buffer noise_for(const std::string& name, u64 bytes) {
  Buffer out = Buffer::allocate(bytes + 8);
  u64 word = std::hash<std::string>()(name);
  for (std::byte *at = out.data(), *end = at + bytes; at < end; at += 8) {
    word = (word ^ word >> 29) * 0x9e3779b97f4a7c15u + 1;
    std::memcpy(at, &word, 8);
  }
  return out.slice(0, bytes);
}

// The functions act on the newest mount.
struct FileRig {
  explicit FileRig(ClusterOptions options) : cluster(std::move(options)) {
    log::set_sink([](log::Level, std::string_view) {});
    world.faults().disk_bytes = 4_GiB;
    for (const auto& server : cluster.servers()) cluster.start_server(*server);
    world.run_for(std::chrono::seconds(15));
    mount(meta::kDefaultVolumeName);
  }
  ~FileRig() {
    for (ExtraMachine& machine : machines) machine.crash();
  }
  void mount(const std::string& volume) {
    ExtraMachine& machine = machines.emplace_back();
    machine.start(world, "mount" + std::to_string(machines.size()));
    machine.mount = run(mount_at(machine.node, cluster.mount_settings(volume, client::NameSync::fast)));
  }
  template <class T>
  std::conditional_t<std::is_void_v<T>, std::monostate, T> run(runtime::Task<T> task) {
    return sim::run(world, *machines.back().node, std::move(task)).value();
  }
  template <class Op>
  Result<typename Op::Reply> call(ShardId shard, Op op) {
    return run(machines.back().mount->router().call(shard, std::move(op)));
  }
  client::FileSystem& files() { return machines.back().mount->files(); }
  InodeId root() { return files().volume().root; }
  InodeId write(const std::string& name, Buffer content) {
    client::OpenFlags flags;
    flags.write = true;
    const client::Opened file =
        run(files().create_file({.parent = root(), .name = name, .mode = 0644}, flags)).value();
    EXPECT_TRUE(run(files().write(file.handle, 0, std::move(content))));
    EXPECT_TRUE(run(files().fsync(file.handle)));
    EXPECT_TRUE(run(files().release(file.handle)));
    return find(name).value().id;
  }
  Result<meta::Inode> find(const std::string& name) { return run(files().lookup(root(), name)); }
  Buffer read(const std::string& name) {
    const meta::Inode inode = find(name).value();
    const client::HandleId handle = run(files().open(inode.id, {})).value().handle;
    Buffer content = Buffer::join(run(files().read(handle, 0, inode.size)).value().pieces);
    EXPECT_TRUE(run(files().release(handle)));
    return content;
  }

  Cluster cluster;
  sim::World& world = cluster.world();
  std::deque<ExtraMachine> machines;
};

}  // namespace claudefs::simulator
