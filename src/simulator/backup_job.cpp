#include "simulator/backup_job.h"

#include <algorithm>

#include <fmt/format.h>

#include "data/data_keys.h"
#include "data/messages.h"
#include "data/operations.h"
#include "meta/names.h"
#include "meta/tier_policy.h"
#include "node/metadata_restore.h"

namespace claudefs::simulator {

using runtime::Task;

namespace {

constexpr u64 kSharedFileBytes = 48_KiB;  // too large to be inline
constexpr u64 kSharedContents = 48;
constexpr std::size_t kBackupJobVolumesMax = 6;
constexpr std::size_t kHalvingsMax = 3;
constexpr i64 kClockErrorMs = 1000;
constexpr std::chrono::minutes kCompleteBackupWithin{15};

ClusterOptions backed_up_cluster(u64 seed, u32 servers) {
  return {.seed = seed,
          .servers = servers,
          .clients = 0,
          .shards = 3,
          .clock_skew_max = std::chrono::milliseconds(200),
          .server_bytes = 512_MiB,
          .tier = data::TierPace{.store_after = std::chrono::seconds(5)}};
}

std::string shared_content(u64 content, u64 variant) {
  sim::RandomStream random(content, "shared content");
  std::string bytes(kSharedFileBytes, '\0');
  for (std::size_t at = 0; at < bytes.size(); at += sizeof(u64)) {
    const u64 word = at % 16_KiB == 0 ? variant : random.next();
    std::memcpy(&bytes[at], &word, sizeof word);
  }
  return bytes;
}

Task<Result<void>> write_whole_file(client::FileSystem* files, std::string name, std::string content) {
  const client::NewNode node{.parent = files->volume().root, .name = std::move(name), .mode = 0644};
  const client::OpenFlags flags{.write = true};
  const client::Opened file = co_await files->create_file(node, flags);
  Result<void> written = co_await files->write(file.handle, 0, Buffer::copy_of(content)).result();
  if (written) written = co_await files->fsync(file.handle).result();
  co_await files->release(file.handle);
  co_return written;
}

Task<Result<void>> truncate_shared_file(client::FileSystem* files, std::string path, u64 size) {
  const client::Inode inode = co_await files->resolve(std::move(path));
  co_await files->set_attributes(inode.id, {.size = size});
  co_return Result<void>();
}

// A file that is being truncated may have more.
Task<Result<void>> expect_file_to_begin(client::FileSystem* files, std::string path, std::string content) {
  const client::Inode inode = co_await files->resolve(std::move(path));
  const client::Opened file = co_await files->open(inode.id, client::OpenFlags());
  const Result<client::ReadResult> read = co_await files->read(file.handle, 0, content.size()).result();
  co_await files->release(file.handle);
  if (!read) co_return fail(read.error());
  if (Buffer::join(read->pieces).text() != content) co_return fail(Errc::corrupt, "it has other content");
  co_return Result<void>();
}

// Reads follow an extent's hint first. So they can also succeed by a dead copy of a chunk, which was uploaded
// only because of its neighbours, and which goes with them.
Task<Result<bool>> is_stored_where_indexed(client::ClusterMount* mount, std::string path) {
  if (path.starts_with(".snapshots/")) co_return true;  // GetExtents does not take its inode ID
  cluster::Router& router = mount->router();
  const client::Inode inode = co_await mount->files().resolve(std::move(path));
  const meta::GetExtentsReply map =
      co_await router.call(inode.id.shard(), meta::GetExtents{inode.id, 0, kSharedFileBytes});
  for (const meta::Extent& extent : map.extents) {
    const auto* const chunk = std::get_if<meta::ChunkRef>(&extent.content);
    if (chunk == nullptr) continue;
    data::FindChunks find{std::vector(1, chunk->hash)};
    const data::ChunkPlaces found =
        co_await router.call(meta::shard_of_chunk(chunk->hash, router.shard_count()), std::move(find));
    const data::ChunkPlace& place = found.places.front();
    if (!place.found || place.location.segment == chunk->hint.segment) continue;
    const data::StoredRead read{place.location.segment, place.location.offset, place.location.length};
    const auto bytes =
        co_await net::call(mount->rpc(), router.map().nodes.front().address, read, std::chrono::minutes(1))
            .result();
    if (!bytes && bytes.error().code == Errc::stale) co_return false;
  }
  co_return true;
}

// As `claudefs tier open` does it: objects that the backup has not waited for do not count.
Task<Result<node::RestoreReport>> open_backup(Cluster* cluster, sim::Node* machine, meta::Hlc at) {
  const client::ClusterMount::Settings settings = cluster->mount_settings("");
  const std::unique_ptr<net::Client> rpc = net::Client::create(*machine, settings.identity);
  const std::unique_ptr<cluster::Router> router = cluster::Router::create(*machine, *rpc, settings.seeds);
  const std::shared_ptr<objects::ObjectStore> store = cluster->store()->open(*machine);
  (void)co_await router->refresh().result();
  const node::RestoreParts parts{*machine, *router, *store, cluster->spec(), [](const char*, u64, u64) {},
                                 at,       true};
  Result<node::RestoreReport> report = co_await node::restore_metadata(parts).result();
  co_await rpc->stop();
  co_return report;
}

// The operator may administer volumes through these mounts.
client::ClusterMount::Settings operator_settings(const Cluster& cluster, std::string volume) {
  client::ClusterMount::Settings settings = cluster.mount_settings("");
  settings.files.volume = std::move(volume);
  settings.files.replay = true;
  settings.patience = std::chrono::hours(24);
  return settings;
}

}  // namespace

BackupJob::BackupJob(u64 seed, u32 servers, u32 level)
    : cluster_(backed_up_cluster(seed, servers)), random_(seed, "backup job") {
  for (const auto& server : cluster_.servers()) {
    server->reads = level;
    cluster_.start_server(*server);
  }
  CFS_CHECK(cluster_.world().run_until([&] { return has_level(cluster_, level); }, std::chrono::minutes(2)));
  machine_.start(cluster_.world(), "operator");
}

BackupJob::~BackupJob() { machine_.crash(); }

client::ClusterMount& BackupJob::files_of(const std::string& volume) {
  std::unique_ptr<client::ClusterMount>& mount = mounts_[volume];
  if (mount == nullptr)
    mount = sim::run(cluster_.world(), *machine_.node,
                     mount_at(machine_.node, operator_settings(cluster_, volume)))
                .value();
  return *mount;
}

meta::Hlc BackupJob::now(i64 offset_ms) const {
  return meta::hlc_of({machine_.node->wall_now().ns + offset_ms * 1'000'000});
}

void BackupJob::note_failure(const std::string& what, const Error& error) {
  violations_.push_back(fmt::format("{} fails: {}", what, error.to_string()));
}

void BackupJob::create_volume(const std::string& name, meta::TierPolicy policy, meta::Dedupe dedupe) {
  const auto made = run(files_of(meta::kDefaultVolumeName).files().create_volume(name, {.dedupe = dedupe}));
  if (!made) return note_failure("creating a volume", made.error());
  volumes_.push_back(name);
  set_tier(name, policy);
  cluster_.world().run_for(std::chrono::seconds(1));  // the command waits until all shards know
}

void BackupJob::set_tier(const std::string& volume, meta::TierPolicy policy) {
  const auto set = run(router().call(ShardId{0}, meta::SetTierPolicy{volume, policy}));
  if (!set) note_failure("changing a policy", set.error());
}

// A volume that shares content cannot change to or from tier=off.
void BackupJob::set_tier_if_permitted(const std::string& volume, meta::TierPolicy policy) {
  const auto set = run(router().call(ShardId{0}, meta::SetTierPolicy{volume, policy}));
  if (!set && set.error().code != Errc::not_permitted) note_failure("changing a policy", set.error());
}

void BackupJob::write(const std::string& volume, u64 content, u64 variant) {
  const std::string name = fmt::format("f{}", files_.size());
  const Result<void> written =
      run(write_whole_file(&files_of(volume).files(), name, shared_content(content, variant)));
  if (!written) return note_failure("writing", written.error());
  files_.push_back({volume, name, content, variant, now(kClockErrorMs)});
}

std::vector<BackupJob::File*> BackupJob::live_files(const std::string& volume, u64 but_every) {
  std::vector<File*> found;
  for (File& file : files_) {
    if (file.volume != volume || file.removed <= now(0) || file.path.contains('/')) continue;
    if (but_every == 0 || file.content % but_every != 0) found.push_back(&file);
  }
  return found;
}

void BackupJob::remove(const std::string& volume, u64 but_every) {
  client::FileSystem& files = files_of(volume).files();
  for (File* file : live_files(volume, but_every)) {
    file->removed = now(-kClockErrorMs);
    const Result<void> removed = run(files.unlink(files.volume().root, file->path, {}));
    if (!removed) return note_failure("removing", removed.error());
  }
}

void BackupJob::truncate(const std::string& volume, u64 but_every) {
  client::FileSystem& files = files_of(volume).files();
  for (File* file : live_files(volume, but_every)) {
    if (file->halved.size() == kHalvingsMax) continue;
    file->halved.push_back(now(-kClockErrorMs));
    const Result<void> cut =
        run(truncate_shared_file(&files, file->path, kSharedFileBytes >> file->halved.size()));
    if (!cut) return note_failure("truncating", cut.error());
  }
}

void BackupJob::clone(const std::string& source, const std::string& name) {
  const client::SnapshotAdmin admin{*machine_.node, files_of(source).router(), files_of(source).files()};
  if (!run(admin.create(name))) return;  // a fault may invalidate it, and a new clone has none
  const Result<meta::Volume> made = run(admin.clone(name, name));
  if (!made) return note_failure("cloning", made.error());
  volumes_.push_back(name);
  for (const File* original : live_files(source, 0)) {
    File file{name, original->path, original->content, original->variant, now(kClockErrorMs)};
    file.halved = original->halved;
    files_.push_back(file);
    file.volume = source;
    file.path = fmt::format(".snapshots/{}/{}", name, file.path);
    files_.push_back(std::move(file));
  }
}

void BackupJob::reencrypt() {
  if (!run(data::rotate_data_key(*machine_.node, router()))) return;  // it needs all nodes
  (void)run(data::start_reencryption(*machine_.node, router()));
}

void BackupJob::upgrade() {
  for (const auto& server : cluster_.servers()) {
    server->reads = store::kNewestFormat;
    cluster_.restart_server(*server);
  }
  const auto is_done = [&] { return cluster_.all_serve() && has_level(cluster_, store::kNewestFormat); };
  CFS_CHECK(cluster_.world().run_until(is_done, std::chrono::minutes(5)));
  forget_backups();
}

void BackupJob::forget_backups() {
  judged_from_ = judged_until_ = now(kClockErrorMs);
  violations_.clear();
}

void BackupJob::strike() {
  const std::vector<std::unique_ptr<Server>>& servers = cluster_.servers();
  const std::size_t one = random_.between(0, servers.size() - 1), other = (one + 1) % servers.size();
  if (one == other || random_.coin()) return cluster_.restart_server(*servers[one]);
  // Messages between their shards are late, while the third server reaches both.
  const runtime::Duration time = random_.between_times(std::chrono::seconds(5), std::chrono::seconds(40));
  cluster_.world().clog(servers[one]->machine->name(), servers[other]->machine->name(), time);
}

void BackupJob::act_at_random() {
  const std::string volume = volumes_[random_.between(0, volumes_.size() - 1)];
  const std::string new_name = fmt::format("v{}.{}", volumes_.size(), files_.size() + backups_judged_);
  const u64 after = random_.coin() ? random_.between(30, 200) : meta::kTierAfterUsual;
  const meta::TierPolicy tiered{meta::TierUse::tiered, after};
  const bool may_add = volumes_.size() < kBackupJobVolumesMax;
  const u64 choice = volumes_.size() == 1 ? 0 : random_.between(0, 16);
  if (choice == 0 && may_add)
    create_volume(new_name, tiered, random_.coin() ? meta::Dedupe::cluster : meta::Dedupe::volume);
  if (choice == 1 && may_add) clone(volume, new_name);
  if (choice == 2 || choice == 3) set_tier_if_permitted(volume, tiered);
  if (choice == 4) set_tier_if_permitted(volume, {});
  if (choice == 5) reencrypt();
  if (choice == 6 || choice == 7) remove(volume, random_.between(0, 1) * 3);
  if (choice == 8) strike();
  if (choice == 9 || choice == 10) truncate(volume, random_.between(0, 1) * 3);
  if (choice == 11) set_tier_if_permitted(volume, {meta::TierUse::off});
  for (u64 left = choice >= 12 ? random_.between(1, 10) : 0; left != 0; --left) {
    const u64 content = random_.between(0, kSharedContents);
    write(volume, content, random_.between(0, 1));
  }
  if (random_.coin()) pass(random_.between_times(std::chrono::seconds(0), std::chrono::seconds(60)));
}

std::vector<node::KeptCopy> BackupJob::complete_backups() {
  // Reading takes time, in which backups may expire. So the oracle reads a copy, in another world.
  sim::World world(cluster_.options().seed);
  SimulatedStore bucket(world);
  bucket.load(cluster_.store()->objects());
  sim::Node& reader = world.add_node("reader");
  const std::shared_ptr<objects::ObjectStore> store = bucket.open(reader);
  const node::CopyStore copies(reader, *store, cluster_.spec().id, cluster_.spec().secret);
  std::vector<node::KeptCopy> listed =
      sim::run(world, reader, copies.get_record(0)).value().value_or(node::CopiesRecord()).kept;
  std::erase_if(listed,
                [&](const node::KeptCopy& copy) { return !copy.is_complete() || copy.at <= judged_from_; });
  return listed;
}

Task<Result<void>> BackupJob::compare(Cluster* restored, ExtraMachine* reader, meta::Hlc at) {
  for (const std::string& volume : volumes_) {
    const auto exists = [&](const File& file) {
      return file.volume == volume && file.synced <= at && at < file.removed;
    };
    if (std::ranges::none_of(files_, exists)) continue;
    reader->mount = co_await mount_at(reader->node, operator_settings(*restored, volume));
    client::FileSystem& files = reader->mount->files();
    const auto policies = co_await reader->mount->router().call(ShardId{0}, meta::ReadTierPolicies());
    const auto policy =
        std::ranges::find(policies.rows, files.volume().id, &meta::ReadTierPoliciesReply::Row::volume);
    const meta::TierUse use = policy == policies.rows.end() ? meta::TierUse::cache : policy->policy.use;
    const bool promises_all = use == meta::TierUse::cache;
    for (File& file : files_) {
      if (!exists(file) || use == meta::TierUse::off) continue;
      std::string content = shared_content(file.content, file.variant);
      content.resize(kSharedFileBytes >> (std::ranges::upper_bound(file.halved, at) - file.halved.begin()));
      const Result<void> read = co_await expect_file_to_begin(&files, file.path, std::move(content)).result();
      if (read && at < file.in_backup && co_await is_stored_where_indexed(&*reader->mount, file.path))
        file.in_backup = at;
      if (!read && (promises_all || file.in_backup < at))
        co_return fail(Errc::corrupt,
                       fmt::format("{}/{}, {}: {}", volume, file.path,
                                   promises_all ? "with tier=cache" : "which an earlier one held",
                                   read.error().to_string()));
    }
    co_await reader->mount->stop();
  }
  co_return Result<void>();
}

void BackupJob::judge(const node::KeptCopy& backup) {
  ++backups_judged_;
  Cluster restored(backed_up_cluster(cluster_.options().seed, 1));
  sim::World& world = restored.world();
  world.run_for(cluster_.world().now() - world.now());
  restored.store()->load(cluster_.store()->objects());
  Server& server = *restored.servers().front();
  restored.start_server(server);
  CFS_CHECK(
      world.run_until([&] { return has_level(restored, store::kNewestFormat); }, std::chrono::minutes(2)));
  ExtraMachine reader;
  reader.start(world, "reader");
  const auto report = sim::run(world, *reader.node, open_backup(&restored, reader.node, backup.at)).value();
  Result<void> whole = report ? Result<void>() : fail(report.error());
  if (whole && report->at != backup.at) whole = fail(Errc::corrupt, "an older backup comes back");
  restored.restart_server(server);
  if (whole)
    whole = sim::run(world, *reader.node, compare(&restored, &reader, backup.at), std::chrono::hours(1))
                .value_or(Result<void>(fail(Errc::timed_out, "reading does not end")));
  reader.crash();
  if (!whole)
    violations_.push_back(fmt::format("the complete backup {} lacks {}", backup.number, whole.error().text));
}

void BackupJob::pass(runtime::Duration time) {
  sim::World& world = cluster_.world();
  for (const runtime::Instant end = world.now() + time; world.now() < end;) {
    world.run_for(std::min<runtime::Duration>(end - world.now(), std::chrono::seconds(10)));
    for (const node::KeptCopy& backup : complete_backups())
      if (backup.at > std::exchange(judged_until_, std::max(judged_until_, backup.at))) judge(backup);
  }
}

void BackupJob::finish() {
  const meta::Hlc began = now(kClockErrorMs);
  const runtime::Instant end = cluster_.world().now() + kCompleteBackupWithin;
  while (judged_until_ <= began && cluster_.world().now() < end) pass(std::chrono::seconds(10));
  if (judged_until_ <= began) violations_.emplace_back("no backup becomes complete");
  for (const node::KeptCopy& backup : complete_backups()) judge(backup);
}

}  // namespace claudefs::simulator
