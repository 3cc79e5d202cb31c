// A mount goes from its process to a new one, with all that is open and locked:
// docs/architecture/handover.md.
#pragma once

#include "access/fuse/kernel_state.h"
#include "access/fuse/mount.h"
#include "app/process/metrics_page.h"
#include "client/handover.h"
#include "meta/page_cache_policy.h"
#include "net/birth.h"
#include "runtime/cpus.h"
#include "runtime/transport.h"
#include "trace/exporter.h"

namespace claudefs::app {

struct PassthroughSettings {
  std::string directory;  // empty: no passthrough
  u64 max_bytes = 0;
  bool close_to_open = false;
  static auto fields(auto& self) { return field_list(self.directory, self.max_bytes, self.close_to_open); }
};

// What the new process needs. Fields are only ever appended: it may be of another release.
struct MountHandover {
  std::string refused;  // why there is nothing to take over; then the rest is empty
  std::string cluster_file;
  std::vector<std::string> seeds;
  std::string volume;
  std::string mount_point;
  std::string metrics_address;  // of a page that everybody may read; an older release knows no other
  u64 cache_bytes = 0;
  u64 dirty_bytes = 0;
  std::string cache_directory;
  u64 disk_cache_bytes = 0;
  bool squash_root = false;
  bool keep_removed = true;
  u8 access_times = 0;      // client::AccessTimes
  std::optional<u8> names;  // client::NameSync
  u64 valid_ns = 0;         // SessionOptions::entry_valid
  bool kernel_writeback = false;
  std::string log_file;
  std::string log_level;
  std::string pid_file;
  client::Handover files;
  access::fuse::KernelState kernel;
  MetricsOptions metrics;
  bool allows_idmap = false;  // as negotiated with the kernel
  trace::ExportOptions tracing;
  u32 reactors = 0;
  bool kernel_tls = false;
  PassthroughSettings passthrough;
  runtime::TransportOptions transport;
  net::Birth birth = net::Birth::none;
  runtime::Pinning pinning;
  bool recovers = true;
  bool waits_for_users = false;
  std::optional<meta::PageCachePolicy> page_cache;
  static auto fields(auto& self) {
    return field_list(
        self.refused, self.cluster_file, self.seeds, self.volume, self.mount_point, self.metrics_address,
        self.cache_bytes, self.dirty_bytes, self.cache_directory, self.disk_cache_bytes, self.squash_root,
        self.keep_removed, self.access_times, self.names, self.valid_ns, self.kernel_writeback, self.log_file,
        self.log_level, self.pid_file, self.files, self.kernel, self.metrics, self.files.past_cache,
        self.files.keep_access_time, self.allows_idmap, self.files.snapshot_ids, self.tracing, self.reactors,
        self.kernel_tls, self.passthrough, self.kernel.passthrough, self.transport, self.birth,
        self.files.names, self.pinning.cpus, self.pinning.numa_nodes, self.recovers, self.waits_for_users,
        self.files.write_through, self.files.openers, self.kernel.rollback_hints, self.kernel.written,
        self.kernel.maps_direct_descriptors, self.page_cache);
  }
};

// These block. The old process:
Result<void> send_handover(int connection, int device, const MountHandover& handover);
// Returns false if the new process has given up or is late. Then its say_taken() fails, so only one serves.
bool is_taken(int connection);
bool is_taken_now(int connection);  // does not block; valid until say_released()
void say_released(int connection);  // it answers no more recalls

// The new process:
struct TakenMount {
  int connection = -1;
  int device = -1;     // /dev/fuse
  std::string number;  // the kernel's number of the file system, such as "0:57"
  MountHandover handover;
  std::chrono::steady_clock::time_point asked_at = std::chrono::steady_clock::now();
};
Result<TakenMount> ask_for_mount(const access::fuse::Mounted& mounted, unsigned timeout_seconds);
// Both fail if the old process may have served again since its offer.
Result<void> check_still_offered(const TakenMount& taken);
Result<void> say_taken(const TakenMount& taken);
// Waits for say_released(). An older release does not send that, so then it waits for the process to end,
// and returns false.
bool wait_until_released(const TakenMount& taken);

}  // namespace claudefs::app
