#include "meta/detail/dry_run.h"

#include <algorithm>

namespace claudefs::meta {

std::optional<std::string> DryRun::get(std::string_view key) const {
  const auto at = written_.find(key);
  return at != written_.end() ? at->second : state_.get(key);
}

void DryRun::scan(std::string_view prefix, std::string_view first,
                  const std::function<bool(std::string_view, std::string_view)>& visit) const {
  auto own = written_.lower_bound(std::max(prefix, first));
  bool goes_on = true;
  const auto visit_written_before = [&](std::optional<std::string_view> end) {
    for (; goes_on && own != written_.end() && own->first.starts_with(prefix) && (!end || own->first < *end);
         ++own)
      if (own->second)
        goes_on = visit(own->first, std::string(*own->second));  // the visitor may write this row
  };
  state_.scan(prefix, first, [&](std::string_view key, std::string_view value) {
    visit_written_before(key);
    if (goes_on && !written_.contains(key)) goes_on = visit(key, value);
    return goes_on;
  });
  visit_written_before(std::nullopt);
}

}  // namespace claudefs::meta
