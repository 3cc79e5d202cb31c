#include "simulator/job_tree.h"

#include <fmt/format.h>

#include "runtime/scope.h"

namespace claudefs::simulator {

using runtime::Task;

namespace {
constexpr u64 kDirectoriesOfTree = 8;
constexpr u64 kMovesInRow = 12;
constexpr int kParentsOfLoop = 200;  // moves during a walk make it longer, but not so long
}  // namespace

Task<Result<void>> JobTree::turn(JobProgram* program) {
  if (directories_.empty()) co_await make(program);
  std::vector<Task<Result<void>>> threads;
  threads.push_back(move_some(program));
  if (program->one_in(3)) threads.push_back(move_some(program));
  const std::vector<Result<void>> ends =
      co_await runtime::join_all(program->env.executor(), std::move(threads));
  for (const Result<void>& end : ends)
    if (!end) co_return end;
  co_return Result<void>();
}

Task<Result<void>> JobTree::make(JobProgram* program) {
  std::vector<InodeId> made;
  client::NewNode node = program->file(fmt::format("tree{:x}", program->random.next()));
  while (made.size() < kDirectoriesOfTree) {
    made.push_back((co_await program->files.make_directory(node)).id);
    node.parent = made[program->random.between(0, made.size() - 1)];
    node.name = std::to_string(made.size());
  }
  co_await program->files.sync_all();
  if (directories_.empty()) directories_ = std::move(made);
  co_return Result<void>();
}

Task<Result<void>> JobTree::move_some(JobProgram* program) {
  for (u64 left = program->random.between(1, kMovesInRow); left != 0; --left) {
    const u64 moved = program->random.between(1, kDirectoriesOfTree - 1);
    const InodeId to = directories_[program->random.between(0, kDirectoriesOfTree - 1)];
    const InodeId from = (co_await program->files.get_attributes(directories_[moved])).parent;
    if (program->one_in(2)) co_await walk_up(program, to);
    const client::RenameRequest rename{from, std::to_string(moved), to, std::to_string(moved)};
    const Result<void> done = co_await program->files.rename(rename).result();
    if (!done && done.error().code != Errc::would_loop && done.error().code != Errc::not_found)
      co_return done;
  }
  co_return Result<void>();
}

Task<Result<void>> JobTree::walk_up(JobProgram* program, InodeId from) {
  InodeId at = from;
  for (int i = 0; i < kParentsOfLoop && at != directories_.front(); ++i)
    at = (co_await program->files.get_attributes(at)).parent;
  if (at != directories_.front()) complain_(fmt::format("directory {:#x} is cut off from the root", from));
  co_return Result<void>();
}

}  // namespace claudefs::simulator
