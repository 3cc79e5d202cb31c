#include "access/fuse/tests/linux_model.h"

#include <fcntl.h>
#include <fmt/format.h>

#include "access/fuse/detail/newer.h"
#include "access/fuse/detail/request.h"

namespace claudefs::access::fuse::testing {

using runtime::Task;

class LinuxModel::Device final : public FakeDevice {
 public:
  explicit Device(LinuxModel& model) : FakeDevice(model.wire_), model_(model) {}
  Task<Result<void>> write(std::vector<Buffer> pieces) override {
    const auto header = Answer{0, std::string(pieces[0].text())}.as<fuse_out_header>();
    if (header.unique == 0) return model_.notify(header.error, std::string(pieces[1].text()));
    return FakeDevice::write(std::move(pieces));
  }

 private:
  LinuxModel& model_;
};

LinuxModel::LinuxModel(runtime::Executor& executor, Schedule& schedule, std::string name, Linux version)
    : executor_(executor), schedule_(schedule), name_(std::move(name)), version_(version) {
  wire_.before_answer = [this](u64) { changed_.notify_all(); };
}

std::unique_ptr<runtime::PacketDevice> LinuxModel::open_device() { return std::make_unique<Device>(*this); }

Task<Result<void>> LinuxModel::initialise() {
  const u32 flags2 = version_ == Linux::v5_14 ? 0 : detail::kDirectIoAllowMmap | detail::kHasResend;
  const fuse_init_in in{.major = 7, .minor = 40, .flags = ~u32{0}, .flags2 = flags2};
  (void)co_await request(FUSE_INIT, 0, bytes_of(in));
  co_return Result<void>();
}

// The body is copied when the session reads the request.
Task<Result<Answer>> LinuxModel::exchange(u32 opcode, u32 thread, std::function<std::string()> body) {
  const u64 unique = last_unique_ += 2, resent = unique | detail::kResent;
  co_await schedule_.turn(
      fmt::format("{}: {} {} of thread {} arrives", name_, detail::find_shape(opcode)->name, unique, thread));
  const std::string rest = body();
  const fuse_in_header header{.len = static_cast<u32>(sizeof header + rest.size()),
                              .opcode = opcode,
                              .unique = unique,
                              .nodeid = opcode == FUSE_LOOKUP ? FUSE_ROOT_ID : node_,
                              .pid = thread};
  wire_.post(unanswered_[unique] = bytes_of(header) + rest);
  while (!wire_.answers.contains(unique) && !wire_.answers.contains(resent)) co_await changed_.wait();
  unanswered_.erase(unique);
  const Answer answer = wire_.answers[wire_.answers.contains(unique) ? unique : resent];
  schedule_.note(fmt::format("{}: reply to {}, error {}", name_, unique, -answer.error));
  if (answer.error != 0) co_return fail(Errc::io_error, fmt::format("errno {}", -answer.error));
  co_return answer;
}

Task<Result<Answer>> LinuxModel::request(u32 opcode, u32 thread, std::string body) {
  Result<Answer> answer = co_await exchange(opcode, thread, [&body] { return body; }).result();
  co_await schedule_.turn(fmt::format("{}: thread {} runs again", name_, thread));
  co_return answer;
}

void LinuxModel::resend() {
  wire_.requests.clear();
  for (const auto& [unique, packet] : unanswered_) {
    auto header = Answer{0, packet}.as<fuse_in_header>();
    header.unique |= detail::kResent;
    wire_.post(bytes_of(header) + packet.substr(sizeof header));
  }
}

Task<Result<void>> LinuxModel::notify(int code, std::string body) {
  const auto inode = Answer{0, body}.as<fuse_notify_inval_inode_out>();
  if (code == FUSE_NOTIFY_INVAL_ENTRY || inode.ino == FUSE_ROOT_ID) co_return Result<void>();
  if (inode.ino != node_) co_return fail(Errc::not_found);
  if (code == FUSE_NOTIFY_INVAL_INODE && inode.off < 0) {
    schedule_.note(name_ + ": attributes are invalidated");
    ++attribute_version_;
    invalid_ = kAllAttributes;
    co_return Result<void>();
  }
  const auto done = std::make_shared<runtime::Event>(executor_);
  scope_.spawn(notify_pages(code, std::move(body), done));  // it outlives a session that dies
  co_await done->wait();
  co_await schedule_.turn(name_ + ": the notification returns");
  co_return Result<void>();
}

Task<void> LinuxModel::notify_pages(int code, std::string body, std::shared_ptr<runtime::Event> done) {
  if (code == FUSE_NOTIFY_STORE) {
    const auto out = Answer{0, body}.as<fuse_notify_store_out>();
    co_await schedule_.turn(fmt::format("{}: the size is raised to {}", name_, out.offset + out.size));
    if (out.offset + out.size > size_) end_write(out.offset + out.size);
    unlock(co_await lock_page(out.offset / kPage, true));  // the copy fails
  } else {
    const auto out = Answer{0, body}.as<fuse_notify_inval_inode_out>();
    co_await schedule_.turn(fmt::format("{}: pages {}+{} are invalidated", name_, out.off, out.len));
    ++attribute_version_;
    invalid_ = kAllAttributes;
    const u64 end_page = out.len <= 0 ? kNoEnd : static_cast<u64>(out.off + out.len - 1) / kPage + 1;
    co_await invalidate(static_cast<u64>(out.off) / kPage, end_page);
  }
  done->set();
}

void LinuxModel::set_attributes(const fuse_attr& attributes, u64 seconds, u32 nanoseconds) {
  schedule_.note(fmt::format("{}: a reply sets the size {}", name_, attributes.size));
  ++attribute_version_;
  invalid_ = 0;
  attributes_until_ = executor_.now() + std::chrono::seconds(seconds) + std::chrono::nanoseconds(nanoseconds);
  has_no_privileges_ = false;
  size_ = attributes.size;
  modified_ = {attributes.mtime, attributes.mtimensec};
}

Task<void> LinuxModel::apply_reply(fuse_attr attributes, u64 seconds, u32 nanoseconds, u64 version) {
  if (version != attribute_version_ || is_size_unstable_) co_return;
  const u64 old_size = size_;
  const auto old_modified = modified_;
  set_attributes(attributes, seconds, nanoseconds);
  const bool has_changed = old_size != size_ || old_modified != modified_;
  if (old_size != size_) co_await discard(size_);
  if (has_changed) co_await invalidate();
}

// Returns the size for a stat, which shows even a reply that the inode has ignored.
Task<Result<u64>> LinuxModel::refresh(u32 thread, u8 wanted, u64 handle) {
  if ((invalid_ & wanted) == 0 && executor_.now() < attributes_until_) co_return size_;
  const u64 version = attribute_version_;
  const fuse_getattr_in in{.getattr_flags = handle != 0 ? u32{FUSE_GETATTR_FH} : 0, .fh = handle};
  const auto out = (co_await request(FUSE_GETATTR, thread, bytes_of(in))).as<fuse_attr_out>();
  co_await apply_reply(out.attr, out.attr_valid, out.attr_valid_nsec, version);
  co_return out.attr.size;
}

void LinuxModel::end_write(u64 end) {
  ++attribute_version_;
  size_ = std::max(size_, end);
  invalid_ |= kSize | kTimes;
}

Task<void> LinuxModel::remove_privileges(u32 thread, bool remembers) {
  if (has_no_privileges_) co_return;
  (void)co_await request(FUSE_GETXATTR, thread, bytes_of(fuse_getxattr_in{}) + name("security.capability"));
  if (remembers) has_no_privileges_ = true;
}

Task<Result<LinuxModel::File>> LinuxModel::open(u32 thread, u32 flags) {
  if (node_ == 0) {
    const u64 version = attribute_version_;
    const auto out = (co_await request(FUSE_LOOKUP, thread, name(kFileName))).as<fuse_entry_out>();
    node_ = out.nodeid;
    co_await apply_reply(out.attr, out.attr_valid, out.attr_valid_nsec, version);
  }
  (void)co_await refresh(thread, kMode);
  const fuse_open_in in{.flags = flags};
  const auto out = (co_await request(FUSE_OPEN, thread, bytes_of(in))).as<fuse_open_out>();
  if ((out.open_flags & FOPEN_KEEP_CACHE) == 0) co_await invalidate();
  co_return File{thread, flags, out.fh, (out.open_flags & FOPEN_DIRECT_IO) != 0};
}

Task<Result<void>> LinuxModel::close(File file) {
  co_await write_and_wait();
  {
    const runtime::Mutex::Guard locked = co_await inode_lock_.lock();
    co_await stop_writeback();
    resume_writeback();
  }
  const fuse_flush_in flush{.fh = file.handle, .lock_owner = file.thread};
  const Result<Answer> flushed = co_await request(FUSE_FLUSH, file.thread, bytes_of(flush)).result();
  std::erase(mapped_handles_, file.handle);
  co_await wait_for_writeback();  // each has a reference to a descriptor
  const fuse_release_in release{.fh = file.handle, .flags = file.flags};
  (void)co_await request(FUSE_RELEASE, 0, bytes_of(release)).result();
  if (!flushed) co_return fail(flushed.error());
  co_return std::exchange(writeback_error_, {});
}

Task<Result<u64>> LinuxModel::fstat(File file) { return refresh(file.thread, kAllAttributes); }

Task<Result<void>> LinuxModel::lock(File file) {
  const u32 type = (file.flags & O_ACCMODE) == O_WRONLY ? F_WRLCK : F_RDLCK;
  const fuse_lk_in in{.fh = file.handle, .owner = file.thread, .lk = {file.thread, file.thread, type, 0}};
  (void)co_await request(FUSE_SETLKW, file.thread, bytes_of(in));
  co_return Result<void>();
}

Task<Result<std::string>> LinuxModel::read(File file) {
  if (file.is_direct) co_return co_await read_direct(file, 0);
  (void)co_await refresh(file.thread, kSize, file.handle);
  co_return co_await load(file);
}

Task<Result<std::string>> LinuxModel::read_async(File file, u64 offset) {
  if (file.is_direct && offset >= size_) co_return std::string();
  if (file.is_direct) co_return co_await read_direct(file, offset);
  const std::string all = co_await read(file);
  co_return all.substr(std::min<u64>(offset, all.size()));
}

Task<Result<std::string>> LinuxModel::read_direct(File file, u64 offset) {
  if (version_ != Linux::v5_14) co_await write_and_wait(offset / kPage);
  if (has_writeback(offset / kPage, kNoEnd)) {
    const runtime::Mutex::Guard locked = co_await inode_lock_.lock();
    co_await stop_writeback();
    resume_writeback();
  }
  const fuse_read_in in{.fh = file.handle, .offset = offset, .size = 1024, .read_flags = FUSE_READ_LOCKOWNER};
  co_return (co_await request(FUSE_READ, file.thread, bytes_of(in))).body;
}

Task<Result<void>> LinuxModel::write(File file, u64 offset, std::string data) {
  const runtime::Mutex::Guard locked = co_await inode_lock_.lock();
  if ((file.flags & O_APPEND) != 0) offset = size_;
  auto step = file.is_direct ? write_direct(file, offset, data) : write_cached(file, offset, data);
  co_return co_await std::move(step).result();
}

Task<Result<void>> LinuxModel::write_async(File file, u64 offset, std::string data) {
  const runtime::Mutex::Guard locked = co_await inode_lock_.lock();
  CFS_CHECK(file.is_direct && offset + data.size() > size_);
  Result<void> done = fail(Errc::invalid_argument, "EFAULT");
  if (!data.empty()) done = co_await write_direct(file, offset, data).result();
  if (!done) (void)co_await set_size(file, size_).result();
  co_return done;
}

Task<Result<void>> LinuxModel::send_write(File file, u64 offset, std::string data, u32 write_flags) {
  const fuse_write_in in{.fh = file.handle,
                         .offset = offset,
                         .size = static_cast<u32>(data.size()),
                         .write_flags = write_flags,
                         .flags = file.flags};
  (void)co_await request(FUSE_WRITE, file.thread, bytes_of(in) + data);
  co_return Result<void>();
}

Task<Result<void>> LinuxModel::write_direct(File file, u64 offset, std::string data) {
  const u64 first = offset / kPage, end = (offset + data.size() - 1) / kPage + 1;
  if (version_ != Linux::v5_14) co_await write_and_wait(first, end);
  if (has_writeback(first, end)) {
    co_await stop_writeback();
    resume_writeback();
  }
  if (version_ != Linux::v5_14) co_await invalidate(first, end);
  Result<void> done = co_await send_write(file, offset, data, FUSE_WRITE_LOCKOWNER).result();
  end_write(done ? offset + data.size() : 0);
  if (done && version_ == Linux::v7) co_await invalidate(first, end);
  co_return done;
}

// Within one page. Only a page that is not up to date stays locked during the request.
Task<Result<void>> LinuxModel::write_cached(File file, u64 offset, std::string data) {
  CFS_CHECK(offset % kPage + data.size() <= kPage);
  co_await remove_privileges(file.thread, true);
  if (version_ == Linux::v7 && offset > size_) co_await discard(size_, offset);
  is_size_unstable_ = offset + data.size() > size_;
  const PagePtr page = co_await lock_page(offset / kPage, true);
  page->bytes.replace(offset % kPage, data.size(), data);
  page->is_up_to_date |= data.size() == kPage;
  const bool keeps_lock = !page->is_up_to_date;
  if (!keeps_lock) unlock(page);
  co_await wait_for_writeback(page->index, page->index + 1);
  Result<void> done = co_await send_write(file, offset, data, 0).result();
  if (keeps_lock) unlock(page);
  end_write(done ? offset + data.size() : 0);
  is_size_unstable_ = false;
  co_return done;
}

Task<Result<void>> LinuxModel::truncate(File file, u64 size) {
  co_await remove_privileges(file.thread, false);
  const runtime::Mutex::Guard locked = co_await inode_lock_.lock();
  co_return co_await set_size(file, size).result();
}

Task<Result<void>> LinuxModel::set_size(File file, u64 size) {
  co_await stop_writeback();
  is_size_unstable_ = true;
  const fuse_setattr_in in{.valid = FATTR_SIZE | FATTR_FH | FATTR_LOCKOWNER, .fh = file.handle, .size = size};
  const Result<Answer> answer = co_await request(FUSE_SETATTR, file.thread, bytes_of(in)).result();
  const u64 old_size = size_;
  if (answer) {
    const auto out = answer->as<fuse_attr_out>();
    set_attributes(out.attr, out.attr_valid, out.attr_valid_nsec);
  }
  resume_writeback();
  if (old_size != size_) {
    co_await discard(size_);
    co_await invalidate();
  }
  is_size_unstable_ = false;
  if (!answer) co_return fail(answer.error());
  co_return Result<void>();
}

Task<Result<void>> LinuxModel::allocate(File file, u64 size) {
  const runtime::Mutex::Guard locked = co_await inode_lock_.lock();
  co_await remove_privileges(file.thread, true);
  is_size_unstable_ = true;
  const fuse_fallocate_in in{.fh = file.handle, .length = size};
  (void)co_await request(FUSE_FALLOCATE, file.thread, bytes_of(in));
  if (version_ == Linux::v7 && size > size_) co_await discard(size_, size);
  end_write(size);
  is_size_unstable_ = false;
  co_return Result<void>();
}

Task<Result<void>> LinuxModel::fsync(File file) {
  const runtime::Mutex::Guard locked = co_await inode_lock_.lock();
  co_await write_and_wait();
  co_await stop_writeback();
  resume_writeback();
  co_await std::exchange(writeback_error_, {});
  const fuse_fsync_in in{.fh = file.handle};
  (void)co_await request(FUSE_FSYNC, file.thread, bytes_of(in));
  co_return Result<void>();
}

Task<Result<void>> LinuxModel::map(File file) {
  if (file.is_direct && version_ == Linux::v5_14) co_return fail(Errc::unsupported, "ENODEV");
  if (file.is_direct) co_await invalidate();
  if ((file.flags & O_ACCMODE) == O_RDWR) mapped_handles_.push_back(file.handle);
  co_return Result<void>();
}

}  // namespace claudefs::access::fuse::testing
