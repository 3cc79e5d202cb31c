// The text of a cluster's secret: CURRENT[,RETIRED...][+NEXT]. docs/formats/cluster-spec.md
#pragma once

#include <ranges>
#include <string>
#include <string_view>
#include <vector>

namespace claudefs {

class ClusterSecrets {
 public:
  explicit ClusterSecrets(std::string_view text) : text_(text) {}  // `text` outlives it

  // Admits peers, and seals new data.
  std::string_view current() const { return text_.substr(0, text_.find_first_of(",+")); }
  // During a replacement it admits peers too. Otherwise it is empty.
  std::string_view next() const { return text_.contains('+') ? text_.substr(text_.find('+') + 1) : ""; }
  std::string_view newest() const { return next().empty() ? current() : next(); }
  std::string_view original() const { return without_next().substr(without_next().rfind(',') + 1); }
  // Any of these may have sealed stored data. The current one comes first.
  std::vector<std::string> all() const {
    std::vector<std::string> out;
    for (const auto secret : std::views::split(without_next(), ','))
      out.emplace_back(secret.begin(), secret.end());
    if (out.empty()) out.emplace_back();
    if (text_.contains('+')) out.emplace_back(next());
    return out;
  }

  // The texts for the two steps of a replacement.
  std::string with_next(const std::string& secret) const {
    return std::string(without_next()) + "+" + secret;
  }
  std::string with_current_retired() const { return std::string(next()) + "," + std::string(without_next()); }

 private:
  std::string_view without_next() const { return text_.substr(0, text_.find('+')); }

  std::string_view text_;
};

}  // namespace claudefs
