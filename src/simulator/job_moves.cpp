#include "simulator/job_moves.h"

#include <fmt/format.h>

namespace claudefs::simulator {

using runtime::Task;

namespace {
constexpr int kCountsOfNames = 4;  // a change that was given up may still happen during one

std::string name_of_moved(u64 program, u64 file) { return fmt::format("{}.{}", program, file); }
}  // namespace

Task<Result<void>> JobMoves::prepare(JobProgram* program) {
  for (u64 i = 0; i < kDirectories; ++i)
    directories_[i] = (co_await program->files.make_directory(program->file(fmt::format("d{}", i)))).id;
  for (u64 i = 0; i < kPrograms * kFilesEach; ++i) {
    client::NewNode node = program->file(name_of_moved(i / kFilesEach, i % kFilesEach));
    node.parent = directories_.front();
    co_await program->files.make_node(node);
  }
  co_return Result<void>();
}

Task<Result<void>> JobMoves::turn(JobProgram* program) {
  if (program->one_in(4)) co_return co_await look(program).result();
  Owner& own = owners_[program->number];
  if (own.in_doubt) co_await count_names(program, program->random.between(0, kFilesEach - 1));
  const u64 to = program->random.between(0, kDirectories - 1);
  Result<void> done;
  ++own.version;
  for (u64 file = 0; file < kFilesEach && done; ++file)
    if (own.places[file] != to && !program->one_in(8)) done = co_await move(program, file, to).result();
  ++own.version;
  own.missed |= !done && (done.error().code == Errc::not_found || done.error().code == Errc::exists);
  own.in_doubt |= !done && !own.missed;
  // Only a sync tells whether the moves were lost with a session.
  const bool missed = std::exchange(own.missed, false);
  if (missed && !co_await program->files.sync_all().result()) own.in_doubt = true;
  own.in_doubt |= program->files.lease_stats().sessions_lost != 0;
  if (missed && !own.in_doubt)
    complain_(fmt::format("a file of program {} was not where it had been moved to", program->number));
  co_return done;
}

Task<Result<void>> JobMoves::move(JobProgram* program, u64 file, u64 to) {
  client::FileSystem& files = program->files;
  u64& place = owners_[program->number].places[file];
  const std::string name = name_of_moved(program->number, file);
  const client::RenameRequest rename{directories_[place], name, directories_[to], name};
  if (program->one_in(8)) {
    const client::Inode found = co_await files.lookup(rename.old_parent, name);
    co_await files.link(found.id, rename.new_parent, name + "+", {});
    co_await files.unlink(rename.new_parent, name + "+", {});
  }
  co_await files.rename(rename);
  place = to;
  co_return Result<void>();
}

Task<Result<void>> JobMoves::look(JobProgram* program) {
  const u64 number = program->random.between(0, kPrograms - 1);
  const u64 file = program->random.between(0, kFilesEach - 1);
  Owner& owner = owners_[number];
  const u64 version = owner.version;
  const Result<client::Inode> found =
      co_await program->files.lookup(directories_[owner.places[file]], name_of_moved(number, file)).result();
  if (!found && found.error().code != Errc::not_found) co_return fail(found.error());
  if (version == owner.version && version % 2 == 0) owner.missed |= !found || found->nlink != 1;
  co_return Result<void>();
}

Task<Result<void>> JobMoves::count_names(JobProgram* program, u64 file) {
  const std::string name = name_of_moved(program->number, file);
  for (int attempt = 0; attempt < kCountsOfNames; ++attempt) {
    u32 names = 0, links = 1;
    for (u64 place = 0; place < 2 * kDirectories; ++place) {
      const bool is_link = place >= kDirectories;
      const std::string wanted = is_link ? name + "+" : name;
      const Result<client::Inode> found =
          co_await program->files.lookup(directories_[place % kDirectories], wanted).result();
      if (!found && found.error().code != Errc::not_found) co_return fail(found.error());
      if (!found) continue;
      ++names;
      links = found->nlink;
      if (!is_link) owners_[program->number].places[file] = place;
    }
    if (names == links) co_return Result<void>();
  }
  complain_(fmt::format("file {} has no name, or a wrong count of links", name));
  co_return Result<void>();
}

}  // namespace claudefs::simulator
