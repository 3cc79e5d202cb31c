// Copies of the metadata in the object store, as people name and see them. docs/tier.md
#pragma once

#include <string>
#include <string_view>

#include <nlohmann/json_fwd.hpp>

#include "node/metadata_copier.h"

namespace claudefs::manage {

std::string copy_time(meta::Hlc at);  // "2026-12-21T16:40:03", in this machine's time zone
// The end of the second, minute or day that the text names: "2026-12-21T16:40:03", "2026-12-21 16:40",
// "2026-12-21". So the copy that is meant is the newest one up to then. Errors: invalid_argument
Result<meta::Hlc> parse_copy_time(std::string_view text);
// "90m", "36h", "7d", in seconds. Errors: invalid_argument, with the option's name.
Result<u64> parse_span(std::string_view option, std::string_view text);
std::string span_text(u64 seconds);  // "3 min", "5 h", "7 days"

// "newest copy of the metadata: 40 s old", and why there is no newer one.
std::string newest_copy_text(const node::AskCopiesReply& copies, u64 now);  // `now`: seconds since 1970
std::string copies_text(const node::AskCopiesReply& copies, u64 now);
nlohmann::json copies_json(const node::AskCopiesReply& copies);

}  // namespace claudefs::manage
