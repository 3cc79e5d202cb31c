// Takes a mount over from a release up to 0.4.0. Its process sends its state in one message, and serves again
// unless it gets an answer within 30 s. This turns the message into the records that a crash would leave.
#include <sys/socket.h>
#include <unistd.h>

#include <csignal>

#include "access/fuse/recovery.h"
#include "app/mount/thread_states.h"
#include "app/mount/upgrade.h"
#include "client/saved_session.h"
#include "manage/core/cluster_access.h"
#include "wire/codec.h"

namespace claudefs::app {
namespace {

struct OlderHandover {
  struct Directory {
    client::HandleId handle;
    InodeId inode{};
    static auto fields(auto& self) { return field_list(self.handle, self.inode); }
  };
  MountDaemonOptions options;
  client::SavedSession session;
  std::vector<client::SavedOpenFile> files;
  std::vector<Directory> directories;
  std::vector<client::Inode> removed;
  std::vector<client::HandleId> past_cache, keep_access_time;  // ascending
  std::map<InodeId, client::SnapshotInode> snapshot_ids;
  std::map<InodeId, client::SavedName> names;
  std::vector<meta::SnapshotRef> write_through;
  access::fuse::KernelState kernel;
  bool allows_idmap = false;
  std::string refusal, open_metrics_address;  // the rest is not needed
  codec::DomainKey key;
  std::vector<InodeId> leased;
  static auto fields(auto& self) {
    auto& its = self.options;
    return field_list(self.refusal, its.cluster_file, its.seeds, its.volume, its.mount.mount_point,
                      self.open_metrics_address, its.cache_bytes, its.dirty_bytes, its.disk_cache.path,
                      its.disk_cache.bytes, its.squash_root, its.keep_removed, its.access_times, its.names,
                      its.valid_ns, its.session.kernel_writeback, its.log_file, its.log_level, its.pid_file,
                      self.session.id, self.session.request_bound, self.key, self.session.handle_bound,
                      self.files, self.directories, self.removed, self.leased, self.kernel, its.metrics,
                      self.past_cache, self.keep_access_time, self.allows_idmap, self.snapshot_ids,
                      its.tracing, its.network.reactors, its.network.kernel_tls, its.passthrough,
                      self.kernel.passthrough, its.network.defaults, its.birth, self.names,
                      its.network.pinning.cpus, its.network.pinning.numa_nodes, its.recovers,
                      its.waits_for_users, self.write_through);
  }
};

// A process that refuses for lost changes reports them only here, with the text of any error and no code. So
// each refusal counts as a loss, unless it is known to be none.
Result<void> check_offered(const OlderHandover& from) {
  constexpr std::array kHarmless{"a mount with --failover cannot",
                                 "requests come over io_uring",
                                 "the mount is recovering",
                                 "the mount is replaying",
                                 "a copy to the passthrough cache",
                                 "a request has not been answered",
                                 "the servers do not answer",
                                 "programs go on writing",
                                 "a program has a failed write or lost lock"};
  if (from.refusal.empty()) return {};
  if (std::ranges::any_of(kHarmless, [&](const char* text) { return from.refusal.starts_with(text); }))
    return fail(Errc::busy, from.refusal);
  return fail(Errc::io_error,
              fmt::format("writes to the mount may be lost: {}; its old process still serves it, so run this "
                          "again",
                          from.refusal));
}

void commit_as_records(const OlderHandover& from, client::RecordStore& store) {
  using client::RecordKind;
  std::vector<client::Record> records;
  const auto put = [&](RecordKind kind, const auto& body) {
    records.push_back(store.put(kind, wire::encode(body)));
  };
  const auto put_handle = [&](client::SavedHandle saved) {
    saved.past_cache = std::ranges::binary_search(from.past_cache, saved.file.handle);
    saved.keep_access_time = std::ranges::binary_search(from.keep_access_time, saved.file.handle);
    if (from.names.contains(saved.file.inode)) saved.name = from.names.at(saved.file.inode);
    put(RecordKind::handle, saved);
  };
  put(RecordKind::mount, from.options);
  put(RecordKind::session, from.session);
  for (const client::SavedOpenFile& file : from.files) put_handle({.file = file});
  for (const auto& [handle, inode] : from.directories)
    put_handle({.file = {handle, inode}, .is_directory = true, .lacks_opener = true});
  for (const client::Inode& directory : from.removed) put(RecordKind::removed_directory, directory);
  for (const auto& [id, inode] : from.snapshot_ids)
    put(RecordKind::snapshot_id, client::SavedSnapshotId{id, inode});
  timespec now{};
  ::clock_gettime(CLOCK_BOOTTIME, &now);  // a reactor's clock
  const runtime::Duration until = std::chrono::seconds(now.tv_sec + 1) + meta::kWriteThroughTimeout;
  for (const meta::SnapshotRef ref : from.write_through)
    put(RecordKind::write_through, client::SavedWindow{ref, until.count()});
  records.push_back(access::fuse::record_drained(store, from.kernel, from.allows_idmap));
  store.commit();  // the erasures that follow are never committed
}

bool has_died(int connection) {
  const u32 peer = peer_of(connection);
  return peer != 0 && (is_being_killed(peer) || (::kill(static_cast<pid_t>(peer), 0) != 0 && errno == ESRCH));
}

Result<void> say_taken(int connection, MountLife& life) {
  std::byte word{1};
  if (::send(connection, &word, 1, MSG_NOSIGNAL) != 1 && !has_died(connection))
    return fail(Errc::timed_out, "the mount's old process does not wait for this one any more: try again");
  life.enter(MountPhase::upgrading);
  // It must answer no more recalls. Release 0.3.0 does not say so, and its exit may wait for this process.
  for (int round = 0; round < 2000 && !has_died(connection); ++round, ::usleep(1000))
    if (::recv(connection, &word, 1, MSG_DONTWAIT) == 1) break;
  ::close(connection);
  return {};
}

}  // namespace

Result<TakenMount> take_older_mount(int connection, const Buffer& answer, int device,
                                    const std::string& number, const OptionsFromSaved& options_from) {
  TRY_ASSIGN(OlderHandover from, wire::decode<OlderHandover>(answer));
  TRY(check_offered(from));
  TRY_ASSIGN(const cluster::ClusterSpec spec, manage::load_cluster_file(from.options.cluster_file));
  from.options.saved_spec = cluster::format_spec(spec);
  from.options.number = number;
  if (from.options.metrics.address.empty()) from.options.metrics.address = "off";
  std::set<ShardId> shards;  // without an answer from these, a successor serves no request
  for (const client::SavedOpenFile& file : from.files)
    if (!client::is_in_snapshot(file.inode)) shards.insert(file.inode.shard());
  TRY_ASSIGN(const MountDaemonOptions options, options_from(wire::encode(from.options)));
  TRY(try_cluster(options, from.session.id, std::move(shards)));
  TRY_ASSIGN(MountMemory memory, MountMemory::create(true));
  memory.life().ends_with_server = !from.options.recovers;
  commit_as_records(from, *memory.records(0));
  return TakenMount{HeldDescriptors::of_mount(device, memory.descriptor(), number),
                    std::bind_front(say_taken, connection)};
}

}  // namespace claudefs::app
