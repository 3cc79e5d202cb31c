#include "simulator/snapshot_job.h"

#include <fmt/ranges.h>

#include "base/probe.h"

namespace claudefs::simulator {
using namespace std::chrono_literals;
using runtime::Task;
namespace {

constexpr u64 kSnapshotTurns = 12;
constexpr u64 kCounters = 4;

Task<Result<void>> then_set(Task<Result<void>> work, bool* flag) {
  const Result<void> done = co_await std::move(work).result();
  *flag = true;
  co_return done;
}

bool is_under(const std::string& path, const std::string& top) {
  return path == top || path.starts_with(top + "/");
}

}  // namespace

SnapshotJob::SnapshotJob(Cluster& cluster, std::string name, sim::RandomStream random, Complain complain)
    : cluster_(cluster), name_(std::move(name)), random_(random), complain_(std::move(complain)) {
  machine_.start(cluster.world(), name_);
  machine_.scope->spawn(run());
}

SnapshotJob::~SnapshotJob() { machine_.crash(); }

Task<void> SnapshotJob::run() {
  while (!has_level(cluster_, meta::kSnapshotLevel)) co_await machine_.node->executor().sleep(1s);
  outcome_ = co_await work();
  // No fault excuses these.
  const Errc code = *outcome_ ? Errc::ok : outcome_->error().code;
  if (code == Errc::stale || code == Errc::not_found || code == Errc::invalid_argument)
    complain_("an operation on snapshots fails: " + outcome_->error().to_string());
}

Task<Result<client::ClusterMount*>> SnapshotJob::mount(std::string volume, bool is_admin) {
  const auto names = random_.coin() ? client::NameSync::fast : client::NameSync::sync;
  client::ClusterMount::Settings settings = cluster_.mount_settings(is_admin ? "" : volume, names);
  settings.files.volume = std::move(volume);
  settings.files.replay = true;
  settings.patience = 24h;
  mounts_.push_back(co_await mount_at(machine_.node, std::move(settings)));
  co_return mounts_.back().get();
}

Task<Result<void>> SnapshotJob::work() {
  meta::PolicyChange policy;
  policy.dedupe = random_.coin() ? meta::Dedupe::volume : meta::Dedupe::cluster;
  client::ClusterMount* const unbound = co_await mount("", true);
  co_await unbound->files().create_volume(name_, policy);
  co_await unbound->stop();
  client::ClusterMount* const admin = co_await mount(name_, true);
  admin_.emplace(*machine_.node, admin->router(), admin->files());
  for (client::FileSystem*& writer : writers_) writer = &(co_await mount(name_, false))->files();

  const u64 feed_turn = random_.coin() ? 0 : random_.between(1, kSnapshotTurns + 4);
  for (u64 turn = 0; turn < kSnapshotTurns; ++turn) {
    if (turn == feed_turn) co_await start_feed();
    const u64 choice = snapshots_.size() < 2 ? 0 : random_.between(0, 8);
    if (choice < 3) co_await take();
    if (choice == 3) co_await take_under_load();
    if (choice == 4) co_await clone(any_snapshot());
    if (choice == 5) co_await restore(any_snapshot());
    if (choice == 6) co_await remove(any_snapshot());
    if (choice == 7) co_await machine_.node->executor().sleep(random_.between_times(1s, 40s));  // for purges
    const std::string one = any_snapshot(), other = any_snapshot();
    auto step = random_.coin() ? verify(one) : diff(one, other);
    co_await std::move(step);
    if (feed_) co_await replay_feed(one, other);
  }
  if (feed_) co_await end_feed();
  while (!snapshots_.empty()) {
    const std::string next = any_snapshot();
    co_await verify(next);
    co_await remove(next);
    co_await machine_.node->executor().sleep(random_.between_times(0s, 2s));
  }
  CFS_PROBE(sim_snapshot_job_done, "a job has judged and deleted all its snapshots");
  co_return Result<void>();
}

std::string SnapshotJob::any_snapshot() {
  return std::next(snapshots_.begin(), static_cast<i64>(random_.between(0, snapshots_.size() - 1)))->first;
}

void SnapshotJob::expect_equal(const FileTree& expected, const FileTree& found, const std::string& what) {
  const auto [want, have] = std::ranges::mismatch(expected, found);
  const auto describe = [](const FileTree& tree, FileTree::const_iterator at) {
    if (at == tree.end()) return std::string("nothing more");
    return fmt::format("/{} ({} bytes, {}, first /{})", at->first, at->second.content.size(),
                       at->second.attributes, at->second.first_name);
  };
  if (expected != found)
    complain_(
        fmt::format("{}: expected {}, found {}", what, describe(expected, want), describe(found, have)));
}

// The flush makes a client notice that it was fenced with buffered writes.
Task<Result<u64>> SnapshotJob::sessions_lost() {
  u64 lost = 0;
  for (client::FileSystem* writer : writers_) {
    co_await writer->sync_all();
    lost += writer->lease_stats().sessions_lost;
  }
  co_return lost;
}

Task<Result<FileTree>> SnapshotJob::read_snapshot(std::string snapshot) {
  client::FileSystem& files = any_writer();
  co_return co_await read_tree(&files, (co_await files.resolve(".snapshots/" + snapshot)).id);
}

Task<Result<void>> SnapshotJob::verify(std::string snapshot) {
  expect_equal(snapshots_.at(snapshot), co_await read_snapshot(snapshot),
               "snapshot " + snapshot + " has changed");
  co_return Result<void>();
}

Task<Result<void>> SnapshotJob::take() {
  client::FileSystem& files = any_writer();
  const u64 lost = co_await sessions_lost();
  const FileTree before = co_await read_tree(&files, files.volume().root);
  const auto open = co_await change_tree(&files, before, sim::RandomStream(random_.next(), "changes"));
  const std::string name = (co_await admin_->create(fmt::format("s{}", ++serial_))).name;
  for (const client::HandleId handle : open) co_await files.release(handle);
  snapshots_[name] = co_await read_snapshot(name);
  if (co_await sessions_lost() == lost)
    expect_equal(co_await read_tree(&files, files.volume().root), snapshots_[name], "a new snapshot");
  co_return Result<void>();
}

// Step n writes n to counter n % kCounters, and may move a token there. The writers take turns.
Task<Result<void>> SnapshotJob::count_up(std::string directory, u64* done, const bool* stop) {
  std::array<InodeId, kCounters> places{};
  std::array<client::HandleId, kCounters> counters{};
  for (u64 i = 0; i < kCounters; ++i) {
    client::FileSystem& files = *writers_[i % 2];
    client::NewNode node{files.volume().root, fmt::format("{}.{}", directory, i), client::FileType::directory,
                         0755};
    node.parent = places[i] = (co_await files.make_directory(node)).id;
    // Until another client looks it up, only its creator may know of it.
    co_await writers_[0]->lookup(files.volume().root, node.name);
    node.name = "counter";
    counters[i] = (co_await files.create_file(node, client::OpenFlags(true, true))).handle;
  }
  client::RenameRequest move{places[0], "token", places[0], "token"};
  co_await writers_[0]->make_node(client::NewNode(places[0], "token"));
  const bool moves = random_.coin();
  for (u64 step = 1; !*stop; *done = step++) {
    client::FileSystem& files = *writers_[step % 2];
    co_await files.write(counters[step % kCounters], 0, Buffer::copy_of(std::to_string(step)));
    if (step % kCounters == 0) co_await files.fsync(counters[0]);
    move.old_parent = std::exchange(move.new_parent, places[step % kCounters]);
    if (moves) co_await writers_[0]->rename(move);
    if (step > 100) co_await machine_.node->executor().sleep(step * 1ms);  // a fault holds the snapshot up
  }
  for (u64 i = 0; i < kCounters; ++i) co_await writers_[i % 2]->release(counters[i]);
  co_return Result<void>();
}

Task<Result<void>> SnapshotJob::take_while_counting(std::string name, const u64* done, u64* before,
                                                    bool* stop) {
  for (runtime::Duration pause = 1ms; *done < kCounters && !*stop;
       pause = std::min<runtime::Duration>(pause * 5 / 4, 1s))
    co_await machine_.node->executor().sleep(pause);
  *before = *done;
  const Result<meta::Snapshot> taken = co_await admin_->create(std::move(name)).result();
  *stop = true;
  co_return taken ? Result<void>() : fail(taken.error());
}

Task<Result<void>> SnapshotJob::take_under_load() {
  const u64 lost = co_await sessions_lost();
  const std::string name = fmt::format("s{}", ++serial_);
  u64 done = 0, before = 0;
  bool stop = false;
  std::vector<Task<Result<void>>> both;
  both.push_back(then_set(count_up(name, &done, &stop), &stop));
  both.push_back(take_while_counting(name, &done, &before, &stop));
  for (auto& result : co_await runtime::join_all(machine_.node->executor(), std::move(both)))
    co_await std::move(result);
  FileTree tree = snapshots_[name] = co_await read_snapshot(name);
  if (co_await sessions_lost() != lost) co_return Result<void>();
  std::set<u64> counts;
  u64 tokens = 0;
  for (u64 i = 0; i < kCounters; ++i) {
    counts.insert(std::stoull("0" + tree[fmt::format("{}.{}/counter", name, i)].content));
    tokens += tree.count(fmt::format("{}.{}/token", name, i));
  }
  CFS_PROBE(sim_snapshot_under_load, "a snapshot beside writers is judged");
  if (tokens != 1 || *counts.rbegin() < before || *counts.rbegin() - *counts.begin() != kCounters - 1)
    complain_(fmt::format("a snapshot after step {} has {} tokens and the steps {}", before, tokens,
                          fmt::join(counts, " ")));
  co_return Result<void>();
}

Task<Result<void>> SnapshotJob::clone(std::string snapshot) {
  const FileTree source = co_await read_tree(writers_[0], writers_[0]->volume().root);
  const meta::Volume volume = co_await admin_->clone(snapshot, fmt::format("{}.{}", name_, ++serial_));
  client::ClusterMount* const mounted = co_await mount(volume.name, false);
  client::FileSystem& files = mounted->files();
  // Changes before anything is read meet stubs. fsck judges what they leave.
  if (random_.coin())
    expect_equal(snapshots_.at(snapshot), co_await read_tree(&files, volume.root), "a new clone");
  const sim::RandomStream changes(random_.next(), "changes");
  for (const client::HandleId handle : co_await change_tree(&files, snapshots_.at(snapshot), changes))
    co_await files.release(handle);
  co_await files.sync_all();
  if (random_.between(0, 3) == 0) {
    co_await admin_->files.delete_volume(volume.name, true);
    co_await admin_->wait_until_flattened(volume.id);
  } else {
    const FileTree changed = co_await read_tree(&files, volume.root);
    co_await admin_->wait_until_flattened(volume.id);
    co_await verify(snapshot);
    co_await remove(snapshot);
    client::ClusterMount* const again = co_await mount(volume.name, false);
    expect_equal(changed, co_await read_tree(&again->files(), volume.root), "a flattened clone");
    co_await again->stop();
  }
  (void)co_await mounted->stop().result();
  expect_equal(source, co_await read_tree(&admin_->files, admin_->files.volume().root),
               "the source of a clone");
  co_return Result<void>();
}

Task<Result<void>> SnapshotJob::restore(std::string snapshot) {
  client::FileSystem& files = any_writer();
  const FileTree before = co_await read_tree(&files, files.volume().root);
  const client::SnapshotRestored report = co_await admin_->restore(snapshot, "");
  snapshots_[report.replaced.name] = before;
  co_await verify(report.replaced.name);
  if (report.failed != 0) co_return fail(Errc::io_error, report.failures.front());
  expect_equal(snapshots_.at(snapshot), co_await read_tree(&files, files.volume().root), "a restored volume");
  co_return Result<void>();
}

// Turns the one tree into the other with only what the diff says.
Task<Result<void>> SnapshotJob::diff(std::string from, std::string to) {
  using Kind = client::SnapshotChange::Kind;
  const std::vector<client::SnapshotChange> changes = co_await admin_->diff(from, to);
  FileTree patched, target = snapshots_.at(to);
  for (const auto& [path, entry] : snapshots_.at(from)) {
    const client::SnapshotChange* move = nullptr;  // of the path, or else of the nearest directory above it
    bool removed = false;
    for (const client::SnapshotChange& change : changes) {
      removed |= change.kind == Kind::removed && change.path == path;
      if (change.kind == Kind::renamed && is_under(path, change.old_path) &&
          (move == nullptr || change.old_path.size() > move->old_path.size()))
        move = &change;
    }
    if (!removed) patched[move == nullptr ? path : move->path + path.substr(move->old_path.size())] = entry;
  }
  for (const client::SnapshotChange& change : changes) {
    if (change.kind != Kind::created && change.kind != Kind::changed) continue;
    if (!target.contains(change.path) || patched.contains(change.path) != (change.kind == Kind::changed))
      complain_(fmt::format("the diff of {} and {} is wrong about /{}", from, to, change.path));
    patched[change.path] = target[change.path];
  }
  for (FileTree* tree : {&patched, &target})
    for (auto& [path, entry] : *tree) entry.first_name.clear();
  expect_equal(target, patched, fmt::format("the diff of {} and {}", from, to));
  co_return Result<void>();
}

Task<Result<void>> SnapshotJob::start_feed() {
  return feed_.emplace(admin_->env, admin_->router, admin_->files.volume())
      .set_retention(meta::kMaxFeedSeconds);
}

Task<Result<void>> SnapshotJob::replay_feed(std::string one, std::string other) {
  FeedPoint from{(co_await admin_->find(one)).feed_position, snapshots_.at(one)};
  FeedPoint to{(co_await admin_->find(other)).feed_position, snapshots_.at(other)};
  if (to.position < from.position) std::swap(from, to);
  if (from.position < (co_await feed_->describe()).start) co_return Result<void>();
  const std::string wrong = co_await check_feed(&*feed_, from, to, sim::RandomStream(random_.next(), "feed"));
  if (!wrong.empty()) complain_(fmt::format("between {} and {}, {}", one, other, wrong));
  co_return Result<void>();
}

// A reader of expired changes gets all of them, or is told.
Task<Result<void>> SnapshotJob::end_feed() {
  co_await feed_->set_retention(1);
  co_await machine_.node->executor().sleep(random_.between_times(0s, 10s));
  const std::string one = any_snapshot(), other = any_snapshot();
  const Result<void> replayed = co_await replay_feed(one, other).result();
  if (!replayed && replayed.error().code != Errc::stale) co_return replayed;
  co_return co_await feed_->set_retention(0).result();
}

Task<Result<void>> SnapshotJob::remove(std::string snapshot) {
  snapshots_.erase(snapshot);
  co_return co_await admin_->remove(std::vector(1, (co_await admin_->find(snapshot)).ref.id)).result();
}

}  // namespace claudefs::simulator
