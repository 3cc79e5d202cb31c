#include "libclaudefs/detail/file_table.h"

namespace claudefs::libclaudefs {
namespace {

bool meets(const OpenFile& open, Needs needs) {
  if (needs == Needs::directory) return open.directory.has_value();
  if (!open.file) return false;
  return needs == Needs::file ||
         (needs == Needs::reading ? open.file->is_readable() : open.file->is_writable());
}

}  // namespace

claudefs_fd FileTable::add(access::path::File file) {
  auto opened = std::make_shared<OpenFile>(main_);
  opened->file = std::move(file);
  return insert(std::move(opened));
}

claudefs_fd FileTable::add(access::path::Directory directory) {
  auto opened = std::make_shared<OpenFile>(main_);
  opened->directory = std::move(directory);
  return insert(std::move(opened));
}

claudefs_fd FileTable::insert(std::shared_ptr<OpenFile> opened) {
  const std::lock_guard lock(lock_);
  opened->closing = is_stopping_;
  open_.emplace(next_number_, std::move(opened));
  return next_number_++;
}

FileTable::Use FileTable::use(claudefs_fd number, Needs needs) {
  const std::lock_guard lock(lock_);
  const auto found = open_.find(number);
  if (found == open_.end() || !meets(*found->second, needs)) return nullptr;
  ++found->second->running;
  return {found->second.get(), [this, open = found->second](OpenFile*) { end_use(open); }};
}

void FileTable::end_use(const std::shared_ptr<OpenFile>& open) {
  const std::lock_guard lock(lock_);
  if (--open->running == 0 && open->closing) main_.post_remote([open] { open->idle.notify_all(); });
}

std::shared_ptr<OpenFile> FileTable::extract(claudefs_fd number) {
  const std::lock_guard lock(lock_);
  const auto found = open_.extract(number);
  if (found.empty()) return nullptr;
  found.mapped()->closing = true;
  return found.mapped();
}

runtime::Task<std::shared_ptr<OpenFile>> FileTable::take(claudefs_fd number) {
  std::shared_ptr<OpenFile> open = extract(number);
  while (open != nullptr && open->running != 0) co_await open->idle.wait();
  co_return open;
}

std::shared_ptr<OpenFile> FileTable::take_idle_reader(claudefs_fd number) {
  const std::lock_guard lock(lock_);
  const auto found = open_.find(number);
  if (found == open_.end()) return nullptr;
  const OpenFile& open = *found->second;
  if (!open.file || open.file->is_writable() || open.running != 0) return nullptr;
  return open_.extract(found).mapped();
}

void FileTable::cancel_waits() {
  const std::lock_guard lock(lock_);
  is_stopping_ = true;
  for (const auto& [number, open] : open_) open->closing = true;
}

std::vector<claudefs_fd> FileTable::numbers() {
  const std::lock_guard lock(lock_);
  std::vector<claudefs_fd> out;
  for (const auto& [number, open] : open_) out.push_back(number);
  return out;
}

}  // namespace claudefs::libclaudefs
