#include "simulator/recovery_program.h"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

namespace claudefs::simulator {

using namespace std::chrono_literals;
using runtime::Task;

namespace {

constexpr u64 kProgramNames = 3;  // in each directory; few, so that changes depend on each other
constexpr std::size_t kProgramHandles = 3;

void overwrite(std::string& content, u64 offset, const std::string& bytes) {
  content.resize(std::max(content.size(), offset + bytes.size()));
  content.replace(offset, bytes.size(), bytes);
}

}  // namespace

Task<Result<CallReply>> MountUser::call(SystemCall request) const {
  request.uid = uid;
  Result<CallReply> reply = co_await mount.call(request).result();
  if (!reply) reply.error().text = fmt::format("{}: {}", request.to_string(), reply.error().text);
  co_return reply;
}

Task<Result<void>> MountUser::close(InodeId inode, client::HandleId handle) const {
  SystemCall request{.verb = CallVerb::flush, .inode = inode, .handle = handle};
  co_await call(request);
  request.verb = CallVerb::release;
  co_await call(request);
  co_return Result<void>();
}

Task<Result<std::string>> MountUser::read_file(InodeId inode) const {
  SystemCall request{.verb = CallVerb::open, .inode = inode};
  request.handle = (co_await call(request)).handle;
  request.verb = CallVerb::read;
  std::string content = (co_await call(request)).bytes;
  co_await close(inode, request.handle);
  co_return content;
}

Task<Result<std::set<std::string>>> MountUser::list(InodeId directory) const {
  SystemCall request{.verb = CallVerb::open_directory, .inode = directory};
  request.handle = (co_await call(request)).handle;
  request.verb = CallVerb::list;
  std::set<std::string> names = (co_await call(request)).names;
  request.verb = CallVerb::release_directory;
  co_await call(request);
  co_return names;
}

RecoveryProgram::RecoveryProgram(MountUser own, MountUser other, std::vector<InodeId> directories,
                                 std::string prefix, sim::RandomStream random)
    : own_(own),
      other_(other),
      directories_(std::move(directories)),
      prefix_(std::move(prefix)),
      random_(random) {}

RecoveryProgram::Name RecoveryProgram::any_name() {
  const InodeId directory = directories_[one_in(2) ? 0 : random_.between(0, directories_.size() - 1)];
  return {directory, fmt::format("{}{}", prefix_, random_.between(1, kProgramNames))};
}

std::string RecoveryProgram::new_bytes() {
  const u64 length = random_.between(8, one_in(6) ? 30'000 : 600);
  const std::string word = fmt::format("{}{} ", prefix_, ++serial_);
  std::string out;
  while (out.size() < length) out += word;
  return out;
}

void RecoveryProgram::remove_name(const Name& name) {
  if (const auto removed = names_.extract(name)) --removed.mapped()->links;
}

Task<Result<void>> RecoveryProgram::turn() {
  const u64 choice = random_.between(0, 19);
  if (choice < 3) return change_name();
  if (choice < 4) return change_directory();
  if (choice < 5 && one_in(2)) return change_many_names();
  if (choice < 5) return look_from_other_mount();
  if (choice < 6) return compare_name(&own_, any_name());
  if (open_.empty() || (choice < 10 && open_.size() < kProgramHandles)) return open_file();
  if (choice < 11) return close_file();
  const Open open = open_[random_.between(0, open_.size() - 1)];
  if (choice < 12) return change_attributes(open.file);
  if (!open.may_write) return compare_content(&own_, open);
  if (choice < 13 && open.file->links != 0) return change_on_other_mount(open);
  return choice < 16 ? use_handle(open) : write(open);
}

Task<Result<void>> RecoveryProgram::open_file() {
  const Name name = any_name();
  SystemCall request{.verb = one_in(8) ? CallVerb::create_unnamed : CallVerb::create,
                     .inode = name.first,
                     .name = name.second};
  const bool is_named = request.verb == CallVerb::create;
  if (is_named && names_.contains(name)) {
    if (one_in(8)) co_await must_fail(&own_, request, Errc::exists);
    const FilePtr file = names_.at(name);
    request = {
        .verb = CallVerb::open, .inode = file->id, .number = random_.between(kOpenToRead, kOpenTruncated)};
    const CallReply opened = co_await own_.call(request);
    if (request.number == kOpenTruncated) file->content.clear();
    open_.push_back({file, opened.handle, request.number != kOpenToRead});
    co_return Result<void>();
  }
  const CallReply made = co_await own_.call(request);
  const auto file =
      std::make_shared<File>(File{.id = made.inode.id, .links = is_named, .is_linkable = !is_named});
  if (is_named) names_[name] = file;
  open_.push_back({file, made.handle});
  if (!one_in(4)) co_await write(open_.back());
  co_return Result<void>();
}

Task<Result<void>> RecoveryProgram::close_file() {
  std::swap(open_[random_.between(0, open_.size() - 1)], open_.back());
  const Open open = std::move(open_.back());
  open_.pop_back();
  if (open.file->locked_through == open.handle) open.file->locked_through = {};
  return own_.close(open.file->id, open.handle);
}

// Several writes with short pauses, so that some meet the write-back of the others.
Task<Result<void>> RecoveryProgram::write(Open open) {
  std::string& content = open.file->content;
  const bool appends = one_in(3);
  for (u64 left = random_.between(1, 5); left != 0; --left) {
    const u64 offset = appends ? content.size() : one_in(3) ? 0 : random_.between(0, content.size() + 50);
    const SystemCall request{.verb = appends ? CallVerb::append : CallVerb::write,
                             .inode = open.file->id,
                             .handle = open.handle,
                             .number = offset,
                             .bytes = new_bytes()};
    co_await own_.call(request);
    overwrite(content, offset, request.bytes);
    if (one_in(2)) co_await own_.mount.pause(random_.between_times(0ms, 6ms));
  }
  co_return Result<void>();
}

Task<Result<void>> RecoveryProgram::use_handle(Open open) {
  File& file = *open.file;
  SystemCall request{.inode = file.id, .handle = open.handle};
  const u64 choice = random_.between(0, 7);
  if (choice < 2) co_return co_await compare_content(&own_, open).result();
  if (choice < 4) {
    request.verb = CallVerb::truncate;
    request.number = one_in(3) ? 0 : random_.between(0, file.content.size() + 100);
    file.content.resize(request.number);
  } else if (choice < 5 && !file.content.empty()) {
    request.verb = CallVerb::punch;
    request.number = random_.between(0, file.content.size() - 1);
    request.bytes.resize(random_.between(1, file.content.size() - request.number));
    overwrite(file.content, request.number, request.bytes);
  } else if (choice < 6) {
    request.verb = CallVerb::fsync;
  } else if (file.locked_through == open.handle) {
    request.verb = CallVerb::unlock;
    file.locked_through = {};
  } else {
    request.verb = CallVerb::lock;
    if (file.locked_through != client::HandleId{})
      co_return co_await must_fail(&own_, request, Errc::busy).result();
    file.locked_through = open.handle;
  }
  co_await own_.call(request);
  co_return Result<void>();
}

Task<Result<void>> RecoveryProgram::change_attributes(FilePtr file) {
  SystemCall request{.inode = file->id};
  if (one_in(2)) {
    request.verb = CallVerb::chmod;
    request.number = file->mode = static_cast<u16>(0600 | random_.between(0, 077));
  } else if (file->xattr) {
    request.verb = CallVerb::remove_xattr;
    file->xattr.reset();
  } else {
    request.verb = CallVerb::add_xattr;
    file->xattr = request.bytes = fmt::format("note {}", ++serial_);
  }
  co_await own_.call(request);
  co_return Result<void>();
}

Task<Result<void>> RecoveryProgram::change_name() {
  const Name name = any_name(), to = any_name();
  SystemCall request{CallVerb::unlink, name.first, name.second};
  request.new_parent = to.first;
  request.new_name = to.second;
  FilePtr file = names_.contains(name) ? names_.at(name) : nullptr;
  const FilePtr target = names_.contains(to) ? names_.at(to) : nullptr;
  const auto unnamed = std::ranges::find_if(open_, [](const Open& open) { return open.file->is_linkable; });
  if (file == nullptr && unnamed != open_.end() && target == nullptr) file = unnamed->file;
  if (file == nullptr) co_return co_await must_fail(&own_, request, Errc::not_found).result();
  if (target == nullptr && (file->is_linkable || one_in(3))) {
    request.verb = CallVerb::link;
    request.inode = file->id;
    file->is_linkable = false;
    ++file->links;
    names_[to] = file;
  } else if (file == target || one_in(3)) {
    remove_name(name);
  } else if (target != nullptr && one_in(2)) {
    request.verb = CallVerb::rename;
    request.number = static_cast<u64>(meta::RenameMode::exchange);
    std::swap(names_.at(name), names_.at(to));
  } else {
    request.verb = CallVerb::rename;
    request.number = static_cast<u64>(meta::RenameMode::replace);
    remove_name(to);
    names_.erase(name);
    names_[to] = file;
  }
  co_await own_.call(request);
  co_return Result<void>();
}

// If the other mount does the same, they share the directory.
Task<Result<void>> RecoveryProgram::change_many_names() {
  for (u64 left = random_.between(4, 12); left != 0; --left) {
    SystemCall request{CallVerb::create, directories_.front(), fmt::format("{}t{}", prefix_, ++serial_)};
    const CallReply made = co_await own_.call(request);
    co_await own_.close(made.inode.id, made.handle);
    co_await own_.mount.pause(random_.between_times(0ms, 10ms));
    request.verb = CallVerb::unlink;
    co_await own_.call(request);
  }
  co_return Result<void>();
}

Task<Result<void>> RecoveryProgram::change_directory() {
  if (one_in(3)) {
    SystemCall request{.verb = CallVerb::open_directory, .inode = directories_.front()};
    if (listing_ == client::HandleId{}) listing_ = (co_await own_.call(request)).handle;
    request.verb = CallVerb::list;
    request.handle = listing_;
    const CallReply listed = co_await own_.call(request);
    co_return co_await compare_listing(directories_.front(), listed.names).result();
  }
  const Name to{directories_[random_.between(0, 1)], fmt::format("{}d{}", prefix_, ++serial_)};
  const Name name = subdirectory_.value_or(to);
  SystemCall request{CallVerb::make_directory, name.first, name.second};
  if (!subdirectory_) {
    directories_.push_back((co_await own_.call(request)).inode.id);
    subdirectory_ = to;
    co_return Result<void>();
  }
  if (std::ranges::any_of(names_,
                          [&](const auto& each) { return each.first.first == directories_.back(); })) {
    request.verb = CallVerb::rename;
    request.number = static_cast<u64>(meta::RenameMode::replace);
    request.new_parent = to.first;
    request.new_name = to.second;
    subdirectory_ = to;
  } else {
    request.verb = CallVerb::remove_directory;
    directories_.pop_back();
    subdirectory_.reset();
  }
  co_await own_.call(request);
  co_return Result<void>();
}

// The other mount may miss changes only if the session has expired since they were made.
Task<Result<void>> RecoveryProgram::look_from_other_mount() {
  Name name = any_name();
  if (const auto used = names_.lower_bound(name); used != names_.end() && !one_in(4)) name = used->first;
  if (one_in(2)) own_.mount.kill_after(0ns);
  const Result<void> same = co_await compare_name(&other_, name).result();
  if (same) co_return same;
  const u64 before = std::exchange(sessions_lost_, own_.mount.sessions_lost());
  const SystemCall sync{CallVerb::sync};
  co_await own_.call(sync);
  if (own_.mount.sessions_lost() == before) co_return same;
  co_return co_await compare_name(&other_, name).result();
}

// After an fsync, so that it is no conflict even if the session has expired.
Task<Result<void>> RecoveryProgram::change_on_other_mount(Open open) {
  File& file = *open.file;
  SystemCall request{.verb = CallVerb::fsync, .inode = file.id, .handle = open.handle};
  co_await own_.call(request);
  co_await compare_attributes(&own_, open.file);
  if (one_in(2)) own_.mount.kill_after(0ns);
  const u64 lost_before = other_.mount.sessions_lost();
  request = {.verb = CallVerb::open, .inode = file.id, .number = kOpenToWrite};
  request.handle = (co_await other_.call(request)).handle;
  request.verb = CallVerb::lock;
  if (file.locked_through == client::HandleId{} && one_in(2)) co_await other_.call(request);
  request.verb = CallVerb::write;
  request.number = random_.between(0, file.content.size());
  request.bytes = new_bytes();
  co_await other_.call(request);
  overwrite(file.content, request.number, request.bytes);
  co_await other_.close(file.id, request.handle);
  const Result<void> same = co_await compare_attributes(&own_, open.file).result();
  if (same) co_return same;
  // A close need not commit, and a mount that is cut off shows its changes only when it returns.
  const SystemCall sync{CallVerb::sync};
  co_await other_.call(sync);
  if (other_.mount.sessions_lost() == lost_before) co_return same;
  co_return co_await compare_attributes(&own_, open.file).result();
}

Task<Result<void>> RecoveryProgram::must_fail(const MountUser* user, SystemCall request, Errc code) {
  const Result<CallReply> reply = co_await user->call(request).result();
  if (reply)
    co_return fail(Errc::corrupt, fmt::format("{} must fail: {}", request.to_string(), name_of(code)));
  co_return reply.error().code == code ? Result<void>() : fail(reply.error());
}

Task<Result<void>> RecoveryProgram::compare_name(const MountUser* user, Name name) {
  SystemCall request{CallVerb::lookup, name.first, name.second};
  if (!names_.contains(name)) co_return co_await must_fail(user, request, Errc::not_found).result();
  const FilePtr file = names_.at(name);
  if ((co_await user->call(request)).inode.id != file->id)
    co_return fail(Errc::corrupt, request.to_string() + " finds another file");
  co_await compare_attributes(user, file);
  request = {.verb = CallVerb::get_xattr, .inode = file->id};
  if (!file->xattr)
    co_await must_fail(user, request, Errc::no_data);
  else if ((co_await user->call(request)).bytes != *file->xattr)
    co_return fail(Errc::corrupt, request.to_string() + " finds another value");
  request.verb = CallVerb::open;
  request.handle = (co_await user->call(request)).handle;
  const Open open{file, request.handle};
  const Result<void> same = co_await compare_content(user, open).result();
  co_await user->close(file->id, request.handle);
  co_return same;
}

Task<Result<void>> RecoveryProgram::compare_attributes(const MountUser* user, FilePtr file) {
  const SystemCall stat{CallVerb::stat, file->id};
  const client::Inode found = (co_await user->call(stat)).inode;
  if (found.size == file->content.size() && found.mode == file->mode && found.nlink == file->links)
    co_return Result<void>();
  co_return fail(Errc::corrupt,
                 fmt::format("{:#x} has size {}, mode {:o} and {} links on {}; expected {}, {:o} and {}",
                             file->id, found.size, found.mode, found.nlink, user->mount.machine().name(),
                             file->content.size(), file->mode, file->links));
}

// And its lock.
Task<Result<void>> RecoveryProgram::compare_content(const MountUser* user, Open open) {
  const File& file = *open.file;
  const std::string& where = user->mount.machine().name();
  SystemCall request{.verb = CallVerb::read, .inode = file.id, .handle = open.handle};
  const std::string found = (co_await user->call(request)).bytes;
  if (found != file.content)
    co_return fail(Errc::corrupt,
                   fmt::format("{:#x} has {} bytes on {}; expected {}, and they differ at {}", file.id,
                               found.size(), where, file.content.size(),
                               std::ranges::mismatch(found, file.content).in1 - found.begin()));
  request.verb = CallVerb::test_lock;
  const bool is_locked =
      file.locked_through != client::HandleId{} && (user != &own_ || file.locked_through != open.handle);
  if (((co_await user->call(request)).number != 0) == is_locked) co_return Result<void>();
  co_return fail(Errc::corrupt,
                 fmt::format("{:#x} is {} on {}", file.id, is_locked ? "not locked" : "still locked", where));
}

Task<Result<void>> RecoveryProgram::compare_listing(InodeId directory, std::set<std::string> listed) {
  std::erase_if(listed, [this](const std::string& name) { return !name.starts_with(prefix_); });
  std::set<std::string> expected;
  for (const auto& [name, file] : names_)
    if (name.first == directory) expected.insert(name.second);
  if (subdirectory_ && subdirectory_->first == directory) expected.insert(subdirectory_->second);
  if (listed == expected) co_return Result<void>();
  co_return fail(Errc::corrupt, fmt::format("{:#x} lists {}; expected {}", directory, listed, expected));
}

Task<Result<void>> RecoveryProgram::compare_all() {
  for (const Open& open : open_) co_await compare_content(&own_, open);
  for (const InodeId directory : directories_)
    co_await compare_listing(directory, co_await other_.list(directory));
  for (const auto& [name, file] : names_) co_await compare_name(&other_, name);
  co_return Result<void>();
}

}  // namespace claudefs::simulator
