// Volume IDs, parameters and mount options. All are untrusted, and only what is checked here reaches a URL,
// a path or a command line.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "csi.pb.h"

namespace claudefs::csi {

namespace api = ::csi::v1;
using TextMap = google::protobuf::Map<std::string, std::string>;

inline constexpr const char* kDriverName = "csi.claudefs.io";
inline const std::string kOwnPrefix = "csi-";  // of the volumes and snapshots that the driver makes
inline constexpr std::string_view kLowerAndDigits = "abcdefghijklmnopqrstuvwxyz0123456789";

// NAME[:ID][/DIRECTORY]. With the ID, it never means a later volume of the same name.
struct Handle {
  std::string name;
  std::optional<std::uint64_t> id;
  std::string directory;
  static std::optional<Handle> parse(const std::string& text);
};

bool has_only(std::string_view text, std::string_view characters, std::string_view more = "");
std::optional<std::uint64_t> parse_count(std::string_view text);
// Takes a binary suffix, as in 5Gi or 5GiB. Errors: INVALID_ARGUMENT.
std::int64_t parse_quantity(const std::string& what, std::string_view text);
// Turns any name into one of at most 54 characters that a volume or snapshot can have.
std::string own_name(const std::string& requested);

// Returns why the driver cannot provide it, or "".
std::string objection_to(const api::VolumeCapability& capability);
void check_capability(const api::VolumeCapability& capability);
// The kubelet passes on only the first access mode of a claim. The attachment, which `context` describes, was
// made for all of them.
bool is_read_only(const api::VolumeCapability& capability, const TextMap& context = {});
inline constexpr const char* kWritableKey = "writable";

}  // namespace claudefs::csi
