#include "simulator/recovery_job.h"

#include <ranges>

#include <fmt/format.h>

#include "base/probe.h"
#include "meta/replay.h"

namespace claudefs::simulator {

using namespace std::chrono_literals;
using runtime::Task;

namespace {
constexpr u32 kRecoveryRounds = 3;
constexpr u32 kFirstRecoveryUid = 4000;
}  // namespace

RecoveryJob::RecoveryJob(Cluster& cluster, std::string name, sim::RandomStream random, Complain complain,
                         bool has_faults)
    : cluster_(cluster),
      name_(std::move(name)),
      random_(random),
      complain_(std::move(complain)),
      has_outages_(has_faults) {
  host_.start(cluster.world(), name_ + ".programs");
  uid_ = kFirstRecoveryUid + static_cast<u32>(host_.node->index());
  own_.emplace(*host_.node, name_ + ".killed", sim::RandomStream(random_.next(), "killed"));
  other_.emplace(*host_.node, name_ + ".other", sim::RandomStream(random_.next(), "other"));
  host_.scope->spawn(run());
}

client::ClusterMount::Settings RecoveryJob::settings(client::NameSync names) {
  client::ClusterMount::Settings out = cluster_.mount_settings(meta::kDefaultVolumeName, names);
  out.files.replay = true;
  out.files.overtaken_after = client::Options().overtaken_after;
  if (one_in(2)) out.files.write_back_after = random_.between_times(1ms, 20ms);
  if (one_in(4)) out.files.flush_run_bytes = 16_KiB;
  out.patience = 24h;  // a real mount waits for ever
  return out;
}

Task<void> RecoveryJob::run() {
  Result<void> done = co_await prepare();
  for (u32 i = 0; i < kRecoveryRounds && done; ++i) {
    has_outages_ |= i + 1 == kRecoveryRounds;
    done = co_await round();
  }
  own_->set_killing(false);
  if (!done && lost_before_table_) {  // after a sync, each mount knows whether its session has expired
    const SystemCall sync{CallVerb::sync};
    for (const MountUser user : {own(), other()}) (void)co_await user.call(sync).result();
  }
  const bool may_conflict = has_outages_ && lost_before_table_ && *lost_before_table_ != sessions_lost();
  // The run's operator sets limits at random.
  if (!done && !may_conflict && done.error().code != Errc::quota_exceeded)
    complain_("a program notices that its mount was killed: " + done.error().to_string());
  done_ = true;
}

// If the other mount has names=sync, the servers spread the directories over the shards.
Task<Result<void>> RecoveryJob::prepare() {
  while (!has_level(cluster_, meta::kReplayLevel)) co_await host_.node->executor().sleep(1s);
  other_->start(settings(one_in(3) ? client::NameSync::fast : client::NameSync::sync), 1);
  const client::NameSync names = one_in(3) ? client::NameSync::sync : client::NameSync::fast;
  own_->start(settings(names), one_in(2) ? 1 : 3);
  const MountUser root{*other_, 0};
  std::vector<InodeId> directories;
  for (const char* suffix : {".a", ".b"}) {
    const SystemCall make{CallVerb::make_directory, meta::kRootInode, name_ + suffix};
    directories.push_back((co_await root.call(make)).inode.id);
  }
  for (InodeId* file : {&log_, &table_}) {
    const SystemCall create{CallVerb::create, directories.back(), file == &log_ ? "log" : "table"};
    const CallReply made = co_await root.call(create);
    *file = made.inode.id;
    co_await root.close(*file, made.handle);
  }
  const SystemCall sync{CallVerb::sync};
  co_await root.call(sync);
  for (u64 number = random_.between(1, 3); number != 0; --number)
    programs_.emplace_back(own(), other(), directories, fmt::format("p{}-", number),
                           sim::RandomStream(random_.next(), "program"));
  if (one_in(2))
    programs_.emplace_back(other(), own(), directories, "q-", sim::RandomStream(random_.next(), "program"));
  co_return Result<void>();
}

Task<Result<void>> RecoveryJob::round() {
  own_->set_killing(true);
  std::vector<Task<Result<void>>> work;
  for (RecoveryProgram& program : programs_) work.push_back(run_program(&program));
  if (one_in(2)) work.push_back(append_to_log(own()));
  if (one_in(4)) work.push_back(append_to_log(other()));
  if (has_outages_) own_->allow_late_successors();
  if (has_outages_ && one_in(2)) {
    cut_off();
  } else if (one_in(2)) {
    lost_before_table_ = sessions_lost();
    for (const MountUser user : {own(), other()}) work.push_back(fill_table(user));
  }
  for (Result<void>& done : co_await runtime::join_all(host_.node->executor(), std::move(work)))
    co_await std::move(done);
  while (cluster_.world().now() < healed_) co_await host_.node->executor().sleep(1s);
  const SystemCall sync{CallVerb::sync};
  for (const MountUser user : {own(), other()}) co_await user.call(sync);
  co_await verify();
  if (!has_outages_ && sessions_lost() != 0) co_return fail(Errc::corrupt, "a session has expired");
  lost_before_table_.reset();
  CFS_PROBE(sim_recovery_judged, "the files of a mount are compared after its processes were killed");
  co_return Result<void>();
}

Task<Result<void>> RecoveryJob::run_program(RecoveryProgram* program) {
  for (u64 turns = random_.between(10, 40); turns != 0; --turns) {
    co_await program->turn();
    if (one_in(4)) co_await own_->pause(random_.between_times(0ms, one_in(10) ? 1200ms : 20ms));
  }
  co_return Result<void>();
}

Task<Result<void>> RecoveryJob::append_to_log(MountUser user) {
  SystemCall request{.verb = CallVerb::open, .inode = log_, .number = kOpenPastCache};
  request.handle = (co_await user.call(request)).handle;
  request.verb = CallVerb::append;
  for (u64 left = random_.between(5, 25); left != 0; --left) {
    request.bytes = *lines_.insert(fmt::format("{:{}}", ++serial_, one_in(8) ? 9000 : 10)) + "\n";
    co_await user.call(request);
    co_await own_->pause(random_.between_times(0ms, 15ms));
  }
  co_return co_await user.close(log_, request.handle).result();
}

// Each row is written once, so that the mounts get range leases.
Task<Result<void>> RecoveryJob::fill_table(MountUser user) {
  constexpr u64 kRows = 16, kRowBytes = 4_KiB;
  SystemCall request{.verb = CallVerb::open, .inode = table_, .number = kOpenToWrite};
  request.handle = (co_await user.call(request)).handle;
  request.verb = CallVerb::write;
  const u64 first = rows_.size();
  rows_.resize(first + kRows * kRowBytes);
  for (u64 row = 0; row < kRows; ++row) {
    request.number = first + row * kRowBytes;
    request.bytes = fmt::format("{:{}}", ++serial_, kRowBytes);
    rows_.replace(request.number, kRowBytes, request.bytes);
    co_await user.call(request);
    co_await own_->pause(random_.between_times(0ms, 15ms));
  }
  co_return co_await user.close(table_, request.handle).result();
}

// For longer than the session lives, with kills during the outage and the replay after it.
void RecoveryJob::cut_off() {
  sim::World& world = cluster_.world();
  const runtime::Duration begin = random_.between_times(0ms, 300ms);
  const runtime::Duration time = random_.between_times(9s, 25s);
  const bool one_way = one_in(3), from_all = !one_in(4);
  for (const auto& server : cluster_.servers()) {
    if (!from_all && one_in(2)) continue;
    const std::string client = own_->machine().name(), other = server->machine->name();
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
  if (one_in(2)) own_->kill_after(begin + random_.between_times(0ms, time));
  while (one_in(2)) own_->kill_after(begin + time + random_.between_times(0ms, 1500ms));
  healed_ = world.now() + begin + time;
}

Task<Result<void>> RecoveryJob::verify() {
  const MountUser writer = own(), reader = other();
  u64 handles = 0;
  for (RecoveryProgram& program : programs_) {
    co_await program.compare_all();
    handles += program.open_files_on(writer.mount);
  }
  const std::string log = co_await reader.read_file(log_);
  std::multiset<std::string> lines;
  for (const auto line : std::views::split(log, '\n'))
    if (!line.empty()) lines.emplace(line.begin(), line.end());
  if (lines != lines_)
    co_return fail(Errc::corrupt,
                   fmt::format("the log has {} lines; {} were appended", lines.size(), lines_.size()));
  if (co_await reader.read_file(table_) != rows_) co_return fail(Errc::corrupt, "rows of the table differ");
  for (const std::string& name : co_await reader.list(meta::kRootInode))
    if (name.starts_with(fmt::format("lost+found-{}-", uid_)))
      co_return fail(Errc::corrupt, "there is " + name);
  const SystemCall count{CallVerb::count_handles};
  if (const u64 open = (co_await writer.call(count)).number; open != handles)
    co_return fail(Errc::corrupt,
                   fmt::format("the mount has {} open files; programs have {}", open, handles));
  co_return Result<void>();
}

}  // namespace claudefs::simulator
