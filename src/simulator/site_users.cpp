#include "simulator/site_users.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

namespace claudefs::simulator {
using runtime::Task;
namespace {

using namespace std::chrono_literals;

constexpr u64 kFarEnd = 9 * site::kWindowBytes;  // fetched after the first window
// In the order of their writes. The second is replaced by rename.
constexpr std::array<std::pair<const char*, u64>, 4> kSteps{
    {{"step0", 0}, {"steps/step1", 0}, {"steps/step2", 20'000}, {"step3", 0}}};

Task<Result<client::NewNode>> node_at(client::FileSystem* files, std::string path) {
  path.insert(0, "/");
  const client::Inode parent = co_await files->resolve(path.substr(0, path.rfind('/')));
  co_return client::NewNode{.parent = parent.id, .name = path.substr(path.rfind('/') + 1), .mode = 0755};
}

Task<Result<client::Opened>> open_node(client::FileSystem* files, client::NewNode node) {
  const Result<client::Inode> found = co_await files->lookup(node.parent, node.name).result();
  const client::OpenFlags flags{true, true};
  auto step = found ? files->open(found->id, flags) : files->create_file(node, flags);
  co_return co_await std::move(step).result();
}

Task<Result<std::string>> read_text(client::FileSystem* files, client::HandleId handle, u64 offset,
                                    u64 length) {
  co_return std::string(Buffer::join((co_await files->read(handle, offset, length)).pieces).text());
}

// A change that was under way at the open may still take effect, as may one while the session is lost.
Task<Result<void>> write_and_hold(SiteUser* user, client::Opened file) {
  client::FileSystem& files = user->site.files();
  runtime::Executor& executor = user->site.user.node->executor();
  const u64 faults = user->ledger.node_faults;
  co_await executor.sleep(1s);
  const std::string text = fmt::format("{:016}", ++user->ledger.serial);
  co_await files.write(file.handle, 0, Buffer::copy_of(text));
  co_await files.fsync(file.handle);
  if ((co_await files.get_attributes(file.inode.id)).nlink == 0) co_return Result<void>();
  co_await executor.sleep(user->random.between_times(1s, 6s));
  bool is_intact = co_await read_text(&files, file.handle, 0, text.size()) == text;
  if (is_intact) is_intact = (co_await files.get_attributes(file.inode.id)).nlink != 0;
  if (!is_intact && faults == user->ledger.node_faults)
    user->complain("another site has deleted or overwritten a file that is open for writing");
  co_return Result<void>();
}

}  // namespace

Task<Result<void>> write_file(client::FileSystem* files, std::string path, u64 offset, std::string content) {
  const client::HandleId handle = (co_await open_node(files, co_await node_at(files, path))).handle;
  co_await files->write(handle, offset, Buffer::adopt(std::move(content)));
  co_await files->fsync(handle);
  co_return co_await files->release(handle).result();
}

Task<Result<void>> SiteUser::change_anything() {
  client::FileSystem& files = site.files();
  // Only names: the files of the other programs are large.
  tree = {{"", {client::FileType::directory}}};
  for (const auto& [path, entry] : tree) {
    if (entry.type != client::FileType::directory) continue;
    const client::HandleId handle = co_await files.open_directory((co_await files.resolve(path)).id);
    for (const client::DirectoryEntry& each : (co_await files.read_directory(handle, 0, false)).entries)
      if (each.name.starts_with('n'))
        tree[path.empty() ? each.name : path + "/" + each.name].type = each.type;
    files.release_directory(handle);
  }
  for (const client::HandleId handle :
       co_await change_tree(&files, tree, sim::RandomStream(random.next(), "changes")))
    (void)co_await files.release(handle).result();
  co_return Result<void>();
}

Task<Result<void>> SiteUser::keep_ledger() {
  client::FileSystem& files = site.files();
  const auto pick = [&](std::initializer_list<const char*> all) {
    return std::string(all.begin()[random.between(0, all.size() - 1)]);
  };
  const u64 choice = random.between(0, 11);
  const auto any_path = [&] {
    if (choice < 4) return pick({"a", "b", "a", "b", "a/b", "b/a", "g"});
    const std::string directory = pick({"", "", "", "a/", "b/", "a/b/"});
    return directory + pick({"f", "f", "g"});
  };
  client::NewNode node = co_await node_at(&files, any_path());
  if (choice < 2) {
    node.type = client::FileType::directory;
    co_await files.make_directory(node);
  } else if (choice == 2) {
    co_await files.remove_directory(node.parent, node.name, node.caller);
  } else if (choice < 5) {
    const client::NewNode to = co_await node_at(&files, any_path());
    co_await files.rename(
        client::RenameRequest(node.parent, node.name, to.parent, to.name, meta::RenameMode::no_replace));
  } else if (choice == 5) {
    if (site.cluster.options().fast_names != 0) co_return Result<void>();  // it has no preconditions
    const client::Opened file = co_await open_node(&files, node);
    const Result<void> removed =
        co_await files.unlink(node.parent, node.name, node.caller, file.inode.id).result();
    if (removed || removed.error().code >= Errc::unavailable)
      ledger.deleted += co_await read_text(&files, file.handle, 0, 16_MiB);
    co_await files.release(file.handle);
  } else {
    const client::Opened file = co_await open_node(&files, node);
    const std::string line = fmt::format("<line {}>", ++ledger.serial);
    co_await files.write(file.handle, 0, Buffer::adopt(line + std::string(choice == 6 ? 20'000 : 1, ' ')),
                         true);
    co_await site.user.node->executor().sleep(random.between_times(0ms, 500ms));
    co_await files.fsync(file.handle);
    if ((co_await files.get_attributes(file.inode.id)).nlink != 0) ledger.written.insert(line);
    co_await files.release(file.handle);
  }
  co_return Result<void>();
}

Task<Result<void>> SiteUser::keep_open() {
  client::FileSystem& files = site.files();
  if (index != 0) {
    if (random.coin()) co_return co_await files.unlink(meta::kRootInode, "held", client::Caller()).result();
    co_return co_await write_file(&files, "held", 0, "another site's").result();
  }
  const client::Opened file = co_await open_node(&files, co_await node_at(&files, "held"));
  const Result<void> done = co_await write_and_hold(this, file).result();
  co_await files.release(file.handle);
  co_return done;
}

Task<Result<void>> SiteUser::advance_steps() {
  client::FileSystem& files = site.files();
  client::NewNode directory = co_await node_at(&files, "steps");
  directory.type = client::FileType::directory;
  if (!co_await files.resolve("steps").result()) co_await files.make_directory(directory);
  for (const auto& [path, offset] : kSteps) {
    const bool is_replaced = path == kSteps[1].first;
    co_await write_file(&files, is_replaced ? "next-step" : path, offset, fmt::format("{:08}", ledger.step));
    if (!is_replaced) continue;
    const client::NewNode to = co_await node_at(&files, path);
    co_await files.rename(client::RenameRequest(meta::kRootInode, "next-step", to.parent, to.name));
  }
  ++ledger.step;
  co_return Result<void>();
}

Task<Result<void>> SiteUser::read_steps() {
  client::FileSystem& files = site.files();
  for (const site::PairStatus& pair : co_await site.admin->status()) {
    if (pair.peer != ledger.step_writer || pair.recovery.snapshot.empty()) continue;
    const client::Inode top = co_await files.resolve(".snapshots/" + pair.recovery.snapshot);
    std::vector<u64> steps;
    for (const auto& [path, offset] : kSteps) {
      const auto file =
          co_await files.resolve(fmt::format(".snapshots/{}/{}", pair.recovery.snapshot, path)).result();
      if (!file && file.error().code != Errc::not_found) co_return fail(file.error());
      std::string text;
      if (file) {
        const client::HandleId handle = (co_await files.open(file->id, client::OpenFlags())).handle;
        const Result<std::string> read = co_await read_text(&files, handle, offset, 8).result();
        co_await files.release(handle);
        text = co_await Result<std::string>(read);
      }
      steps.push_back(std::strtoull(text.c_str(), nullptr, 10));
    }
    // The files of a point that was removed meanwhile are missing.
    co_await site.admin->router.call(
        ShardId{0}, meta::FindSnapshot(meta::SnapshotRef(top.volume), pair.recovery.snapshot));
    ++ledger.points_read;
    if (!std::ranges::is_sorted(steps, std::greater()) || steps.front() > steps.back() + 1)
      complain(fmt::format("a recovery point has the steps {}", fmt::join(steps, ", ")));
  }
  co_return Result<void>();
}

Task<Result<void>> SiteUser::publish() {
  client::FileSystem& files = site.files();
  co_await write_file(&files, "temporary", 0, std::string(random.coin() ? 100 : 30'000, 'x'));
  co_await files.rename(client::RenameRequest(meta::kRootInode, "temporary", meta::kRootInode, "replaced"));
  // The far end is never ahead of the start.
  const std::string serial = fmt::format("{:08}", ++ledger.serial);
  co_await write_file(&files, "ends", 0, serial);
  co_await write_file(&files, "ends", kFarEnd, serial);
  const client::AttributeChange finished{.modified = meta::Time{1}};
  co_await files.set_attributes((co_await files.resolve("ends")).id, finished);
  co_return Result<void>();
}

Task<Result<void>> SiteUser::watch() {
  client::FileSystem& files = site.files();
  for (int i = 0; i < 200; ++i) {
    const Result<client::Inode> replaced = co_await files.lookup(meta::kRootInode, "replaced").result();
    if (!replaced && replaced.error().code == Errc::not_found && has_seen_name)
      complain("a name that rename replaces is missing");
    if (replaced && replaced->size != 100 && replaced->size != 30'000)
      complain("a reader sees a part of a file");
    has_seen_name |= replaced.has_value();
    co_await site.user.node->executor().sleep(2ms);
  }
  const client::HandleId handle =
      (co_await files.open((co_await files.resolve("ends")).id, client::OpenFlags())).handle;
  const std::string far = co_await read_text(&files, handle, kFarEnd, 8),
                    start = co_await read_text(&files, handle, 0, 8);
  if (far > start)
    complain(fmt::format("a reader sees the start of version {} with the end of {}", start, far));
  co_return co_await files.release(handle).result();
}

}  // namespace claudefs::simulator
