#include "meta/packed_entries.h"

#include <cstring>

namespace claudefs::meta {
namespace {

constexpr std::size_t kPageBytesMost = 1024;  // a search reads a page from its start
constexpr std::size_t kPageCosts = 112;       // bytes, beside its content
constexpr u64 kLastCookie = ~u64{0};

// In a page, each value follows its head.
struct [[gnu::packed]] EntryHead {
  u64 cookie;
  u32 length;
};

PackedEntries::Entry entry_at(std::string_view page, std::size_t at) {
  EntryHead head{};
  std::memcpy(&head, page.data() + at, sizeof head);
  return {head.cookie, page.substr(at + sizeof head, head.length)};
}

std::size_t behind_entry(std::string_view page, std::size_t at) {
  return at + sizeof(EntryHead) + entry_at(page, at).value.size();
}

// Where the first entry from this cookie on begins, or the end of the page.
std::size_t find_in_page(std::string_view page, u64 cookie) {
  std::size_t at = 0;
  while (at != page.size() && entry_at(page, at).cookie < cookie) at = behind_entry(page, at);
  return at;
}

}  // namespace

PackedEntries::Pages::iterator PackedEntries::page_of(InodeId directory, u64 cookie) const {
  const Pages::key_type key{directory, cookie};
  if (!last_search_ || last_search_->first != key) last_search_ = {key, pages_.lower_bound(key)};
  return last_search_->second;
}

std::optional<PackedEntries::Entry> PackedEntries::first_from(InodeId directory, u64 cookie) const {
  auto page = page_of(directory, cookie);
  for (; page != pages_.end() && page->first.first == directory; ++page)
    if (const std::size_t at = find_in_page(page->second, cookie); at != page->second.size())
      return entry_at(page->second, at);
  return std::nullopt;
}

std::optional<std::string> PackedEntries::set(InodeId directory, u64 cookie,
                                              std::optional<std::string_view> value) {
  auto page = page_of(directory, cookie);
  if (page == pages_.end() || page->first.first != directory) {
    page = pages_.emplace_hint(page, std::pair(directory, kLastCookie), "");
    last_search_.reset();
    bytes_ += kPageCosts;
  }
  const std::string_view old = page->second;
  const std::size_t at = find_in_page(old, cookie);
  std::optional<std::string> before;
  if (at != old.size() && entry_at(old, at).cookie == cookie) before = entry_at(old, at).value;
  const std::string_view rest = old.substr(before ? behind_entry(old, at) : at);
  std::string content;
  content.reserve(at + (value ? sizeof(EntryHead) + value->size() : 0) + rest.size());
  content += old.substr(0, at);
  if (value) {
    const EntryHead head{cookie, static_cast<u32>(value->size())};
    content.append(reinterpret_cast<const char*>(&head), sizeof head).append(*value);
  }
  content += rest;
  store(page, std::move(content));
  return before;
}

void PackedEntries::store(Pages::iterator page, std::string content) {
  if (content.empty()) return remove(page);
  bytes_ += content.size() - page->second.size();
  std::size_t cut = 0;
  if (content.size() > kPageBytesMost)
    while (behind_entry(content, cut) <= content.size() * 2 / 3) cut = behind_entry(content, cut);
  if (cut != 0) {
    pages_.emplace_hint(page, std::pair(page->first.first, entry_at(content, cut).cookie - 1),
                        content.substr(0, cut));
    last_search_.reset();
    bytes_ += kPageCosts;
    content = content.substr(cut);
  }
  page->second.swap(content);
}

void PackedEntries::remove(Pages::iterator page) {
  bytes_ -= kPageCosts + page->second.size();
  pages_.erase(page);
  last_search_.reset();
}

void PackedEntries::forget(InodeId directory) {
  auto page = pages_.lower_bound({directory, 0});
  while (page != pages_.end() && page->first.first == directory) remove(page++);
}

void PackedEntries::clear() {
  pages_.clear();
  last_search_.reset();
  bytes_ = 0;
}

}  // namespace claudefs::meta
