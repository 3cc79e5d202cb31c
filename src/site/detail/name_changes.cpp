#include "site/detail/name_changes.h"

#include <deque>

#include "meta/name_change.h"

namespace claudefs::site {
namespace {

constexpr std::size_t kConcurrentNameCommands = 64, kMinLinksPerBatch = 256;
constexpr runtime::Duration kMaxLinkTime = 4s;

class NameSender {
 public:
  explicit NameSender(Replica& replica)
      : replica_(replica), slots_(replica.env.executor(), kConcurrentNameCommands) {}

  Task<Result<void>> run(std::span<NameStep> steps) {
    while (!steps.empty()) {
      std::size_t length = 1;
      while (length < steps.size() && steps[length].follows) ++length;
      add_chain(steps.first(length));
      steps = steps.subspan(length);
    }
    std::vector<Task<Result<void>>> calls;
    for (Command& command : local_) calls.push_back(send(std::move(command)));
    calls.push_back(send_in_turn(std::move(spanning_)));
    co_await run_all(&replica_.env, std::move(calls));
    std::vector<Task<Result<void>>> singles;
    for (auto& [inode, its] : single_) singles.push_back(send_in_turn(std::move(its)));
    co_return co_await run_all(&replica_.env, std::move(singles)).result();
  }

 private:
  struct Command {
    ShardId shard;
    std::vector<NameStep*> steps;
  };
  using Commands = std::deque<Command>;

  void add_single(NameStep& step) {
    single_[step.change.inode.id].push_back({coordinator_of(step.change), {&step}});
  }

  void add_chain(std::span<NameStep> chain) {
    CFS_CHECK(!chain.front().follows && chain.size() <= kMaxNamesPerCommand);
    const ShardId shard = coordinator_of(chain.front().change);
    const bool spans =
        std::ranges::any_of(chain, [&](const NameStep& step) { return !is_within(shard, step.change); });
    if (chain.front().change.inode.type == FileType::directory ||
        (spans && replica_.level < meta::kSiteGuardsLevel))
      return add_single(chain.front());
    Command*& last = open_[{shard, spans}];
    if (last == nullptr || last->steps.size() + chain.size() > kMaxNamesPerCommand)
      last = &(spans ? spanning_ : local_).emplace_back(Command{shard});
    for (NameStep& step : chain) last->steps.push_back(&step);
  }

  // A command is all or nothing, so after a failure its steps are tried one by one.
  Task<Result<void>> send(Command command) {
    meta::ChangeNames op;
    for (const NameStep* step : command.steps) op.items.push_back(step->change);
    const auto slot = co_await slots_.acquire();
    const auto reply = co_await replica_.command(command.shard, std::move(op)).result();
    if (replica_.failure) co_return fail(*replica_.failure);
    for (NameStep* step : command.steps) {
      if (reply || command.steps.size() == 1)
        step->outcome = reply ? Result<void>() : fail(reply.error());
      else if (!step->follows)
        add_single(*step);
    }
    co_return Result<void>();
  }

  // Transactions on one inode exclude each other. If a file's hard links take long, it gets the rest in a
  // later batch, so that other changes pass.
  Task<Result<void>> send_in_turn(Commands commands) {
    const runtime::Instant deadline = replica_.env.now() + kMaxLinkTime;
    std::map<InodeId, std::size_t> sent;
    for (Command& command : commands) {
      const auto has_had_turn = [&](const NameStep* step) {
        return sent[step->change.inode.id] >= kMinLinksPerBatch;
      };
      if (replica_.env.now() >= deadline && std::ranges::all_of(command.steps, has_had_turn)) {
        for (NameStep* step : command.steps)
          step->outcome = fail(Errc::busy, "its hard links are being changed");
        continue;
      }
      for (const NameStep* step : command.steps) ++sent[step->change.inode.id];
      co_await send(std::move(command));
    }
    co_return Result<void>();
  }

  Replica& replica_;
  runtime::Semaphore slots_;
  Commands local_, spanning_;
  std::map<std::pair<ShardId, bool>, Command*> open_;
  std::map<InodeId, Commands> single_;
};

}  // namespace

Task<Result<void>> send_name_changes(Replica* replica, std::vector<NameStep>* steps) {
  co_return co_await NameSender(*replica).run(*steps).result();
}

}  // namespace claudefs::site
