#include "simulator/shared_directory_job.h"

#include <algorithm>
#include <set>

namespace claudefs::simulator {
using namespace std::chrono_literals;
using runtime::Task;
namespace {

constexpr u64 kSharingPrograms = 3, kSharingBursts = 4, kTurnsInBurst = 40, kTickets = 16;

std::string shown_time(const client::Inode& directory) {
  return fmt::format("{} {}.{:09}", client::is_estimate(directory) ? "the estimate" : "the exact",
                     directory.modified.seconds, directory.modified.nanoseconds);
}

}  // namespace

SharedDirectoryJob::SharedDirectoryJob(Cluster& cluster, std::string name, sim::RandomStream random,
                                       Complain complain)
    : cluster_(cluster), name_(std::move(name)), complain_(std::move(complain)) {
  while (programs_.size() < kSharingPrograms)
    programs_.emplace_back(sim::RandomStream(random.next(), "program"));
  for (u64 number = 0; Program& program : programs_) {
    program.machine.start(cluster.world(), fmt::format("{}.{}", name_, number++));
    program.machine.scope->spawn(run(&program));
  }
}

SharedDirectoryJob::~SharedDirectoryJob() {
  for (Program& program : programs_) program.machine.crash();
}

Task<void> SharedDirectoryJob::run(Program* self) {
  runtime::Executor& executor = self->machine.node->executor();
  const bool is_gateway = self == &programs_.back();
  const auto names = self->random.chance(800'000) ? client::NameSync::fast : client::NameSync::sync;
  client::ClusterMount::Settings settings = cluster_.mount_settings(meta::kDefaultVolumeName, names);
  settings.files.replay = self->random.chance(300'000);
  self->machine.mount = co_await mount_at(self->machine.node, std::move(settings));
  if (!is_gateway) self->files().allow_estimates();
  while (directory_ == InodeId{}) {
    co_await executor.sleep(100ms);
    if (!is_gateway) continue;
    const client::NewNode node{
        .parent = meta::kRootInode, .name = fmt::format("{}-{}", name_, ++serial_), .mode = 0755};
    const Result<client::Inode> made = co_await self->files().make_directory(node).result();
    for (u64 ticket = 0; made && ticket < kTickets; ++ticket) {
      const client::NewNode file{.parent = made->id, .name = fmt::format("ticket{}", ticket), .mode = 0644};
      has_failures_ |= !co_await self->files().make_node(file).result();
    }
    if (made && co_await self->files().sync_all().result()) directory_ = made->id;
  }
  for (u64 burst = 1; burst <= kSharingBursts; ++burst) {
    co_await barrier(self, &arrived_, burst);
    for (u64 left = is_gateway ? kTurnsInBurst / 10 : kTurnsInBurst; left != 0; --left) {
      const Result<void> done = co_await turn(self).result();
      has_failures_ |= !done && done.error().code != Errc::exists && done.error().code != Errc::not_found;
      co_await executor.sleep(self->random.between_times(0ms, is_gateway ? 100ms : 3ms));
      if (self->random.between(1, 200) == 1) self->machine.node->pause(self->random.between_times(1s, 20s));
    }
    co_await barrier(self, &stopped_, burst);
    (void)co_await compare_times(self, burst).result();
  }
  for (++finished_; finished_ < kSharingPrograms;) co_await executor.sleep(100ms);
  while (!co_await confirm_session(self).result()) co_await executor.sleep(1s);
  if (++confirmed_ == kSharingPrograms) judge_suspicions();
  while (confirmed_ < kSharingPrograms) co_await executor.sleep(100ms);
  (void)co_await self->machine.mount->stop().result();
  ++ended_;
}

Task<void> SharedDirectoryJob::barrier(Program* self, u64* arrivals, u64 burst) {
  for (++*arrivals; *arrivals < burst * kSharingPrograms;) co_await self->machine.node->executor().sleep(2ms);
}

Task<Result<void>> SharedDirectoryJob::compare_times(Program* self, u64 burst) {
  for (int round = 0; round < 2; ++round) {
    std::vector<Author> everybody;
    for (Program& program : programs_) everybody.push_back({&program, 0});
    co_await stat(self);
    const meta::Time now = self->shown.value().modified;
    if (settled_.try_emplace(burst, now).first->second != now && !has_failures_)
      suspicions_.push_back({std::move(everybody), "the directory's mtime moves although nobody changes it"});
    if (round == 0) co_await list(self);
  }
  co_return Result<void>();
}

Term SharedDirectoryJob::term() {
  Term out{};
  for (const auto& server : cluster_.servers())
    if (const meta::ShardMachine* machine = cluster_.machine(*server, directory_.shard()))
      out = std::max(out, machine->applied_term());
  return out;
}

// Counts only changes that follow each other, so that the leader sees the same turns.
void SharedDirectoryJob::note_change(Program* self, runtime::Instant began) {
  if (self == last_turn_.program || began < last_turn_.ended) return;
  const Change change{self, began, cluster_.world().now(), term()};
  turns_ = change.term == last_turn_.term && change.ended - last_turn_.began < 60ms ? turns_ + 1 : 0;
  last_turn_ = change;
}

// Stricter than the leader's rule. That counts each fragment by itself, so the directory must be whole.
bool SharedDirectoryJob::is_contested() {
  return cluster_.options().split_at == 0 && turns_ >= 12 && term() == last_turn_.term &&
         cluster_.world().now() - last_turn_.began < 500ms;
}

// Afterwards the program knows whether a shard of the directory has expired its session.
Task<Result<void>> SharedDirectoryJob::confirm_session(Program* self) {
  (void)co_await self->files().sync_all().result();  // it also reports earlier losses
  co_await self->files().get_exact_attributes(directory_);
  co_return co_await list(self).result();
}

void SharedDirectoryJob::judge_suspicions() {
  const auto has_lasted = [](const Author& author) { return author.program->session() == author.session; };
  for (const Suspicion& suspicion : suspicions_)
    if (std::ranges::all_of(suspicion.authors, has_lasted)) complain_(name_ + ": " + suspicion.text);
}

Task<Result<void>> SharedDirectoryJob::turn(Program* self) {
  co_await stat(self);
  const u64 choice = self->random.between(0, 99);
  if (choice < 2) co_return co_await list(self).result();
  if (choice < (is_contested() ? 50 : 20)) co_return co_await claim(self).result();
  if (choice < 40 && !self->own.empty()) co_return co_await remove(self).result();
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

Task<Result<void>> SharedDirectoryJob::stat(Program* self) {
  const u64 session = self->session();
  const client::Inode now = co_await self->files().get_attributes(directory_);
  const std::optional<client::Inode> before = std::exchange(self->shown, now);
  const u64 before_in = std::exchange(self->shown_in, session);
  if (before &&
      (now.modified < before->modified || (client::is_estimate(*before) && now.modified == before->modified)))
    suspicions_.push_back(
        {{{self, before_in}},
         fmt::format(
             "the directory's mtime has run backwards, or may have missed a change: {} follows {}, at {} ms",
             shown_time(now), shown_time(*before), cluster_.world().now().ns / 1'000'000)});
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

Task<Result<bool>> SharedDirectoryJob::look_up(Program* self, std::string name) {
  const u64 began = ++clock_;
  const Result<client::Inode> found = co_await self->files().lookup(directory_, name).result();
  if (!found && found.error().code != Errc::not_found) co_return fail(found.error());
  judge(name, found.has_value(), began);
  co_return found.has_value();
}

Task<Result<void>> SharedDirectoryJob::create(Program* self, std::string name) {
  client::FileSystem& files = self->files();
  if (self->random.chance(800'000)) co_await look_up(self, name);
  const client::NewNode node{.parent = directory_, .name = name, .mode = 0644};
  const runtime::Instant began = cluster_.world().now();
  const client::Opened file = co_await files.create_file(node, {.write = true});
  note_change(self, began);
  (void)co_await files.write(file.handle, 0, Buffer::copy_of(name)).result();
  co_return co_await files.release(file.handle).result();
}

Task<Result<void>> SharedDirectoryJob::remove(Program* self) {
  const std::string name = std::move(self->own.front());
  self->own.pop_front();
  co_await look_up(self, name);
  File& file = files_.at(name) = {{self, self->session()}, false};
  const runtime::Instant began = cluster_.world().now();
  co_await self->files().unlink(directory_, name, {});
  note_change(self, began);
  file.since = ++clock_;
  co_return Result<void>();
}

// A replay would put a lost claim into a recovery directory.
Task<Result<void>> SharedDirectoryJob::claim(Program* self) {
  if (self->files().options().replay) co_return Result<void>();
  const u64 number = claims_ - self->random.between(0, claims_ == 0 ? 0 : 1);
  const bool by_unlink = number % 2 == 1 && number / 2 < kTickets;
  const std::string name = by_unlink ? fmt::format("ticket{}", number / 2) : fmt::format("claim{}", number);
  std::vector<Author> excuse{{self, self->session()}};
  const bool was_contested = is_contested();
  if (by_unlink)
    co_await self->files().unlink(directory_, name, {});
  else
    co_await self->files().make_node({.parent = directory_, .name = name, .mode = 0644});
  claims_ = std::max(claims_, number + 1);
  if (was_contested && is_contested()) {
    excuse.clear();
    ++contested_claims_;
    promised_[name] = !by_unlink;
    if (self->random.chance(300'000)) self->machine.node->pause(15s);
  }
  if (const auto [first, is_first] = winners_.emplace(name, excuse); !is_first) {
    excuse.insert(excuse.end(), first->second.begin(), first->second.end());
    suspicions_.push_back({std::move(excuse), name + " has two winners"});
  }
  co_return Result<void>();
}

Task<Result<void>> SharedDirectoryJob::list(Program* self) {
  client::FileSystem& files = self->files();
  const u64 began = ++clock_;
  const std::map<std::string, bool> promised = promised_;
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
  for (const auto& [name, exists] : promised)
    if (seen.contains(name) != exists)
      suspicions_.push_back({{}, "the claim of " + name + " was taken back"});
  co_return Result<void>();
}

}  // namespace claudefs::simulator
