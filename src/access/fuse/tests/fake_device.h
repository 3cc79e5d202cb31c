// The kernel's side of a FUSE device, played by a test.
#pragma once

#include <linux/fuse.h>

#include <algorithm>
#include <cstring>
#include <deque>
#include <map>
#include <string>

#include "runtime/env.h"
#include "runtime/pausable_device.h"
#include "runtime/sync.h"

namespace claudefs::access::fuse::testing {

template <class T>
std::string bytes_of(const T& value) {
  return std::string(reinterpret_cast<const char*>(&value), sizeof(value));
}
inline std::string name(std::string_view text) { return std::string(text) + '\0'; }
inline std::string printable(std::string bytes) {
  std::ranges::replace(bytes, '\0', '0');
  return bytes;
}

struct Answer {
  int error = 0;  // negative errno, as the kernel gets it
  std::string body;
  template <class T>
  T as(std::size_t at = 0) const {
    T out{};
    if (body.size() >= at + sizeof(T)) std::memcpy(&out, body.data() + at, sizeof(T));
    return out;
  }
};

// The test shares this with the device, which the session owns.
struct Wire {
  explicit Wire(runtime::Executor& at) : executor(at), arrived(at) {}
  runtime::Executor& executor;
  std::deque<std::string> requests;
  std::map<u64, Answer> answers;  // by unique
  std::vector<Answer> notices;    // `error` is the code of the notice
  runtime::Duration notice_takes{0};
  runtime::Duration entry_notice_takes{0};  // in addition
  bool page_is_locked = false;              // invalidations of pages wait meanwhile
  u32 notices_too_early = 0;                // so many come before the kernel knows what they are about
  std::function<void(u64 unique)> before_answer;
  bool closed = false;
  runtime::Condition arrived;

  void post(std::string packet) {
    requests.push_back(std::move(packet));
    arrived.notify_one();
  }
  void unmount() {
    closed = true;
    arrived.notify_all();
  }
};

class FakeDevice : public runtime::PacketDevice, public runtime::PausableDevice {
 public:
  explicit FakeDevice(Wire& wire) : wire_(wire) {}
  runtime::Task<Result<std::size_t>> read(MutableByteSpan into) override {
    while (wire_.requests.empty() && !wire_.closed && !paused_) co_await wire_.arrived.wait();
    if (wire_.closed) co_return fail(Errc::connection_lost, "unmounted");
    if (paused_) co_return fail(Errc::cancelled);
    const std::string packet = std::move(wire_.requests.front());
    wire_.requests.pop_front();
    CFS_CHECK(packet.size() <= into.size());
    std::memcpy(into.data(), packet.data(), packet.size());
    co_return packet.size();
  }
  runtime::Task<Result<void>> write(std::vector<Buffer> pieces) override {
    const auto copy_in = [&pieces] {
      std::string text;
      for (const Buffer& piece : pieces)
        text += piece.data() == Buffer::unreadable_byte().data() ? "?" : piece.text();
      return text;
    };
    const std::string whole = copy_in();
    fuse_out_header header{};
    CFS_CHECK(whole.size() >= sizeof(header));
    std::memcpy(&header, whole.data(), sizeof(header));
    CFS_CHECK(header.len == whole.size());
    if (header.unique == 0 && header.error == int{FUSE_NOTIFY_RETRIEVE}) {
      const Answer notice{header.error, whole.substr(sizeof(header))};
      if (notice.as<fuse_notify_retrieve_out>().nodeid == FUSE_ROOT_ID)
        co_return fail(Errc::invalid_argument);
      const fuse_in_header reply{.len = sizeof reply,
                                 .opcode = FUSE_NOTIFY_REPLY,
                                 .unique = notice.as<fuse_notify_retrieve_out>().notify_unique};
      wire_.post(std::string(reinterpret_cast<const char*>(&reply), sizeof reply));
      co_return Result<void>();
    }
    if (header.unique == 0) {
      if (wire_.notices_too_early != 0) {
        --wire_.notices_too_early;
        co_return fail(Errc::not_found);
      }
      if (wire_.notice_takes.count() != 0) co_await wire_.executor.sleep(wire_.notice_takes);
      if (header.error == int{FUSE_NOTIFY_INVAL_ENTRY} && wire_.entry_notice_takes.count() != 0)
        co_await wire_.executor.sleep(wire_.entry_notice_takes);
      const Answer notice{header.error, copy_in().substr(sizeof(header))};
      if (notice.error == int{FUSE_NOTIFY_STORE} &&
          notice.body.size() != sizeof(fuse_notify_store_out) + notice.as<fuse_notify_store_out>().size)
        co_return fail(Errc::invalid_argument);
      const bool of_pages =
          notice.error == int{FUSE_NOTIFY_INVAL_INODE} && notice.as<fuse_notify_inval_inode_out>().off >= 0;
      while (of_pages && wire_.page_is_locked && !wire_.closed)
        co_await wire_.executor.sleep(std::chrono::milliseconds(10));
      wire_.notices.push_back(notice);
      co_return Result<void>();
    }
    CFS_CHECK(!wire_.answers.contains(header.unique));
    if (wire_.before_answer) wire_.before_answer(header.unique);
    wire_.answers[header.unique] = Answer{header.error, whole.substr(sizeof(header))};
    co_return Result<void>();
  }
  void close() override { wire_.unmount(); }
  void pause() override {
    paused_ = true;
    wire_.arrived.notify_all();
  }
  void resume() override { paused_ = false; }

 private:
  Wire& wire_;
  bool paused_ = false;
};

}  // namespace claudefs::access::fuse::testing
