#include "simulator/job_files.h"

#include <charconv>

#include <fmt/format.h>

#include "base/probe.h"

namespace claudefs::simulator {

using namespace std::chrono_literals;
using runtime::Task;

namespace {

constexpr u64 kJobFileMost = 16_MiB;

// A number that no line has, if the text begins with none.
u64 serial_of(std::string_view line) {
  u64 serial = ~u64{0};
  std::from_chars(line.data(), line.data() + line.size(), serial);
  return serial;
}

std::string result_of_program(u64 number) { return fmt::format("result{}", number); }

}  // namespace

// Mostly so short that steps still wait, and sometimes longer than a shard keeps a file without a name.
Task<void> JobProgram::think() {
  const runtime::Duration most = one_in(100) ? 80'000ms : one_in(5) ? 3'000ms : 20ms;
  co_await env.executor().sleep(random.between_times(0ms, most));
}

std::string JobProgram::any_line(u64 serial) {
  const u64 length = random.between(1, one_in(8) ? 20'000 : 200);
  return fmt::format("{} {}\n", serial, std::string(length, static_cast<char>('a' + serial % 26)));
}

client::NewNode JobProgram::file(std::string name) const {
  client::NewNode node;
  node.parent = directory;
  node.name = std::move(name);
  node.mode = 0755;
  return node;
}

Task<Result<std::string>> JobProgram::read_all(client::HandleId handle) {
  const client::ReadResult got = co_await files.read(handle, 0, kJobFileMost);
  std::string content;
  for (const Buffer& piece : got.pieces) content += piece.text();
  co_return content;
}

// The log --------------------------------------------------------------------------------------------------

Task<Result<void>> JobLog::turn(JobProgram* program) {
  client::FileSystem& files = program->files;
  const client::Inode log = co_await files.lookup(program->directory, "log");
  const bool writes = !program->one_in(4);
  const client::Opened file = co_await files.open(log.id, {.write = writes});
  Task<Result<void>> work = writes ? append(program, file.handle) : read(program, file.handle);
  (void)co_await std::move(work).result();
  co_return co_await files.release(file.handle).result();
}

Task<Result<void>> JobLog::append(JobProgram* program, client::HandleId handle) {
  std::vector<u64> written;
  for (u64 left = program->random.between(1, 3); left != 0; --left) {
    const u64 serial = lines_.size();
    lines_.push_back({program->number, program->any_line(serial), ++clock_});
    co_await program->files.write(handle, 0, Buffer::copy_of(lines_[serial].text), true);
    lines_[serial].returned = ++clock_;
    written.push_back(serial);
    co_await program->think();
  }
  if (program->one_in(6)) co_await read(program, handle);
  if (!program->one_in(3)) co_return Result<void>();
  co_await program->files.fsync(handle);
  for (const u64 serial : written) note_durable(serial);
  co_return Result<void>();
}

Task<Result<void>> JobLog::read(JobProgram* program, client::HandleId handle) {
  const u64 began = ++clock_;
  const std::string content = co_await program->read_all(handle);
  judge(content, program->number, began);
  co_return Result<void>();
}

void JobLog::judge(std::string_view content, u64 reader, u64 began) {
  std::set<u64> found;
  u64 last_called = 0;
  while (!content.empty()) {
    const u64 serial = serial_of(content);
    if (serial >= lines_.size() || !content.starts_with(lines_[serial].text))
      return complain_(fmt::format("program {} finds a broken line behind {} others", reader, found.size()));
    const Line& line = lines_[serial];
    if (!found.insert(serial).second) return complain_(fmt::format("line {} is in the log twice", serial));
    if (line.returned < last_called)
      return complain_(fmt::format("line {} lies behind one that was written later", serial));
    last_called = std::max(last_called, line.called);
    content.remove_prefix(line.text.size());
    if (line.writer == reader) continue;
    CFS_PROBE(sim_appended_line_read, "a client reads a line that another one has appended");
    note_durable(serial);
  }
  for (u64 serial = 0; serial < lines_.size(); ++serial) {
    Line& line = lines_[serial];
    if (found.contains(serial) || std::min(line.returned, line.durable) > began) continue;
    if (line.durable != kNever) return complain_(fmt::format("program {} misses line {}", reader, serial));
    // A writer that has lost its session does not know yet whether its last commit has come in time.
    line.missed |= line.writer != reader;
  }
}

void JobLog::note_durable(u64 serial) {
  Line& line = lines_[serial];
  if (line.missed) complain_(fmt::format("a read has missed line {}, which was not lost", serial));
  line.durable = std::min(line.durable, ++clock_);
}

// The results ----------------------------------------------------------------------------------------------

Task<Result<void>> JobResults::turn(JobProgram* program) {
  if (program->one_in(4)) co_return co_await read_result(program).result();
  client::FileSystem& files = program->files;
  const u64 serial = contents_.size();
  contents_.push_back(program->any_line(serial));
  const client::NewNode node = program->file(fmt::format("scratch{}", serial));
  const bool unlinks = program->one_in(3);
  Task<Result<client::Opened>> making =
      unlinks ? files.create_file(node, {.write = true}) : files.create_unnamed(node, {.write = true}, true);
  const client::Opened file = co_await std::move(making);
  Result<void> done;
  if (unlinks) done = co_await files.unlink(node.parent, node.name, {}).result();
  if (done) done = co_await fill(program, file.handle, serial).result();
  if (done && !unlinks && !program->one_in(3)) (void)co_await publish(program, file, serial).result();
  co_return co_await files.release(file.handle).result();
}

Task<Result<void>> JobResults::fill(JobProgram* program, client::HandleId handle, u64 serial) {
  const std::string content = contents_[serial];
  const u64 half = content.size() / 2;
  co_await program->files.write(handle, 0, Buffer::copy_of(content.substr(0, half)));
  co_await program->think();
  co_await program->files.write(handle, half, Buffer::copy_of(content.substr(half)));
  co_await program->think();
  const std::string found = co_await program->read_all(handle);
  if (found == content) co_return Result<void>();
  co_await program->files.fsync(handle);  // fails if bytes were lost with a session
  complain_(fmt::format("file {} without a name has other bytes than were written", serial));
  co_return Result<void>();
}

Task<Result<void>> JobResults::publish(JobProgram* program, client::Opened file, u64 serial) {
  client::FileSystem& files = program->files;
  const std::string name = fmt::format("new{}", serial);
  co_await files.link(file.inode.id, program->directory, name, {});
  co_await files.flush(file.handle);
  last_writer_ = program->number;
  const client::RenameRequest rename{.old_parent = program->directory,
                                     .old_name = name,
                                     .new_parent = program->directory,
                                     .new_name = result_of_program(program->number)};
  if (!co_await files.rename(rename).result()) in_doubt_.insert(program->number);
  if (!program->one_in(3)) co_return Result<void>();
  co_await files.fsync(file.handle);
  if (!in_doubt_.contains(program->number)) synced_[program->number] = serial;
  co_return Result<void>();
}

Task<Result<void>> JobResults::read_result(JobProgram* program) {
  client::FileSystem& files = program->files;
  const std::string name = result_of_program(last_writer_);
  const bool is_synced = synced_.contains(last_writer_);
  const u64 oldest = is_synced ? synced_.at(last_writer_) : 0;
  const u64 sessions_lost = files.lease_stats().sessions_lost;
  const Result<client::Inode> found = co_await files.lookup(program->directory, name).result();
  if (!found && found.error().code == Errc::not_found && is_synced)
    complain_(fmt::format("{} was synced, and is gone", name));
  if (!found) co_return fail(found.error());
  const client::Opened file = co_await files.open(found->id, {});
  const Result<std::string> content = co_await program->read_all(file.handle).result();
  // Else the program may have opened a result of its own that is lost now.
  if (content && files.lease_stats().sessions_lost == sessions_lost) {
    CFS_PROBE(sim_linked_file_read, "a client reads a file that was written before it had a name");
    const u64 serial = serial_of(*content);
    if (serial >= contents_.size() || *content != contents_[serial])
      complain_(fmt::format("{} is not whole: it has {} bytes", name, content->size()));
    else if (serial < oldest)
      complain_(fmt::format("{} is file {}, though file {} was synced", name, serial, oldest));
  }
  co_return co_await files.release(file.handle).result();
}

}  // namespace claudefs::simulator
