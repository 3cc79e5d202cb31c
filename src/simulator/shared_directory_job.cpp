#include "simulator/shared_directory_job.h"

#include <algorithm>
#include <set>

#include "meta/shared_directory.h"

namespace claudefs::simulator {
using namespace std::chrono_literals;
namespace {

constexpr u64 kSharingPrograms = 3, kSharingBursts = 4, kTurnsInBurst = 40;

}  // namespace

SharedDirectoryJob::SharedDirectoryJob(Cluster& cluster, std::string name, sim::RandomStream random,
                                       Complain complain)
    : cluster_(cluster), name_(std::move(name)), complain_(std::move(complain)) {
  while (programs_.size() < kSharingPrograms)
    programs_.emplace_back(sim::RandomStream(random.next(), "program"));
  for (u64 number = 0; Program & program : programs_) {
    program.machine.start(cluster.world(), fmt::format("{}.{}", name_, number++));
    program.machine.scope->spawn(run(&program));
  }
}

SharedDirectoryJob::~SharedDirectoryJob() {
  for (Program& program : programs_) program.machine.crash();
}

runtime::Task<void> SharedDirectoryJob::run(Program* self) {
  runtime::Executor& executor = self->machine.node->executor();
  while (!has_level(cluster_, meta::kSharedDirectoryLevel)) co_await executor.sleep(1s);
  const bool is_older = self == &programs_.back();
  const auto names = self->random.chance(800'000) ? client::NameSync::fast : client::NameSync::sync;
  client::ClusterMount::Settings settings = cluster_.mount_settings(meta::kDefaultVolumeName, names);
  settings.files.replay = self->random.chance(300'000);
  self->machine.mount = co_await mount_at(self->machine.node, std::move(settings));
  if (!is_older) self->files().share_directories();
  while (directory_ == InodeId{}) {
    co_await executor.sleep(100ms);
    if (!is_older) continue;
    const client::NewNode node{
        .parent = meta::kRootInode, .name = fmt::format("{}-{}", name_, ++serial_), .mode = 0755};
    const Result<client::Inode> made = co_await self->files().make_directory(node).result();
    if (made && co_await self->files().sync_all().result()) directory_ = made->id;
  }
  for (u64 burst = 1; burst <= kSharingBursts; ++burst) {
    for (++arrived_; arrived_ < burst * kSharingPrograms;) co_await executor.sleep(20ms);
    for (u64 left = is_older ? kTurnsInBurst / 10 : kTurnsInBurst; left != 0; --left) {
      (void)co_await turn(self).result();
      co_await executor.sleep(self->random.between_times(0ms, is_older ? 100ms : 3ms));
      if (self->random.between(1, 200) == 1) self->machine.node->pause(self->random.between_times(1s, 20s));
    }
    (void)co_await list(self).result();
  }
  local_changes_ += self->files().lease_stats().shared_changes;
  for (++finished_; finished_ < kSharingPrograms;) co_await executor.sleep(100ms);
  while (!co_await confirm_session(self).result()) co_await executor.sleep(1s);
  if (++confirmed_ == kSharingPrograms) judge_suspicions();
  while (confirmed_ < kSharingPrograms) co_await executor.sleep(100ms);
  (void)co_await self->machine.mount->stop().result();
  ++ended_;
}

// Afterwards the program knows whether a shard of the directory has expired its session.
auto SharedDirectoryJob::confirm_session(Program* self) -> Task<void> {
  (void)co_await self->files().sync_all().result();  // it also reports earlier losses
  co_await self->files().get_exact_attributes(directory_);
  co_return co_await list(self).result();
}

void SharedDirectoryJob::judge_suspicions() {
  const auto has_lasted = [](const Author& author) { return author.program->session() == author.session; };
  for (const Suspicion& suspicion : suspicions_)
    if (std::ranges::all_of(suspicion.authors, has_lasted)) complain_(name_ + ": " + suspicion.text);
}

auto SharedDirectoryJob::turn(Program* self) -> Task<void> {
  co_await stat(self);
  const u64 choice = self->random.between(0, 99);
  if (choice < 2) co_return co_await list(self).result();
  if (choice < 10) co_return co_await claim(self).result();
  if (choice < 35 && !self->own.empty()) co_return co_await remove(self).result();
  if (choice < 50 && serial_ > 4) {
    co_await look_up(self, fmt::format("f{}", serial_ + 1 - self->random.between(0, 4)));
    co_return Result<void>();
  }
  const std::string name = fmt::format("f{}", ++serial_);
  File& file = files_[name] = {{self, self->session()}, true};
  co_await create(self, name);
  file.since = ++clock_;
  self->own.push_back(name);
  co_return Result<void>();
}

auto SharedDirectoryJob::stat(Program* self) -> Task<void> {
  const u64 session = self->session();
  const client::Inode now = co_await self->files().get_attributes(directory_);
  const std::optional<client::Inode> before = std::exchange(self->shown, now);
  const u64 before_in = std::exchange(self->shown_in, session);
  if (before &&
      (now.modified < before->modified || (client::is_estimate(*before) && now.modified == before->modified)))
    suspicions_.push_back(
        {{{self, before_in}}, "the directory's mtime has run backwards, or may have missed a change"});
  co_return Result<void>();
}

void SharedDirectoryJob::judge(const std::string& name, bool is_seen, u64 began) {
  const auto file = files_.find(name);
  if (file == files_.end() || file->second.since == 0 || file->second.since > began) return;
  if (file->second.exists != is_seen)
    suspicions_.push_back(
        {{file->second.by},
         fmt::format("{} is {}", name, is_seen ? "seen after its unlink" : "missing after its create")});
}

auto SharedDirectoryJob::look_up(Program* self, std::string name) -> Task<bool> {
  const u64 began = ++clock_;
  const Result<client::Inode> found = co_await self->files().lookup(directory_, name).result();
  if (!found && found.error().code != Errc::not_found) co_return fail(found.error());
  judge(name, found.has_value(), began);
  co_return found.has_value();
}

auto SharedDirectoryJob::create(Program* self, std::string name) -> Task<void> {
  client::FileSystem& files = self->files();
  if (self->random.chance(800'000)) co_await look_up(self, name);
  const client::NewNode node{.parent = directory_, .name = name, .mode = 0644};
  const client::Opened file = co_await files.create_file(node, {.write = true});
  (void)co_await files.write(file.handle, 0, Buffer::copy_of(name)).result();
  co_return co_await files.release(file.handle).result();
}

auto SharedDirectoryJob::remove(Program* self) -> Task<void> {
  const std::string name = std::move(self->own.front());
  self->own.pop_front();
  co_await look_up(self, name);
  File& file = files_.at(name) = {{self, self->session()}, false};
  co_await self->files().unlink(directory_, name, {});
  file.since = ++clock_;
  co_return Result<void>();
}

// A replay would put a lost claim into a recovery directory.
auto SharedDirectoryJob::claim(Program* self) -> Task<void> {
  if (self->files().options().replay) co_return Result<void>();
  const std::string name =
      fmt::format("claim{}", winners_.size() - self->random.between(0, winners_.empty() ? 0 : 1));
  const Author author{self, self->session()};
  co_await create(self, name);
  if (const auto [first, is_first] = winners_.emplace(name, author); !is_first)
    suspicions_.push_back({{first->second, author}, name + " has two winners"});
  co_return Result<void>();
}

auto SharedDirectoryJob::list(Program* self) -> Task<void> {
  client::FileSystem& files = self->files();
  const u64 began = ++clock_;
  const client::HandleId handle = co_await files.open_directory(directory_);
  std::set<std::string> seen;
  Result<client::DirectoryPage> page;
  for (u64 after = 0;; after = page->entries.back().cookie) {
    page = co_await files.read_directory(handle, after, self->random.coin()).result();
    if (!page || page->entries.empty()) break;
    for (const client::DirectoryEntry& entry : page->entries) seen.insert(entry.name);
  }
  files.release_directory(handle);
  if (!page) co_return fail(page.error());
  for (const auto& [name, file] : files_) judge(name, seen.contains(name), began);
  co_return Result<void>();
}

}  // namespace claudefs::simulator
