// Numbers the mutations of a session and knows the lowest that is not answered yet.
#pragma once

#include <set>
#include <utility>

#include "cluster/shard_call.h"

namespace claudefs::client {

class RequestSequence {
 public:
  class [[nodiscard]] Number {
   public:
    Number(RequestSequence& of, u64 value) : of_(of), value_(value) {}
    ~Number() { of_.outstanding_.erase(value_); }
    Number(const Number&) = delete;
    Number& operator=(const Number&) = delete;
    cluster::RequestId id(SessionId session) const {
      return cluster::RequestId{session, value_, *of_.outstanding_.begin()};
    }

   private:
    RequestSequence& of_;
    u64 value_;
  };
  Number next() { return adopt(++last_); }
  Number adopt(u64 value) {
    outstanding_.insert(value);
    return Number(*this, value);
  }

  u64 last() const { return last_; }
  void continue_after(u64 last) { last_ = last; }

 private:
  u64 last_ = 0;
  std::set<u64> outstanding_;
};

}  // namespace claudefs::client
