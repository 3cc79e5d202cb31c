#include "simulator/job_series.h"

#include <fmt/format.h>

namespace claudefs::simulator {

using runtime::Task;

constexpr u64 kFilesInSeries = 8;

client::NewNode JobSeries::file_of(const JobProgram& program, u64 serial) const {
  client::NewNode node = program.file(fmt::format("series{}", serial));
  node.parent = moves_.directory(serial % JobMoves::kDirectories);
  return node;
}

Task<Result<void>> JobSeries::turn(JobProgram* program) {
  if (written_.empty() || program->one_in(2)) return write(program);
  const u64 last = written_.size() - 1;
  return read(program, written_[program->one_in(2) ? last : program->random.between(0, last)]);
}

Task<Result<void>> JobSeries::write(JobProgram* program) {
  client::FileSystem& files = program->files;
  const u64 sessions_lost = files.lease_stats().sessions_lost;
  Series series{std::exchange(next_, next_ + kFilesInSeries),
                {},
                files.options().overtaken_after >= std::chrono::hours(1)};
  for (u64 serial = series.first; serial < series.first + kFilesInSeries; ++serial) {
    series.contents.push_back(program->any_line(serial));
    const client::Opened file = co_await files.create_file(file_of(*program, serial), {.write = true});
    const Result<void> done =
        co_await files.write(file.handle, 0, Buffer::copy_of(series.contents.back())).result();
    co_await files.release(file.handle);
    if (!done) co_return done;
  }
  if (program->one_in(4)) series.synced = (co_await files.sync_all().result()).has_value();
  if (files.lease_stats().sessions_lost == sessions_lost) written_.push_back(std::move(series));
  co_return Result<void>();
}

// From its end, because a file that is there proves those before it.
Task<Result<void>> JobSeries::read(JobProgram* program, Series series) {
  client::FileSystem& files = program->files;
  const u64 sessions_lost = files.lease_stats().sessions_lost;
  bool must_be_there = series.synced;
  for (u64 i = kFilesInSeries; i-- != 0;) {
    const client::NewNode node = file_of(*program, series.first + i);
    const Result<client::Inode> found = co_await files.lookup(node.parent, node.name).result();
    if (!found && found.error().code != Errc::not_found) co_return fail(found.error());
    if (files.lease_stats().sessions_lost != sessions_lost) break;  // it may have seen files of its own
    if (!found && must_be_there)
      complain_(fmt::format("{} is missing, though it or a later file is durable", node.name));
    if (!found) continue;
    // Only content on the data path may be overtaken.
    const bool must_be_whole =
        series.synced || (must_be_there && series.contents[i].size() <= meta::kInlineMax);
    must_be_there |= series.in_order;
    const client::Opened file = co_await files.open(found->id, {});
    const Result<std::string> content = co_await program->read_all(file.handle).result();
    co_await files.release(file.handle);
    if (!series.synced && content && content->empty() && files.lease_stats().sessions_lost != sessions_lost)
      break;
    if (content && *content != series.contents[i] && (must_be_whole || !content->empty()))
      complain_(fmt::format("{} has other bytes than were written", node.name));
  }
  co_return Result<void>();
}

}  // namespace claudefs::simulator
