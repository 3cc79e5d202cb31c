#include "net/detail/node_book.h"

#include <algorithm>

namespace claudefs::net::detail {

constexpr runtime::Duration kRetryAddressAfter = std::chrono::minutes(10);

void NodeBook::learn(const std::string& main, const std::vector<std::string>& extra) {
  const std::lock_guard lock(lock_);
  if (extra.empty()) return (void)nodes_.erase(main);
  std::vector<Entry>& entries = nodes_[main];
  const std::vector<Entry> before = std::exchange(entries, {});
  const auto add = [&](const std::string& address) {
    const auto is_same = [&](const Entry& entry) { return *entry.address == address; };
    if (entries.size() > kMaxExtraAddresses || std::ranges::any_of(entries, is_same)) return;
    const auto known = std::ranges::find_if(before, is_same);
    entries.push_back(known != before.end() ? *known : Entry{std::make_shared<const std::string>(address)});
  };
  add(main);
  for (const std::string& address : extra) add(address);
}

NodeBook::Address NodeBook::take(const std::string& main, runtime::Env& env) {
  const std::lock_guard lock(lock_);
  const auto node = nodes_.find(main);
  if (node == nodes_.end()) return nullptr;
  const std::vector<Entry>& entries = node->second;
  // A client may have fewer connections than the node has addresses, so each begins at another.
  const std::size_t first = env.random().next() % entries.size();
  const Entry* best = nullptr;
  for (std::size_t i = 0; i < entries.size(); ++i) {
    const Entry& each = entries[(first + i) % entries.size()];
    if (env.now() < each.retry_at) continue;
    if (best == nullptr || each.address.use_count() < best->address.use_count()) best = &each;
  }
  return best->address;
}

NodeBook::Address NodeBook::give_up(const std::string& main, const std::string& failed,
                                    runtime::Instant now) {
  const std::lock_guard lock(lock_);
  const auto node = nodes_.find(main);
  if (node == nodes_.end()) return nullptr;
  for (Entry& each : node->second)
    if (*each.address == failed && failed != main) each.retry_at = now + kRetryAddressAfter;
  return node->second.front().address;
}

bool NodeBook::has_better(const std::string& main, const Address& used, runtime::Instant now) const {
  const std::lock_guard lock(lock_);
  const auto node = nodes_.find(main);
  if (node == nodes_.end()) return false;
  return used == nullptr || std::ranges::any_of(node->second, [&](const Entry& each) {
           return now >= each.retry_at && each.address.use_count() + 1 < used.use_count();
         });
}

}  // namespace claudefs::net::detail
