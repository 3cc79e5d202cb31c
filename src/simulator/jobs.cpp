#include "simulator/jobs.h"

#include <fmt/format.h>

#include "meta/names.h"

namespace claudefs::simulator {

using namespace std::chrono_literals;
using runtime::Task;

namespace {

constexpr u32 kTurnsOfProgram = 60;

Task<Result<void>> make_job_files(JobProgram* program, JobMoves* moves) {
  program->directory = meta::kRootInode;
  const client::NewNode top = program->file(fmt::format("job{:x}", program->random.next()));
  program->directory = (co_await program->files.make_directory(top)).id;
  co_await program->files.make_node(program->file("log"));
  co_return co_await moves->prepare(program).result();
}

}  // namespace

void Jobs::begin(sim::RandomStream random) {
  const std::string name = fmt::format("job{}", ++begun_);
  const Complain complain = [this, name](const std::string& why) { workload_.violation(name + ": " + why); };
  const JobPtr job = jobs_.emplace_back(std::make_shared<Job>(complain));
  const u64 programs = random.between(1, JobMoves::kPrograms);
  for (u64 number = 0; number < programs; ++number) {
    ExtraMachine& machine = job->machines.emplace_back();
    machine.start(cluster_.world(), fmt::format("{}.{}", name, number));
    machine.scope->spawn(run(job, number, sim::RandomStream(random.next(), "program")));
  }
  if (random.coin())
    outage_jobs_.emplace_back(cluster_, name + "-outage", sim::RandomStream(random.next(), "outage"),
                              complain);
  if (random.coin())
    snapshot_jobs_.emplace_back(cluster_, name + "-snapshots", sim::RandomStream(random.next(), "snapshots"),
                                complain);
  if (random.chance(250'000))
    retention_jobs_.emplace_back(cluster_, name + "-retention", sim::RandomStream(random.next(), "retention"),
                                 complain);
  if (random.coin())
    shared_jobs_.emplace_back(cluster_, name + "-shared", sim::RandomStream(random.next(), "shared"),
                              complain);
  if (random.coin())
    recovery_jobs_.emplace_back(cluster_, name + "-recovery", sim::RandomStream(random.next(), "recovery"),
                                complain);
}

void Jobs::leave() {
  for (const JobPtr& job : jobs_)
    for (ExtraMachine& machine : job->machines) machine.crash();
  jobs_.clear();
  outage_jobs_.clear();
  snapshot_jobs_.clear();
  retention_jobs_.clear();
  shared_jobs_.clear();
  recovery_jobs_.clear();
}

// With names=sync, so that all is durable and the servers spread the directories over the shards.
Task<void> Jobs::prepare(JobPtr job, sim::RandomStream random) {
  ExtraMachine& self = job->machines.front();
  self.mount = co_await mount_at(self.node, cluster_.mount_settings(meta::kDefaultVolumeName));
  JobProgram program{0, *self.node, self.mount->files(), {}, random};
  while (!co_await make_job_files(&program, &job->moves).result()) co_await self.node->executor().sleep(1s);
  job->directory = program.directory;
  (void)co_await self.mount->stop().result();
}

Task<void> Jobs::run(JobPtr job, u64 number, sim::RandomStream random) {
  ExtraMachine& self = job->machines[number];
  if (number == 0) co_await prepare(job, random);
  while (job->directory == InodeId{}) co_await self.node->executor().sleep(100ms);
  const auto names = random.chance(750'000) ? client::NameSync::fast : client::NameSync::sync;
  client::ClusterMount::Settings settings = cluster_.mount_settings(meta::kDefaultVolumeName, names);
  // A write-back in several commits may end within a line when its client dies.
  settings.files.flush_run_bytes = client::Options().flush_run_bytes;
  if (random.coin()) settings.files.overtaken_after = client::Options().overtaken_after;
  self.mount = co_await mount_at(self.node, std::move(settings));
  JobProgram program{number, *self.node, self.mount->files(), job->directory, random};
  const std::array<std::string_view, 5> kinds{"log", "results", "moves", "tree", "series"};
  std::string_view kind;
  for (u32 turn = 0; turn < kTurnsOfProgram; ++turn) {
    if (turn == 0 || program.one_in(6)) kind = kinds[program.random.between(0, kinds.size() - 1)];
    if (program.one_in(25)) {
      const sim::RandomStream fault(program.random.next(), "fault");
      cluster_.world().after(program.random.between_times(0ms, 60ms),
                             [this, job, number, fault] { strike(job->machines[number], fault); });
    }
    Task<Result<void>> work = kind == "log"       ? job->log.turn(&program)
                              : kind == "results" ? job->results.turn(&program)
                              : kind == "moves"   ? job->moves.turn(&program)
                              : kind == "tree"    ? job->tree.turn(&program)
                                                  : job->series.turn(&program);
    const Result<void> done = co_await std::move(work).result();
    workload_.note(
        fmt::format("JOB     {} {}: {}", self.node->name(), kind, done ? "done" : done.error().to_string()));
    co_await program.think();
  }
  (void)co_await self.mount->stop().result();
}

void Jobs::strike(ExtraMachine& machine, sim::RandomStream random) {
  if (!machine.node->is_up()) return;
  const std::string name = machine.node->name();
  const std::array<std::string_view, 6> faults{"crash", "pause", "cut", "cut", "deaf", "deaf"};
  const std::string_view fault = faults[random.between(0, faults.size() - 1)];
  const runtime::Duration time = random.between_times(100ms, 200ms) * (i64{1} << random.between(0, 9));
  workload_.note(fmt::format("FAULT   {} {} for {} ms", fault, name, time / 1ms));
  if (fault == "crash") return machine.crash();
  if (fault == "pause") return machine.node->pause(time);
  sim::World& world = cluster_.world();
  const bool from_all = random.coin();
  for (const auto& server : cluster_.servers()) {
    if (!from_all && random.coin()) continue;
    const std::string other = server->machine->name();
    world.block(other, name);
    if (fault == "cut") world.block(name, other);
    world.after(time, [&world, name, other] {
      world.reset_connections(other, name);
      world.unblock(other, name);
      world.unblock(name, other);
    });
  }
}

}  // namespace claudefs::simulator
