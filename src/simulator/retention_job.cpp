#include "simulator/retention_job.h"

#include "base/probe.h"
#include "meta/timed_write.h"

namespace claudefs::simulator {
using namespace std::chrono_literals;
using runtime::Task;
namespace {

constexpr u64 kRetainedFiles = 4, kAttacksPerFile = 6;
constexpr u64 kJobPeriodSeconds = 60;
constexpr runtime::Duration kSafePeriod = 50s;  // the machines' clocks run at different rates

}  // namespace

RetentionJob::RetentionJob(Cluster& cluster, std::string name, sim::RandomStream random, Complain complain)
    : cluster_(cluster), name_(std::move(name)), random_(random), complain_(std::move(complain)) {
  machine_.start(cluster.world(), name_);
  machine_.scope->spawn(run());
}

RetentionJob::~RetentionJob() { machine_.crash(); }

Task<void> RetentionJob::run() {
  while (!has_level(cluster_, meta::kRetentionLevel)) co_await machine_.node->executor().sleep(1s);
  outcome_ = co_await work();
}

Task<Result<client::ClusterMount*>> RetentionJob::mount(std::string volume, bool is_admin) {
  const auto names = random_.coin() ? client::NameSync::fast : client::NameSync::sync;
  client::ClusterMount::Settings settings = cluster_.mount_settings(is_admin ? "" : volume, names);
  settings.files.volume = std::move(volume);
  settings.files.replay = true;
  settings.patience = 24h;
  mounts_.push_back(co_await mount_at(machine_.node, std::move(settings)));
  co_return mounts_.back().get();
}

Task<Result<void>> RetentionJob::work() {
  admin_ = co_await mount("", true);
  const meta::Volume volume = co_await admin_->files().create_volume(name_);
  policy_ = {.enabled = true, .idle_seconds = 2};
  if (random_.chance(300'000)) {
    policy_.default_mode = meta::RetentionMode::compliance;
    policy_.default_seconds = kJobPeriodSeconds;
  }
  co_await admin_->router().call(ShardId{0}, meta::SetRetentionPolicy(volume.id, policy_));
  for (ShardId shard{0}; shard.value < admin_->router().shard_count(); ++shard.value)
    co_await admin_->router().call(shard, meta::ListRetention(volume.id));
  for (client::FileSystem*& writer : writers_) writer = &(co_await mount(name_, false))->files();
  for (const char* name : {"a", "b", "c"}) {
    const client::NewNode node{.parent = volume.root, .name = name, .mode = 0755};
    directories_.push_back((co_await any_writer().make_directory(node)).id);
  }
  for (client::FileSystem* writer : writers_) co_await writer->sync_all();  // both use the directories' ids

  for (u64 file = 0; file < kRetainedFiles; ++file) {
    co_await retain_new_file();
    for (u64 turn = 0; turn < kAttacksPerFile; ++turn) {
      const Kept chosen = random_.coin() ? kept_.back() : kept_[random_.between(0, kept_.size() - 1)];
      if (machine_.node->now() >= chosen.safe_until) continue;
      const Result<void> changed = co_await attack(chosen).result();
      if (changed && machine_.node->now() < chosen.safe_until)
        complain_(fmt::format("a change of the retained file {} succeeds", chosen.name));
      co_await verify(chosen);
      if (changed) co_return fail(Errc::timed_out, "an attack took until the period was over");
    }
  }
  for (const Kept& file : kept_) {
    co_await wait_for_flag(file, false);
    if (machine_.node->now() < file.safe_until)
      complain_(fmt::format("the period of {} ends early", file.name));
    co_await any_writer().unlink(file.directory, file.name, {});
  }
  for (client::FileSystem* writer : writers_) co_await writer->sync_all();
  CFS_PROBE(sim_retention_job_done, "a job has attacked its retained files, and removed them afterwards");
  co_return Result<void>();
}

Task<Result<void>> RetentionJob::retain_new_file() {
  client::FileSystem& writer = any_writer();
  Kept file{fmt::format("file{}", ++serial_), directories_[random_.between(0, 2)]};
  const client::NewNode node{.parent = file.directory, .name = file.name, .mode = 0644};
  const client::OpenFlags flags{.write = true};
  file.safe_until = machine_.node->now() + kSafePeriod;
  const client::Opened opened = co_await writer.create_file(node, flags);
  file.inode = opened.inode.id;
  const std::string content(random_.coin() ? 100 : 100'000, static_cast<char>('a' + serial_ % 26));
  co_await writer.write(opened.handle, 0, Buffer::copy_of(content));
  if (random_.coin()) {  // the inode and its name may then be in different shards
    const client::RenameRequest move{file.directory, file.name, directories_[random_.between(0, 2)],
                                     file.name};
    co_await writer.rename(move);
    file.directory = move.new_parent;
  }
  const bool by_default = policy_.default_mode != meta::RetentionMode::none;
  const bool stays_open = !by_default && random_.coin();
  if (!stays_open) co_await writer.release(opened.handle);
  if (by_default) {
    co_await wait_for_flag(file, true);
  } else {
    client::FileSystem& locker = any_writer();
    co_await locker.lookup(file.directory, file.name);
    const meta::RetentionChange change{.mode = meta::RetentionMode::compliance, .seconds = kJobPeriodSeconds};
    co_await client::set_retention(locker, file.inode, change);
  }
  file.state = co_await state_of(file);
  if (stays_open) {
    const Result<void> late = co_await writer.write(opened.handle, 0, Buffer::copy_of("late")).result();
    const Result<void> closed = co_await writer.release(opened.handle).result();
    if (late && closed && machine_.node->now() < file.safe_until)
      complain_(fmt::format("a handle that was open before writes to the retained file {}", file.name));
    co_await closed;
  }
  // A client that lost its session reports what it could not write at its next sync.
  if (!file.state.ends_with(content) && co_await writer.sync_all().result())
    if (writer.lease_stats().sessions_lost == 0)
      complain_(fmt::format("{} is retained without what was written to it", file.name));
  kept_.push_back(std::move(file));
  co_return Result<void>();
}

Task<Result<void>> RetentionJob::wait_for_flag(Kept file, bool retained) {
  const runtime::Instant give_up = machine_.node->now() + 30min;
  while (meta::is_retained(co_await writers_[0]->lookup(file.directory, file.name)) != retained) {
    if (machine_.node->now() > give_up) co_return fail(Errc::timed_out, "a period does not begin or end");
    co_await machine_.node->executor().sleep(1s);
  }
  co_return Result<void>();
}

// Succeeds only if the change was accepted.
Task<Result<void>> RetentionJob::attack(Kept file) {
  const u64 choice = random_.between(0, 12);
  if (choice < 5) co_return co_await attack_content(file, choice).result();
  if (choice < 9) co_return co_await attack_name(file, choice - 5).result();
  const meta::RetentionChange shorter{.seconds = 1, .bypass_governance = true};
  const meta::SetRetentionPolicy off{writers_[0]->volume().id, {}};
  if (choice == 9) co_await client::set_retention(any_writer(), file.inode, shorter);
  if (choice == 10) co_await any_writer().set_xattr(file.inode, "user.x", Buffer(), meta::XattrMode::set);
  if (choice == 11) co_await admin_->router().call(ShardId{0}, off);
  if (choice == 12) co_await admin_->files().delete_volume(name_, true);
  co_return Result<void>();
}

Task<Result<void>> RetentionJob::attack_content(Kept file, u64 choice) {
  client::FileSystem& writer = any_writer();
  if (choice == 0) {
    const client::OpenFlags flags{.write = true, .truncate = random_.coin()};
    co_await writer.release((co_await writer.open(file.inode, flags)).handle);
  } else if (choice < 3) {
    client::AttributeChange change;
    choice == 1 ? void(change.size = random_.between(0, 200)) : void(change.mode = 0600);
    co_await writer.set_attributes(file.inode, change);
  } else {  // as a client of an older release writes, which checks nothing itself
    meta::TimedWrite write;
    write.inode = file.inode;
    write.extents.push_back({0, 1, meta::InlineData{Buffer::copy_of("x")}});
    if (choice == 3) write.appended_from = 0;
    write.keep_data_version = random_.coin();
    co_await admin_->router().call(file.inode.shard(), std::move(write));
  }
  co_return Result<void>();
}

Task<Result<void>> RetentionJob::attack_name(Kept file, u64 choice) {
  client::FileSystem& writer = any_writer();
  const client::NewNode other{
      .parent = directories_[random_.between(0, 2)], .name = fmt::format("other{}", ++serial_), .mode = 0644};
  const client::RenameRequest away{file.directory, file.name, other.parent, other.name};
  if (choice == 0) co_return co_await writer.unlink(file.directory, file.name, {}).result();
  if (choice == 1) co_return co_await writer.rename(away).result();
  if (choice == 2) {
    co_await writer.link(file.inode, other.parent, other.name, {});
    co_return Result<void>();
  }
  co_await writer.make_node(other);
  const client::RenameRequest over{other.parent, other.name, file.directory, file.name,
                                   random_.coin() ? meta::RenameMode::replace : meta::RenameMode::exchange};
  co_return co_await writer.rename(over).result();
}

Task<Result<void>> RetentionJob::verify(Kept file) {
  const Result<std::string> state = co_await state_of(file).result();
  if (!state && state.error().code != Errc::not_found && state.error().code != Errc::stale)
    co_return fail(state.error());
  if (state.value_or("") != file.state && machine_.node->now() < file.safe_until)
    complain_(fmt::format("the retained file {} has changed", file.name));
  co_return Result<void>();
}

Task<Result<std::string>> RetentionJob::state_of(Kept file) {
  client::FileSystem& reader = any_writer();
  const client::Inode inode = co_await reader.lookup(file.directory, file.name);
  const client::HandleId handle = (co_await reader.open(inode.id, client::OpenFlags())).handle;
  const Result<client::ReadResult> read = co_await reader.read(handle, 0, 1_MiB).result();
  co_await reader.release(handle);
  const Buffer content = Buffer::join((co_await read).pieces);
  const std::vector<std::string> xattrs = co_await reader.list_xattrs(inode.id);
  co_return fmt::format("{:x} {:o} {} {} {}", inode.id, inode.mode, inode.nlink, xattrs.size(),
                        content.text());
}

}  // namespace claudefs::simulator
