// Compares the credit that each payer was granted with what nodes have served it, for one resource.
#pragma once

#include <algorithm>

#include "qos/detail/usage.h"

namespace claudefs::qos {

class Ledger {
 public:
  explicit Ledger(Resource resource) : overdraft_(overdraft_of(resource)) {}

  void charge(const Payer& payer, u64 amount, runtime::Instant now) {
    Entry& entry = entries_[payer];
    entry.balance -= static_cast<i64>(amount);
    entry.used_at = now;
  }
  // Returns the part that does not go towards its debt. That shrinks gradually, so that a client whose calls
  // cost more than it requests slows down at its own gate, before nodes have to hold its requests.
  u64 grant(const Payer& payer, u64 amount, runtime::Instant now) {
    const double withheld = std::min(1.0, static_cast<double>(debt(payer)) / static_cast<double>(overdraft_));
    Entry& entry = entries_[payer];
    entry.balance += static_cast<i64>(amount);
    entry.recent += static_cast<i64>(amount);
    entry.used_at = now;
    return amount - static_cast<u64>(withheld * static_cast<double>(amount));
  }
  u64 debt(const Payer& payer) const {  // beyond the overdraft
    const auto found = entries_.find(payer);
    return found == entries_.end() ? 0
                                   : static_cast<u64>(std::max<i64>(-found->second.balance - overdraft_, 0));
  }
  bool is_overdrawn(const Payer& payer) const { return std::cmp_greater(debt(payer), overdraft_); }
  void forget(const Payer& payer) { entries_.erase(payer); }

  // Call this each second. Unused credit expires, or a client could save up for a burst.
  void expire(runtime::Instant now) {
    std::erase_if(entries_,
                  [now](const auto& each) { return now - each.second.used_at > kIdleAccountLifetime; });
    for (auto& [payer, entry] : entries_) {
      entry.balance = std::min(entry.balance, overdraft_ + entry.recent);
      entry.recent /= 2;
    }
  }

 private:
  struct Entry {
    i64 balance = 0;
    i64 recent = 0;  // granted in about the last two seconds
    runtime::Instant used_at;
  };
  i64 overdraft_;
  std::map<Payer, Entry> entries_;
};

}  // namespace claudefs::qos
