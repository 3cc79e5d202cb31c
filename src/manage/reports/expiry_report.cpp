#include "manage/reports/expiry_report.h"

#include <algorithm>

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "manage/reports/text.h"

namespace claudefs::manage {
namespace {

struct CredentialWords {
  const char *noun, *remedy;
};
// In the order of meta::Credential.
constexpr CredentialWords kCredentialWords[] = {
    {"the certificate of client",
     "run `claudefs client renew` on that machine, or revoke the client if it is gone"},
    {"the certificate of", "renew it, and restart the gateway or reload the server"},
    {"the join token", "give its machines a new one, and run `claudefs client cancel-token`"},
    {"the API token", "give its program a new one, and revoke this one"}};

std::string expiry_subject(const meta::Expiry& expiry) {
  return fmt::format("{} {}", kCredentialWords[std::to_underlying(expiry.kind)].noun,
                     printable_path(expiry.name));
}

std::string expiry_time(const meta::Expiry& expiry) {
  constexpr u64 kLastPrintable = 253'402'300'799;  // the end of the year 9999
  return fmt::format("{:%F %R} UTC",
                     fmt::gmtime(static_cast<std::time_t>(std::min(expiry.until, kLastPrintable))));
}

}  // namespace

std::vector<meta::Expiry> ExpiryReport::earliest_of_each_kind() const {
  std::vector<meta::Expiry> out;
  for (const meta::Expiry& each : expiries)
    if (std::ranges::count(out, each.kind, &meta::Expiry::kind) == 0) out.push_back(each);
  return out;
}

bool ExpiryReport::serves_expired_certificate() const {
  return std::ranges::any_of(expiries, [this](const meta::Expiry& each) {
    return each.kind == meta::Credential::server_certificate && each.until <= now;
  });
}

std::string ExpiryReport::text() const {
  if (expiries.empty()) return "";
  return fmt::format("earliest expiry: {}, {}\n", expiry_time(expiries.front()),
                     expiry_subject(expiries.front()));
}

nlohmann::json ExpiryReport::json() const {
  nlohmann::json all = nlohmann::json::array();
  for (const meta::Expiry& each : earliest_of_each_kind())
    all.push_back({{"kind", meta::kCredentialNames.at(std::to_underlying(each.kind))},
                   {"name", each.name},
                   {"expires", each.until}});
  return all;
}

std::string expiry_alert(const meta::Expiry& expiry, u64 now) {
  const char* const remedy = kCredentialWords[std::to_underlying(expiry.kind)].remedy;
  if (expiry.until <= now)
    return fmt::format("{} expired on {}: {}", expiry_subject(expiry), expiry_time(expiry), remedy);
  return fmt::format("{} expires on {}: {}", expiry_subject(expiry), expiry_time(expiry), remedy);
}

}  // namespace claudefs::manage
