// Whether a disk of this node can be trusted with data. A disk is taken out of use when it fails a write,
// keeps failing reads, or returns bytes whose checksums do not match. From then on it is still read where
// that works, nothing new goes to it, and what it holds is made anew elsewhere. Only a restart takes it back
// into use. There is one DiskHealth for each disk. A node is out of use if the disk with its journal is, or
// all of its data disks are. Any reactor may use it.
#pragma once

#include <atomic>
#include <deque>
#include <map>
#include <string>

#include "base/result.h"
#include "runtime/env.h"
#include "runtime/thread_lock.h"

namespace claudefs::data {

class DiskHealth {
 public:
  // `name` is what messages call the disk, such as "its fast device".
  explicit DiskHealth(std::string name = "it") : name_(std::move(name)) {}
  // Takes the error of a write or flush and returns the one for the sender. Any fault of the disk becomes
  // io_error, also a directory that has vanished or denies access, so that the sender turns to another node
  // at once.
  Error note_write(Error error);
  // Takes the error of a read. Damage at one place counts once, however often it is read.
  void note_read(const Error& error, runtime::Instant now);
  void take_out(std::string why);  // `why` continues a sentence that begins with the name
  bool sound() const { return is_sound_; }
  std::string fault() const { return sound() ? std::string() : fault_; }  // for people

  static constexpr std::size_t kReadErrors = 3;
  static constexpr std::size_t kDamages = 16;
  static constexpr runtime::Duration kWithin = std::chrono::minutes(10);

 private:
  bool too_many_read_errors(runtime::Instant now);
  bool too_much_damage(const std::string& place, runtime::Instant now);

  const std::string name_;
  std::atomic<bool> is_sound_ = true;  // once it is false, `fault_` is constant
  runtime::ThreadLock lock_;           // for the rest
  std::deque<runtime::Instant> read_errors_;
  std::map<std::string, runtime::Instant> damages_;  // by the text of the error
  std::string fault_;
};

}  // namespace claudefs::data
