#include "app/server/server_metrics.h"

#include "app/process/process.h"
#include "manage/core/qos_admin.h"
#include "meta/cache_metrics.h"
#include "runtime/disk_stats.h"
#include "store/inspect.h"

namespace claudefs::app {

static double seconds_of(runtime::Duration time) { return std::chrono::duration<double>(time).count(); }

static void collect_cache_volume(VolumeId volume, const meta::CacheMetrics& cache, admin::MetricSet& set) {
  const auto writer = [&](admin::MetricKind kind) {
    return [&set, volume, kind](const char* name, const char* help, u64 value) {
      set.add(kind, name, help, static_cast<double>(value), {{"volume_id", std::to_string(volume.value)}});
    };
  };
  const auto gauge = writer(admin::MetricKind::gauge), counter = writer(admin::MetricKind::counter);
  gauge("claudefs_kv_capacity_bytes", "Size of a cache volume.", cache.capacity);
  gauge("claudefs_kv_used_bytes", "What counts toward it, in the shards that this node leads.",
        cache.usage.bytes);
  gauge("claudefs_kv_files", "Files of the cache volume in those shards.", cache.usage.files);
  counter("claudefs_kv_get_hits_total", "Keys that KV gets found.", cache.counters.get_hits);
  counter("claudefs_kv_get_misses_total", "Keys that KV gets did not find.", cache.counters.get_misses);
  counter("claudefs_kv_lookup_hits_total", "Keys that KV lookups found.", cache.counters.lookup_hits);
  counter("claudefs_kv_lookup_misses_total", "Keys that KV lookups did not find.",
          cache.counters.lookup_misses);
  counter("claudefs_kv_evictions_total", "Files evicted for size or TTL.", cache.counters.evictions);
}

void collect_disk_bytes(const runtime::Disk& disk, admin::MetricSet& set) {
  set.add(admin::MetricKind::counter, "claudefs_io_reactor_disk_bytes_total",
          "Bytes of disk I/O submitted on I/O reactors.",
          static_cast<double>(runtime::io_reactor_bytes(disk)));
}

void collect_server(node::Node& node, admin::MetricSet& set) {
  using admin::MetricKind;
  const cluster::NodeStats stats = node.stats();
  const auto gauge = [&set](const char* name, const char* help, u64 value) {
    set.add(MetricKind::gauge, name, help, static_cast<double>(value));
  };
  admin::add_process_metrics(set, "server", resident_bytes(), cpu_seconds());
  collect_qos(node.qos().status(), set);
  const node::NodeKeyStatus keys = node.keys().status();
  gauge("claudefs_node_key_version", "Version of the key of metadata and Raft log; 0 if unencrypted.",
        keys.version);
  gauge("claudefs_node_key_stale_bytes", "Metadata and Raft log that wait to be rewritten under that key.",
        keys.stale_bytes);
  gauge("claudefs_raw_total_bytes", "Bytes of data this node may hold.", stats.raw_total);
  gauge("claudefs_raw_used_bytes", "Bytes this node takes on disk: shards, journal, metadata, Raft log.",
        stats.raw_used);
  gauge("claudefs_journal_live_bytes", "Journalled bytes not yet sealed.", stats.journal_bytes);
  gauge("claudefs_shard_bytes", "Bytes of sealed shards.", stats.shard_bytes);
  set.add(MetricKind::counter, "claudefs_strip_flushes_total", "Flushes for strips in data directories.",
          static_cast<double>(node.shards().directory_stats().flushes));
  for (const node::Device& device : node.devices()) {
    const admin::MetricSet::Labels labels{{"device", device.name}};
    set.add(MetricKind::gauge, "claudefs_device_used_bytes", "Bytes this node takes on the device.",
            static_cast<double>(device.used), labels);
    set.add(MetricKind::gauge, "claudefs_device_total_bytes", "Bytes this node may take on the device.",
            static_cast<double>(device.total), labels);
    if (device.free)
      set.add(MetricKind::gauge, "claudefs_device_free_bytes",
              "Free space on the device's disk, which others may share.", static_cast<double>(*device.free),
              labels);
    set.add(MetricKind::gauge, "claudefs_device_healthy", "0 when the device takes no data any more.",
            device.fault.empty() ? 1 : 0, labels);
  }
  const auto counter = [&set](const char* name, const char* help, u64 value) {
    set.add(MetricKind::counter, name, help, static_cast<double>(value));
  };
  counter("claudefs_metadata_rows_read_total", "Rows read from the metadata store, past the row cache.",
          store::rocks_rows_read());
  set.add(MetricKind::counter, "claudefs_metadata_write_cpu_seconds_total",
          "CPU time of all reactors in the metadata store's write path.",
          std::chrono::duration<double>(store::rocks_write_cpu_time()).count());
  set.add(MetricKind::gauge, "claudefs_metadata_stall_seconds",
          "Duration of the metadata store's current stall.",
          std::chrono::duration<double>(node.raft().store_stalled_for()).count());
  set.add(MetricKind::counter, "claudefs_reactor_blocked_seconds_total",
          "Time that reactors were blocked, summed.",
          std::chrono::duration<double>(node.raft().total_blocked()).count());
  const node::ShardsReport shards = node.partitions().report();
  const data::DataFigures& figures = shards.data;
  counter("claudefs_reclaimed_bytes_total", "Bytes of segments that this node, as their leader, gave back.",
          figures.reclaimed_bytes);
  counter("claudefs_compaction_moved_bytes_total", "Bytes that this node's compaction moved.",
          figures.moved_bytes);
  counter("claudefs_second_tier_saved_bytes_total", "Bytes saved by this node's recompression.",
          figures.saved_bytes);
  counter("claudefs_balance_moved_bytes_total", "Bytes of shards that this node moved to emptier nodes.",
          figures.balanced_bytes);
  const objects::StoreFigures& store = node.object_store().figures();
  for (const auto& [kind, done] :
       {std::pair("get", store.get), std::pair("put", store.put), std::pair("delete", store.remove)}) {
    const admin::MetricSet::Labels labels{{"kind", kind}};
    set.add(MetricKind::counter, "claudefs_object_store_requests_total",
            "Requests of this node to the object store.", static_cast<double>(done.requests), labels);
    set.add(MetricKind::counter, "claudefs_object_store_bytes_total",
            "Bytes of objects that this node wrote there and read.", static_cast<double>(done.bytes), labels);
    set.add(MetricKind::counter, "claudefs_object_store_errors_total",
            "Requests to the object store that failed for good.", static_cast<double>(done.errors), labels);
  }
  if (const node::MetadataCopier* copier = node.copier();
      copier != nullptr && copier->newest() != meta::Hlc{})
    gauge("claudefs_metadata_copy_timestamp_seconds", "Newest backup, from one node.",
          static_cast<u64>(meta::time_of(copier->newest()).seconds));
  if (const auto age = node.copier() != nullptr ? node.copier()->backup_age() : std::nullopt)
    gauge("claudefs_backup_age_seconds", "Age of the newest complete backup. Only one node reports it.",
          static_cast<u64>(*age / std::chrono::seconds(1)));
  for (const auto& [volume, cache] : shards.caches) collect_cache_volume(volume, cache, set);
  const meta::SplitFigures& directories = shards.directories;
  counter("claudefs_directory_splits_total", "Directories that this node, as a leader, split.",
          directories.splits);
  counter("claudefs_directory_merges_total", "Directory fragments that this node merged as a leader.",
          directories.merges);
  const data::ScrubReply scrub = node.data().scrub({});
  counter("claudefs_scrub_verified_bytes_total", "Bytes of shards and journal read to see that they check.",
          scrub.verified_bytes);
  counter("claudefs_scrub_found_total", "Damaged copies that scrubbing found on this node.", scrub.found);
  counter("claudefs_scrub_repaired_total", "Of them, those that are replaced or not needed any more.",
          scrub.repaired);
  gauge("claudefs_scrub_last_complete_timestamp_seconds", "End of the last pass, or 0.",
        static_cast<u64>(scrub.last_complete));
  gauge("claudefs_metadata_bytes", "Bytes of metadata on disk.", stats.metadata_bytes);
  gauge("claudefs_rpc_connections", "Connections that peers and clients hold.", node.connections());
  gauge("claudefs_raft_groups_led", "Shards this node leads.", stats.groups_led);
  u64 lagging = 0, stopped = 0;
  for (const auto& [shard, status] : shards.groups) {
    lagging += status.lagging.size();
    stopped += status.stopped ? 1 : 0;
    const admin::MetricSet::Labels labels{{"shard", std::to_string(shard.value)}};
    set.add(MetricKind::counter, "claudefs_raft_commit_index_total", "Committed log entries of a shard.",
            static_cast<double>(status.commit.value), labels);
    // A gauge, because the name of a counter must end in _total.
    set.add(MetricKind::gauge, "claudefs_raft_commit_index",
            "The former name of claudefs_raft_commit_index_total.", static_cast<double>(status.commit.value),
            labels);
  }
  gauge("claudefs_raft_lagging_members", "Followers of led shards that do not follow closely.", lagging);
  gauge("claudefs_raft_replicas_stopped", "Replicas that wait for a newer release on this node.", stopped);
  for (const cluster::NodeView& peer : node.membership().map().nodes)
    set.add(MetricKind::gauge, "claudefs_node_up", "1 when this node hears from the peer.",
            peer.state == cluster::NodeState::up ? 1 : 0, {{"node", std::to_string(peer.id.value)}});
  set.add(MetricKind::gauge, "claudefs_clock_skew_seconds", "This machine's clock minus cluster time.",
          seconds_of(node.clock().own_skew()));
  set.add(MetricKind::gauge, "claudefs_stamps_ahead_seconds",
          "How far the newest timestamp is ahead of cluster time.", seconds_of(node.stamps_ahead()));
}

}  // namespace claudefs::app
