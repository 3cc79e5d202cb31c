#include "web/detail/audit_log.h"

#include <algorithm>
#include <map>
#include <set>

namespace claudefs::web {
using runtime::Task;
namespace {

constexpr u64 kRecentBytes = 1u << 20;
constexpr u64 kStreamPieceBytes = 64u << 10;

Task<Result<Buffer>> read_range(std::shared_ptr<runtime::File> file, u64 from, u64 to) {
  if (from == to) co_return Buffer();
  Buffer block = Buffer::allocate(to - from);
  const std::size_t count = co_await file->read_at(from, block.mutable_span());
  co_return block.slice(0, count);
}

}  // namespace

// The file is opened each time, so that it can be rotated by renaming it.
Task<Result<void>> AuditLog::append(Json record) {
  const auto lock = co_await appending_.lock();
  const std::shared_ptr<runtime::File> file = co_await env_.disk().open(path_, runtime::OpenMode::create);
  const u64 size = co_await file->size();
  const Buffer last = co_await read_range(file, size - std::min<u64>(size, 1), size);
  const bool is_torn = size != 0 && last.text() != "\n";
  const Buffer line = Buffer::adopt((is_torn ? "\n" : "") + to_text(record) + "\n");
  co_await file->write_durably_at(size, std::vector<Buffer>(1, line));
  co_await env_.disk().sync_directory(directory_);
  if (shared_ != nullptr) shared_->send(std::move(record));
  co_return Result<void>();
}

Reply AuditLog::recent(http::Fields query) {
  const std::shared_ptr<runtime::File> file = co_await env_.disk().open(path_, runtime::OpenMode::create);
  const u64 size = co_await file->size();
  const Buffer tail = co_await read_range(file, size - std::min(size, kRecentBytes), size);
  Json records = Json::array();
  std::set<std::string> seen;
  for (std::string_view rest = tail.text(); !rest.empty();) {
    const std::string_view line = rest.substr(rest.rfind('\n') + 1);
    rest.remove_suffix(std::min(rest.size(), line.size() + 1));
    Json record = Json::parse(line, nullptr, false);
    if (record.is_object() && seen.insert(to_text(record["id"])).second) records.push_back(std::move(record));
  }
  if (shared_ == nullptr) co_return records;
  // During an outage the gateway's own records are still worth showing.
  Result<Json> found = co_await shared_->recent(query).result();
  if (!found && found.error().code == Errc::invalid_argument) co_return found;
  Json others = std::move(found).value_or(Json::array());
  std::multimap<Json, Json, std::greater<>> by_time;
  for (const Json& record : records) by_time.emplace(record.value("time", Json()), record);
  for (auto record = others.rbegin(); record != others.rend(); ++record)
    if (seen.insert(to_text((*record)["id"])).second) by_time.emplace(record->value("time", Json()), *record);
  records.clear();
  for (auto& [time, record] : by_time)
    if (shared_->selects(query, record)) records.push_back(std::move(record));
  co_return records;
}

Task<Result<http::BodyStream>> AuditLog::stream() {
  const auto lock = co_await appending_.lock();
  const std::shared_ptr<runtime::File> file = co_await env_.disk().open(path_, runtime::OpenMode::create);
  const u64 size = co_await file->size();
  co_return http::BodyStream([file, size, offset = u64{0}]() mutable {
    const u64 from = offset;
    offset = std::min(size, from + kStreamPieceBytes);
    return read_range(file, from, offset);
  });
}

}  // namespace claudefs::web
