#include "client/detail/prefetch/listed_page.h"

#include <algorithm>
#include <numeric>
#include <utility>

namespace claudefs::client {
namespace {
constexpr std::size_t kNextRanks = 4;  // directories and links lie between the files
constexpr u32 kStreakLeast = 3;
constexpr std::size_t kAttributesAheadMost = 128;
constexpr std::size_t kPagesMost = 512;
}  // namespace

ListedPage::ListedPage(HandleId listing, const std::vector<DirectoryEntry>& entries, FileType taken)
    : listing_(listing), by_id_(entries.size()) {
  listed_.reserve(entries.size());
  for (const DirectoryEntry& entry : entries) {
    const bool is_empty = taken == FileType::regular && entry.attributes && entry.attributes->size == 0;
    listed_.push_back({entry.inode, entry.type == taken && !is_empty ? Content::unread : Content::none,
                       entry.type == FileType::regular && !entry.attributes});
  }
  std::iota(by_id_.begin(), by_id_.end(), 0u);
  std::ranges::sort(by_id_, {}, [this](u32 place) { return listed_[place].inode; });
  by_name_ = by_id_;
  std::ranges::sort(by_name_, {}, [&entries](u32 place) { return std::string_view(entries[place].name); });
  for (u32 rank = 0; rank < by_name_.size(); ++rank) {
    listed_[by_id_[rank]].id_rank = rank;
    listed_[by_name_[rank]].name_rank = rank;
  }
  if (entries.empty()) return;
  least_ = listed_[by_id_.front()].inode;
  most_ = listed_[by_id_.back()].inode;
}

std::size_t ListedPage::rank_of(InodeId inode) const {
  const auto id_at = [this](u32 place) { return listed_[place].inode; };
  const auto at = std::ranges::lower_bound(by_id_, inode, {}, id_at);
  return at != by_id_.end() && id_at(*at) == inode ? static_cast<std::size_t>(at - by_id_.begin())
                                                   : by_id_.size();
}

std::vector<InodeId> ListedPage::inodes() const {
  std::vector<InodeId> out;
  out.reserve(listed_.size());
  for (const Listed& each : listed_) out.push_back(each.inode);
  return out;
}

bool ListedPage::note_read(InodeId file) {
  const bool was_ahead =
      std::exchange(listed_[by_id_[rank_of(file)]].content, Content::read) == Content::ahead;
  if (was_ahead) --ahead_;
  return was_ahead;
}

std::size_t ListedPage::place_after(std::size_t place, Order order, std::size_t steps) const {
  const std::size_t count = listed_.size();
  if (order == Order::by_id) return by_id_[(listed_[place].id_rank + steps) % count];
  if (order == Order::by_name) return by_name_[(listed_[place].name_rank + steps) % count];
  return (place + steps) % count;
}

void ListedPage::count_streaks(std::size_t before, std::size_t place) {
  if (place == before) return;
  for (const Order order : {Order::listed, Order::by_id, Order::by_name}) {
    std::size_t next = place_after(before, order, 1);
    while (next != place && listed_[next].content == Content::none) next = place_after(next, order, 1);
    u32& streak = streaks_[std::to_underlying(order)];
    streak = next == place ? streak + 1 : 0;
  }
}

std::size_t ListedPage::streak() const {
  const u32 longest = std::ranges::max(streaks_);
  return longest < kStreakLeast ? 0 : longest;
}

// tar and grep keep the order of the listing. cp sorts by inode number, which is also the order of creation.
// git, rsync and the patterns of a shell sort by name.
ListedPage::Order ListedPage::come_to(InodeId file) {
  const std::size_t rank = rank_of(file), before = rank_of(std::exchange(last_, file));
  const u32 name_rank = listed_[by_id_[rank]].name_rank;
  if (before == by_id_.size())
    return rank == 0 ? Order::by_id : name_rank == 0 ? Order::by_name : Order::listed;
  count_streaks(by_id_[before], by_id_[rank]);
  if (streak() != 0) return static_cast<Order>(std::ranges::max_element(streaks_) - streaks_.begin());
  const auto follows = [](std::size_t earlier, std::size_t later) {
    return earlier < later && later - earlier <= kNextRanks;
  };
  if (follows(before, rank)) return Order::by_id;
  return follows(listed_[by_id_[before]].name_rank, name_rank) ? Order::by_name : Order::listed;
}

std::vector<InodeId> ListedPage::take_next(InodeId file, Order order, std::size_t most) {
  const std::size_t place = by_id_[rank_of(file)], count = listed_.size();
  std::vector<InodeId> out;
  for (std::size_t step = 1; step < count && out.size() < most; ++step) {
    Listed& next = listed_[place_after(place, order, step)];
    if (next.content != Content::unread) continue;
    next.content = Content::ahead;
    out.push_back(next.inode);
  }
  ahead_ += out.size();
  return out;
}

std::vector<InodeId> ListedPage::upcoming(std::size_t count, std::size_t pages) const {
  std::vector<InodeId> out;
  if (streak() == 0) return out;
  const auto order = static_cast<Order>(std::ranges::max_element(streaks_) - streaks_.begin());
  if (order != Order::listed) count /= pages;
  for (std::size_t step = 1; step <= count && step < listed_.size(); ++step)
    if (const Listed& next = listed_[place_after(by_id_[rank_of(last_)], order, step)];
        next.content < Content::read)
      out.push_back(next.inode);
  return out;
}

std::vector<InodeId> ListedPage::take_all() {
  std::vector<InodeId> out;
  for (Listed& each : listed_) {
    if (each.content != Content::unread) continue;
    each.content = Content::ahead;
    out.push_back(each.inode);
  }
  ahead_ += out.size();
  return out;
}

// Each of these questions may cost a writer its lease. So their number doubles only as the program goes on,
// and a program that looks at a single file causes none.
std::vector<InodeId> ListedPage::take_next_without_attributes(InodeId file) {
  const std::size_t place = by_id_[rank_of(file)];
  std::vector<InodeId> out;
  if (!std::exchange(listed_[place].lacks_attributes, false)) return out;
  const std::size_t most = std::min(attributes_taken_, kAttributesAheadMost);
  for (std::size_t step = 1; step < listed_.size() && out.size() < most; ++step) {
    Listed& next = listed_[(place + step) % listed_.size()];
    if (std::exchange(next.lacks_attributes, false)) out.push_back(next.inode);
  }
  attributes_taken_ += 1 + out.size();
  if (xattrs_asked_) taken_since_xattrs_.insert(taken_since_xattrs_.end(), out.begin(), out.end());
  return out;
}

std::vector<InodeId> ListedPage::note_xattr_question(InodeId inode) {
  if (first_with_xattr_question_ == InodeId{}) first_with_xattr_question_ = inode;
  if (inode == first_with_xattr_question_) return {};
  return std::exchange(xattrs_asked_, true) ? std::exchange(taken_since_xattrs_, {}) : inodes();
}

ListedPage& ListedPages::add(ListedPage page) {
  if (pages_.size() == kPagesMost) pages_.pop_back();
  return pages_.emplace_front(std::move(page));
}

ListedPage* ListedPages::find(InodeId inode) {
  const auto page = std::ranges::find_if(pages_, [inode](const ListedPage& each) { return each.has(inode); });
  if (page == pages_.end()) return nullptr;
  std::rotate(pages_.begin(), page, std::next(page));
  return &pages_.front();
}

std::size_t ListedPages::count_of(HandleId listing) const {
  return static_cast<std::size_t>(std::ranges::count(pages_, listing, &ListedPage::listing));
}

}  // namespace claudefs::client
