#include "simulator/backup_writer.h"

#include <algorithm>
#include <map>

#include <fmt/format.h>

#include "meta/names.h"

namespace claudefs::simulator {

using namespace std::chrono_literals;
using runtime::Task;

constexpr u64 kBackupFileMax = 80'000;

BackupWriter::BackupWriter(Cluster& cluster, std::string name, bool replaces)
    : cluster_(cluster), name_(std::move(name)), replaces_(replaces) {
  machine_.start(cluster.world(), name_);
  machine_.scope->spawn(run());
}

// No change that was acknowledged until now has a later one.
meta::Hlc BackupWriter::latest_timestamp() const {
  meta::Hlc latest{};
  for (const auto& server : cluster_.servers())
    for (u16 shard = 0; shard < cluster_.options().shards; ++shard)
      if (const meta::ShardMachine* machine = cluster_.machine(*server, ShardId{shard}))
        latest = std::max(latest, machine->last_hlc());
  return latest;
}

Task<void> BackupWriter::run() {
  machine_.mount = co_await mount_at(machine_.node, cluster_.mount_settings(meta::kDefaultVolumeName));
  sim::RandomStream random(cluster_.options().seed, name_);
  for (;;) {
    Buffer content = Buffer::allocate(random.between(100, kBackupFileMax));
    machine_.node->random().fill_secret(content.mutable_span());
    files_.push_back({replaces_ ? name_ : fmt::format("{}.{}", name_, files_.size()), content});
    if (co_await publish(files_.back()).result()) files_.back().synced = latest_timestamp();
    co_await machine_.node->executor().sleep(random.between_times(0s, 2s));
  }
}

Task<Result<void>> BackupWriter::publish(File file) {
  client::FileSystem& files = machine_.mount->files();
  const client::NewNode draft{
      .parent = meta::kRootInode, .name = fmt::format("{}.draft{}", name_, files_.size()), .mode = 0644};
  const client::OpenFlags flags{.write = true};
  const client::Opened opened = co_await files.create_file(draft, flags);
  co_await files.write(opened.handle, 0, file.content);
  co_await files.fsync(opened.handle);
  co_await files.release(opened.handle);
  const client::RenameRequest rename{draft.parent, draft.name, draft.parent, file.name};
  co_await files.rename(rename);
  co_return co_await files.sync_all().result();
}

// Empty: there is no such file.
Task<Result<std::string>> BackupWriter::read(std::string name) {
  client::FileSystem& files = machine_.mount->files();
  std::string content;
  const Result<client::Inode> found = co_await files.lookup(meta::kRootInode, std::move(name)).result();
  if (!found && found.error().code == Errc::not_found) co_return content;
  if (!found) co_return fail(found.error());
  const client::Opened opened = co_await files.open(found->id, client::OpenFlags());
  const client::ReadResult got = co_await files.read(opened.handle, 0, kBackupFileMax);
  co_await files.release(opened.handle);
  for (const Buffer& piece : got.pieces) content += piece.text();
  if (content.empty()) co_return fail(Errc::corrupt, "it is empty");
  co_return content;
}

Task<Result<void>> BackupWriter::compare(meta::Hlc backup) {
  machine_.mount = co_await mount_at(machine_.node, cluster_.mount_settings(meta::kDefaultVolumeName));
  std::map<std::string, std::vector<std::string_view>> allowed;
  for (const File& file : files_) {
    auto& versions = allowed.try_emplace(file.name, 1, std::string_view()).first->second;
    if (file.synced <= backup) versions.clear();
    versions.push_back(file.content.text());
  }
  for (const auto& [name, versions] : allowed) {
    const Result<std::string> content = co_await read(name).result();
    if (!content)
      co_return fail(Errc::corrupt, fmt::format("{} cannot be read: {}", name, content.error().to_string()));
    if (std::ranges::count(versions, *content) == 0)
      co_return fail(Errc::corrupt, fmt::format("{} lacks what was synced before the backup", name));
  }
  co_return Result<void>();
}

void BackupWriter::check(meta::Hlc backup, const Complain& complain) {
  machine_.start(cluster_.world(), name_ + "-reader");
  std::optional<Result<void>> outcome;
  machine_.scope->spawn([](Task<Result<void>> work, std::optional<Result<void>>* out) -> Task<void> {
    *out = co_await std::move(work);
  }(compare(backup), &outcome));
  cluster_.world().run_until([&] { return outcome.has_value(); }, 20min);
  machine_.crash();
  if (!outcome) return complain("after a restore, reading does not end");
  if (!*outcome) complain("after a restore, " + outcome->error().text);
}

}  // namespace claudefs::simulator
