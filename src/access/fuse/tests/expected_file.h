// What reads may return of a file in which no two calls change the same byte at once.
#pragma once

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <string>

#include "access/fuse/tests/fake_device.h"

namespace claudefs::access::fuse::testing {

class ExpectedFile {
 public:
  static constexpr u64 kMaxSize = 48;
  // What a read must reflect at least.
  struct View {
    std::array<std::size_t, kMaxSize> changes{};  // their number, for each byte
    u64 size = 0;
    std::size_t truncations = 0;  // that `size` reflects
  };

  explicit ExpectedFile(const std::string& content) {
    values_.fill(std::string(1, '\0'));
    publish(begin_write(0, content));
  }
  const View& published() const { return published_; }
  u64 size() const { return size_; }  // after all changes that have begun

  // These return the change, as a view that has only it.
  View begin_write(u64 offset, const std::string& data) {
    View change = begin_extension(offset);
    for (u64 i = 0; i < data.size(); ++i) change.changes.at(offset + i) = add(offset + i, data[i]);
    change.size = offset + data.size();
    size_ = std::max(size_, change.size);
    return change;
  }
  View begin_extension(u64 size) {
    for (u64 at = 0; at < size; ++at) may_be_hole_.at(at) |= at >= published_.size;
    size_ = std::max(size_, size);
    return {.size = size, .truncations = truncations_.size()};
  }
  View begin_truncation(u64 size) {
    truncations_.push_back(size_ = size);
    View change = begin_extension(size);
    for (u64 at = size; at < kMaxSize; ++at) change.changes[at] = add(at, '\0');
    return change;
  }
  void publish(const View& change) { published_ = joined(published_, change); }
  View joined(View a, const View& b) const {
    std::ranges::transform(a.changes, b.changes, a.changes.begin(),
                           [](std::size_t x, std::size_t y) { return std::max(x, y); });
    const std::size_t truncations = std::max(a.truncations, b.truncations);
    a.size = std::max(least_size(a, truncations), least_size(b, truncations));
    a.truncations = truncations;
    return a;
  }

  u64 least_size(const View& view) const { return least_size(view, truncations_.size()); }
  Result<void> check_size(const View& view, u64 size) const {
    if (size >= least_size(view)) return {};
    return fail(Errc::stale, fmt::format("the file ends at {}, before {}", size, least_size(view)));
  }
  // A mapping has zeros behind the end of the file.
  Result<void> check_bytes(const View& view, u64 offset, const std::string& got,
                           bool is_mapped = false) const {
    for (u64 at = offset; at < offset + got.size(); ++at) {
      const bool may_be_zero = may_be_hole_.at(at) || (is_mapped && at >= view.size);
      const std::size_t oldest = std::max<std::size_t>(view.changes[at], may_be_zero ? 0 : 1);
      if (values_[at].find(got[at - offset], oldest) == std::string::npos)
        return fail(Errc::stale,
                    fmt::format("got {} from {} on, but byte {} must be one of {}", printable(got), offset,
                                at, printable(values_[at].substr(oldest))));
    }
    return {};
  }

 private:
  std::size_t add(u64 at, char value) { return (values_.at(at) += value).size() - 1; }
  u64 least_size(const View& view, std::size_t truncations) const {
    u64 size = view.size;
    for (std::size_t i = view.truncations; i < truncations; ++i) size = std::min(size, truncations_[i]);
    return size;
  }

  std::array<std::string, kMaxSize> values_;  // each byte's history, which begins with a hole
  std::array<bool, kMaxSize> may_be_hole_{};
  std::vector<u64> truncations_;
  View published_;
  u64 size_ = 0;
};

}  // namespace claudefs::access::fuse::testing
