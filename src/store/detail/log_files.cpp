#include "store/detail/log_files.h"

#include "base/mutant.h"

#include <charconv>
#include <optional>

#include <fmt/format.h>

namespace claudefs::store::detail {
namespace {
constexpr std::size_t kSparesMost = 2;
constexpr std::size_t kHandlesMost = 64;
}  // namespace

std::optional<u32> LogFiles::number_of(std::string_view name) {
  if (name.size() != 12 || !name.ends_with(".log")) return std::nullopt;
  u32 number = 0;
  const auto [end, error] = std::from_chars(name.data(), name.data() + 8, number, 16);
  if (error != std::errc() || end != name.data() + 8) return std::nullopt;
  return number;
}

std::string LogFiles::name_of(u32 number) { return fmt::format("{:08x}.log", number); }
std::string LogFiles::path(u32 number) const { return directory_ + "/" + name_of(number); }

runtime::Task<Result<std::vector<u32>>> LogFiles::list() {
  runtime::Disk& disk = env_.disk();
  co_await disk.make_directory(directory_);
  const std::vector<std::string> names = co_await disk.list(directory_);
  // The last process may have died after a rename. A spare must not get its old name back once it is reused.
  if (!names.empty() && !CFS_MUTANT(store_replay_trusts_names)) co_await disk.sync_directory(directory_);
  std::vector<u32> numbers;
  for (const std::string& name : names) {
    const std::string whole = directory_ + "/" + name;
    if (const auto number = number_of(name)) {
      numbers.push_back(*number);
    } else if (name.starts_with("spare.")) {
      const std::unique_ptr<runtime::File> file = co_await disk.open(whole, runtime::OpenMode::read_only);
      const u64 size = co_await file->size();
      if (size == file_bytes_ && spares_.size() < kSparesMost)
        spares_.push_back({whole});
      else
        co_await disk.remove(whole);
    } else if (name == "next.tmp") {
      co_await disk.remove(whole);
    }
  }
  co_return numbers;
}

runtime::Task<Result<LogFile>> LogFiles::create(LogFileHeader header) {
  runtime::Disk& disk = env_.disk();
  std::string working = directory_ + "/next.tmp";
  std::unique_ptr<runtime::File> file;
  u64 filled = 0;
  if (reuses_ && !spares_.empty()) {
    working = spares_.back().path;
    filled = spares_.back().filled;
    spares_.pop_back();
    file = co_await disk.open(working, runtime::OpenMode::read_write);
  } else {
    file = co_await disk.open(working, runtime::OpenMode::create);
    co_await file->allocate(file_bytes_);
  }
  std::vector<Buffer> area;
  area.push_back(encode_log_file_header(header));
  co_await file->write_at(0, std::move(area));
  co_await file->flush();
  co_await disk.rename(working, path(header.number));
  if (!CFS_MUTANT(store_log_file_not_synced)) co_await disk.sync_directory(directory_);
  // Open it again, so that errors name the final path.
  file = co_await disk.open(path(header.number), runtime::OpenMode::read_write);
  Known& known = known_[header.number];
  known = {file_bytes_, {std::move(file), header, kLogHeaderArea, header.first_sequence, filled}};
  const LogFile out = known.what;
  close_some();
  co_return out;
}

runtime::Task<Result<LogFile>> LogFiles::open(u32 number) {
  auto at = known_.find(number);
  if (at == known_.end()) co_return fail(Errc::not_found, path(number) + " is gone");
  if (at->second.what.file == nullptr) {
    std::unique_ptr<runtime::File> file =
        co_await env_.disk().open(path(number), runtime::OpenMode::read_only);
    at = known_.find(number);  // other tasks ran meanwhile
    if (at == known_.end()) co_return fail(Errc::not_found, path(number) + " is gone");
    if (at->second.what.file == nullptr) at->second.what.file = std::move(file);
  }
  const LogFile out = at->second.what;
  close_some();
  co_return out;
}

// Old files are read least, so closes their handles first. The log itself also holds the handle of the
// current file.
void LogFiles::close_some() {
  std::size_t open = 0;
  for (const auto& [number, known] : known_) open += known.what.file != nullptr;
  for (auto& [number, known] : known_) {
    if (open <= kHandlesMost) return;
    if (known.what.file == nullptr) continue;
    known.what.file.reset();
    --open;
  }
}

runtime::Task<Result<void>> LogFiles::remove(u32 number) {
  const auto at = known_.find(number);
  if (at == known_.end()) co_return Result<void>();
  const bool keep =
      reuses_ && at->second.reusable && at->second.size == file_bytes_ && spares_.size() < kSparesMost;
  const u64 filled = std::max(at->second.what.filled, at->second.what.end);
  known_.erase(at);
  const std::string from = path(number);
  if (keep) {
    const std::string to = fmt::format("{}/spare.{:08x}", directory_, number);
    co_await env_.disk().rename(from, to);
    co_await env_.disk().sync_directory(directory_);
    spares_.push_back({to, filled});
  } else {
    co_await env_.disk().remove(from);
    co_await env_.disk().sync_directory(directory_);
  }
  co_return Result<void>();
}

runtime::Task<Result<void>> LogFiles::resume_reuse() {
  spares_.clear();
  const std::vector<std::string> names = co_await env_.disk().list(directory_);
  for (const std::string& name : names)
    if (name.starts_with("spare.")) co_await env_.disk().remove(directory_ + "/" + name);
  co_await env_.disk().sync_directory(directory_);
  reuses_ = true;
  co_return Result<void>();
}

void LogFiles::extend(u32 number, u64 end, u64 end_sequence) {
  const auto at = known_.find(number);
  if (at == known_.end()) return;
  at->second.what.end = end;
  at->second.what.end_sequence = end_sequence;
}

std::vector<LogFileInfo> LogFiles::infos() const {
  std::vector<LogFileInfo> out;
  for (const auto& [number, known] : known_) out.push_back({number, known.what.end});
  return out;
}

u64 LogFiles::disk_bytes() const {
  u64 total = spares_.size() * file_bytes_;
  for (const auto& [number, known] : known_) total += known.size;
  return total;
}

}  // namespace claudefs::store::detail
