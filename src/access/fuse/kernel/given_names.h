// The names of large directories that the kernel was given and still trusts. Most of them run out unused, so
// they stand in one queue: to add one costs no search.
#pragma once

#include <deque>
#include <string>
#include <vector>

#include "base/ids.h"
#include "runtime/env.h"

namespace claudefs::access::fuse {

class GivenNames {
 public:
  // To take back more names would take longer than the kernel trusts them.
  static constexpr std::size_t kMost = 32'768;

  // Returns false if there is no room.
  bool add(InodeId place, const std::string& name, runtime::Instant now, runtime::Duration trusted) {
    while (!names_.empty() && names_.front().until <= now) names_.pop_front();
    if (names_.size() == kMost) return false;
    names_.push_back({place, name, now + trusted});
    return true;
  }
  std::vector<std::string> trusted_in(InodeId place, runtime::Instant now) const {
    std::vector<std::string> out;
    for (const Given& each : names_)
      if (each.place == place && each.until > now) out.push_back(each.name);
    return out;
  }

 private:
  struct Given {
    InodeId place;
    std::string name;
    runtime::Instant until;
  };
  std::deque<Given> names_;  // the oldest comes first
};

}  // namespace claudefs::access::fuse
