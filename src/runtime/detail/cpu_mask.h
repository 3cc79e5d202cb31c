// A set of CPUs as system calls take it. One cpu_set_t is too small for the largest machines.
#pragma once

#include <sched.h>

#include "base/cpu_list.h"

namespace claudefs::runtime::detail {

class CpuMask {
 public:
  explicit CpuMask(const CpuSet& cpus) {
    for (const unsigned cpu : cpus) CPU_SET_S(cpu, size(), sets_);
  }
  cpu_set_t* get() { return sets_; }
  std::size_t size() const { return sizeof sets_; }

 private:
  cpu_set_t sets_[kMaxCpus / CPU_SETSIZE] = {};
};

}  // namespace claudefs::runtime::detail
