#include "simulator/outage_job.h"

#include <fmt/format.h>

#include "base/probe.h"
#include "meta/replay.h"

namespace claudefs::simulator {

using namespace std::chrono_literals;
using runtime::Task;

namespace {

constexpr u32 kOutageRounds = 3;
constexpr u64 kOwnNames = 4;  // in each directory; few, so that changes depend on each other
constexpr std::string_view kRivalBytes = "RIVAL";

client::OpenFlags for_writing() { return {.write = true}; }

client::NewNode outage_node(const std::pair<InodeId, std::string>& name) {
  return {.parent = name.first, .name = name.second, .mode = 0755};
}

Task<Result<std::string>> read_open_file(client::FileSystem* files, client::HandleId handle) {
  std::string content;
  const client::ReadResult got = co_await files->read(handle, 0, 16_MiB);
  for (const Buffer& piece : got.pieces) content += piece.text();
  co_return content;
}

Task<Result<std::string>> read_named_file(client::FileSystem* files, InodeId parent, std::string name) {
  const client::Inode found = co_await files->lookup(parent, name);
  const client::Opened file = co_await files->open(found.id, client::OpenFlags());
  std::string content = co_await read_open_file(files, file.handle);
  co_await files->release(file.handle);
  co_return content;
}

Task<Result<client::Opened>> open_or_create(client::FileSystem* files, client::NewNode node) {
  for (;;) {
    const Result<client::Inode> found = co_await files->lookup(node.parent, node.name).result();
    if (found) co_return co_await files->open(found->id, for_writing());
    Result<client::Opened> made = co_await files->create_file(node, for_writing()).result();
    if (made || made.error().code != Errc::exists) co_return made;
  }
}

Task<Result<std::vector<client::DirectoryEntry>>> list_whole(client::FileSystem* files, InodeId directory) {
  const client::HandleId handle = co_await files->open_directory(directory);
  std::vector<client::DirectoryEntry> all;
  for (;;) {
    const u64 cookie = all.empty() ? 0 : all.back().cookie;
    const auto page = co_await files->read_directory(handle, cookie, false);
    if (page.entries.empty()) break;
    all.insert(all.end(), page.entries.begin(), page.entries.end());
  }
  files->release_directory(handle);
  co_return all;
}

}  // namespace

OutageJob::OutageJob(Cluster& cluster, std::string name, sim::RandomStream random, Complain complain)
    : cluster_(cluster), name_(std::move(name)), random_(random), complain_(std::move(complain)) {
  writer_.start(cluster.world(), name_ + ".writer");
  rival_.start(cluster.world(), name_ + ".rival");
  writer_.scope->spawn(run());
}

OutageJob::~OutageJob() {
  writer_.crash();
  rival_.crash();
}

client::ClusterMount::Settings OutageJob::settings(client::NameSync names) const {
  client::ClusterMount::Settings out = cluster_.mount_settings(meta::kDefaultVolumeName, names);
  out.files.replay = true;
  out.files.overtaken_after = client::Options().overtaken_after;
  out.patience = 24h;  // a real mount waits for ever
  return out;
}

std::string OutageJob::new_content() {
  const u64 length = random_.between(20, one_in(3) ? 60'000 : 2'000);
  std::string out;
  for (const u64 serial = ++serial_; out.size() < length;) out += fmt::format("{}:{} ", serial, out.size());
  return out;
}

OutageJob::Name OutageJob::any_own_name() {
  const InodeId directory = own_directories_[one_in(3) ? 1 : 0];
  return {directory, fmt::format("f{}", random_.between(1, kOwnNames))};
}

Task<void> OutageJob::run() {
  Result<void> done = co_await prepare();
  for (u32 i = 0; i < kOutageRounds && done; ++i) done = co_await round();
  if (!done && done.error().code != Errc::quota_exceeded)  // the run's operator sets limits at random
    complain_("a call failed without a conflict: " + done.error().to_string());
  done_ = true;
}

Task<Result<void>> OutageJob::prepare() {
  while (!has_level(cluster_, meta::kReplayLevel)) co_await writer_.node->executor().sleep(1s);
  start_rival(mount_rival());
  co_await rival_done();
  const auto names = one_in(4) ? client::NameSync::sync : client::NameSync::fast;
  writer_.mount = co_await mount_at(writer_.node, settings(names));
  co_return Result<void>();
}

// With names=sync, so that the servers spread the directories over the shards.
Task<Result<void>> OutageJob::mount_rival() {
  rival_.mount = co_await mount_at(rival_.node, settings(client::NameSync::sync));
  for (const char* suffix : {".a", ".b", ".shared"}) {
    const client::NewNode node = outage_node({meta::kRootInode, name_ + suffix});
    own_directories_.push_back((co_await rival_.mount->files().make_directory(node)).id);
  }
  shared_directory_ = own_directories_.back();
  own_directories_.pop_back();
  co_return Result<void>();
}

Task<Result<void>> OutageJob::round() {
  client::FileSystem& files = writer_.mount->files();
  const client::NewNode lock_file = outage_node({own_directories_[0], fmt::format("lock{}", ++serial_)});
  const client::Opened lock = co_await files.create_file(lock_file, for_writing());
  const client::Opened scratch = co_await files.create_unnamed(lock_file, for_writing(), false);
  contest_ = {.name = {shared_directory_, fmt::format("c{}", ++serial_)}, .locked = lock.inode.id};
  // The first change of a name reports the last round's conflict, and the second gets the delegation.
  (void)co_await files.make_node(outage_node(Name(shared_directory_, fmt::format("x{}", serial_)))).result();
  const Name made = one_in(2) ? contest_.name : Name(shared_directory_, lock_file.name);
  co_await files.make_node(outage_node(made));
  co_await files.fsync(lock.handle);

  std::string scratch_content;
  const u64 turns = random_.between(8, 30);
  const u64 strike_at = random_.between(2, turns - 1);
  const u64 contest_at = strike_at - random_.between(0, 2);
  for (u64 turn = 0; turn < turns; ++turn) {
    if (turn == strike_at) strike();
    if (turn == contest_at) co_await contest(lock.handle);
    auto step = one_in(6) ? edit(scratch.handle, &scratch_content) : change_own_file();
    co_await std::move(step);
    if (one_in(3)) co_await writer_.node->executor().sleep(random_.between_times(0ms, 60ms));
  }
  while (cluster_.world().now() < healed_) co_await writer_.node->executor().sleep(1s);
  co_await rival_done();
  const bool was_told = !co_await files.sync_all().result();
  if (was_told && !contest_.rival_wrote) complain_("a sync reports a conflict, and there was none");
  if (co_await read_open_file(&files, scratch.handle) != scratch_content)
    complain_("an unlinked file changed");
  co_await files.release(scratch.handle);

  start_rival(verify());
  co_await rival_done();
  Result<void> wrote = co_await files.write(lock.handle, 0, Buffer::copy_of("locked")).result();
  if (wrote) wrote = co_await files.fsync(lock.handle).result();
  if (wrote && contest_.rival_locked) complain_("the writer goes on under a lock that the rival got");
  if (!contest_.rival_locked) co_await std::move(wrote);
  (void)co_await files.release(lock.handle).result();
  (void)co_await files.sync_all().result();
  CFS_PROBE(sim_outage_judged, "the files of a client are compared after its outage");
  co_return Result<void>();
}

// A second outage often hits the replay after the first.
void OutageJob::strike() {
  sim::World& world = cluster_.world();
  runtime::Duration begin = one_in(2) ? 0ms : random_.between_times(0ms, 80ms);
  do {
    const runtime::Duration time = random_.between_times(9s, one_in(8) ? 240s : 25s);
    const bool pauses = one_in(4), one_way = one_in(3), from_all = !one_in(4);
    sim::Node* const node = writer_.node;
    if (pauses) world.after(begin, [node, time] { node->is_up() ? node->pause(time) : void(); });
    for (const auto& server : cluster_.servers()) {
      if (pauses || (!from_all && one_in(2))) continue;
      const std::string client = node->name(), other = server->machine->name();
      world.after(begin, [&world, client, other, one_way] {
        world.block(other, client);
        if (!one_way) world.block(client, other);
      });
      world.after(begin + time, [&world, client, other] {
        world.reset_connections(other, client);
        world.unblock(other, client);
        world.unblock(client, other);
      });
    }
    begin += time + random_.between_times(1ms, pauses ? 60ms : 1500ms);
  } while (one_in(3));
  healed_ = world.now() + begin;
}

Task<Result<void>> OutageJob::edit(client::HandleId handle, std::string* content) {
  const std::string bytes = new_content();
  const bool appends = one_in(2);
  const u64 offset = appends ? content->size() : random_.between(0, content->size());
  co_await writer_.mount->files().write(handle, offset, Buffer::copy_of(bytes), appends);
  content->replace(offset, bytes.size(), bytes);
  co_return Result<void>();
}

Task<Result<void>> OutageJob::change_own_file() {
  client::FileSystem& files = writer_.mount->files();
  const Name name = any_own_name(), other = any_own_name();
  if (own_files_.contains(name) && one_in(5)) {
    own_files_.erase(name);
    co_return co_await files.unlink(name.first, name.second, client::Caller()).result();
  }
  const client::Opened file = co_await open_or_create(&files, outage_node(name));
  std::string& content = own_files_[name];
  if (one_in(8) && co_await read_open_file(&files, file.handle) != content)
    complain_(fmt::format("the writer reads other bytes from {} than it wrote", name.second));
  co_await edit(file.handle, &content);
  if (one_in(5)) {
    content.resize(one_in(2) ? 0 : random_.between(0, content.size()));
    const client::AttributeChange truncate{.size = content.size()};
    co_await files.set_attributes(file.inode.id, truncate);
  }
  if (one_in(12)) co_await files.fsync(file.handle);
  co_await files.release(file.handle);
  if (name == other || !one_in(3)) co_return Result<void>();
  own_files_[other] = std::move(own_files_.extract(name).mapped());
  const client::RenameRequest rename{name.first, name.second, other.first, other.second};
  co_return co_await files.rename(rename).result();
}

Task<Result<void>> OutageJob::contest(client::HandleId lock) {
  client::FileSystem& files = writer_.mount->files();
  const client::Opened file = co_await open_or_create(&files, outage_node(contest_.name));
  contest_.written = new_content();
  co_await files.write(file.handle, 0, Buffer::copy_of(contest_.written));
  co_await files.release(file.handle);
  if (!co_await files.set_lock(lock, client::Lock(1, false, true))) complain_("a free lock is refused");
  start_rival(interfere());
  co_return Result<void>();
}

void OutageJob::start_rival(Task<Result<void>> work) {
  rival_result_.reset();
  rival_.scope->spawn(run_rival(std::move(work)));
}

Task<void> OutageJob::run_rival(Task<Result<void>> work) {
  co_await rival_.node->executor().sleep(1ms);  // from here on it runs on its own machine
  rival_result_ = co_await std::move(work);
}

Task<Result<void>> OutageJob::rival_done() {
  while (!rival_result_) co_await writer_.node->executor().sleep(100ms);
  co_return *rival_result_;
}

Task<Result<void>> OutageJob::interfere() {
  client::FileSystem& files = rival_.mount->files();
  co_await rival_.node->executor().sleep(random_.between_times(0s, 12s));
  if (!one_in(3)) {
    const client::Opened file = co_await open_or_create(&files, outage_node(contest_.name));
    contest_.rival_wrote = true;
    co_await files.write(file.handle, 0, Buffer::copy_of(kRivalBytes));
    co_await files.fsync(file.handle);
    co_await files.release(file.handle);
  }
  const Name looked_at = any_own_name();
  if (one_in(2)) (void)co_await read_named_file(&files, looked_at.first, looked_at.second).result();
  if (one_in(3)) co_await files.make_node(outage_node(Name(looked_at.first, fmt::format("r{}", ++serial_))));
  if (one_in(3)) co_await try_lock();
  co_return Result<void>();
}

Task<Result<void>> OutageJob::try_lock() {
  client::FileSystem& files = rival_.mount->files();
  const client::Opened file = co_await files.open(contest_.locked, for_writing());
  if (co_await files.set_lock(file.handle, client::Lock(2, false, true))) contest_.rival_locked = true;
  co_return co_await files.release(file.handle).result();
}

Task<Result<void>> OutageJob::verify() {
  client::FileSystem& files = rival_.mount->files();
  for (const InodeId directory : own_directories_)
    for (u64 number = 1; number <= kOwnNames; ++number) {
      const Name name{directory, fmt::format("f{}", number)};
      const Result<std::string> found = co_await read_named_file(&files, directory, name.second).result();
      if (!found && found.error().code != Errc::not_found) co_return fail(found.error());
      if (found.has_value() != own_files_.contains(name) || (found && *found != own_files_.at(name)))
        complain_(fmt::format("{} of {:#x} is not as its living writer left it", name.second, directory));
    }
  const std::string found = co_await read_named_file(&files, shared_directory_, contest_.name.second);
  std::string merged = contest_.written;
  if (contest_.rival_wrote) merged.replace(0, kRivalBytes.size(), kRivalBytes);
  if (contest_.rival_wrote && !found.starts_with(kRivalBytes))
    complain_("an earlier write has replaced the rival's synced bytes");
  else if (found != merged)
    if (!contest_.rival_wrote || !co_await is_recovered(found))
      complain_("a closed file of a living writer is neither in place nor in lost+found");
  co_return co_await try_lock().result();
}

// A part of the file may have become durable before the outage.
Task<Result<bool>> OutageJob::is_recovered(std::string in_place) {
  client::FileSystem& files = rival_.mount->files();
  const std::string& written = contest_.written;
  const std::size_t from = in_place.size() == kRivalBytes.size() ? 0 : in_place.size();
  for (const client::DirectoryEntry& entry : co_await list_whole(&files, meta::kRootInode)) {
    if (!entry.name.starts_with("lost+found-")) continue;
    const auto directory =
        co_await files.resolve(fmt::format("{}/files/{}.shared", entry.name, name_)).result();
    if (!directory) continue;
    const Result<std::string> kept =
        co_await read_named_file(&files, directory->id, contest_.name.second).result();
    if (kept && kept->size() == written.size() && kept->ends_with(written.substr(from))) co_return true;
  }
  co_return false;
}

}  // namespace claudefs::simulator
