#include "access/s3/detail/fault.h"

#include "access/s3/catalog.h"
#include "base/ids.h"

namespace claudefs::access::s3 {
namespace {

constexpr unsigned kStatusOffset = 1000;  // above every Errc

// The file system's messages are written for the administrator of a mount.
std::string message_for_s3(const Error& error) {
  const std::string& text = error.text;
  if (text.empty()) return std::string(name_of(error.code));
  if (error.code == Errc::timed_out || error.code == Errc::unavailable)
    return fmt::format("the cluster does not answer; see `claudefs status` ({})", text);
  if (const std::size_t verb = text.find(" has reached");
      error.code == Errc::quota_exceeded && text.starts_with("directory ") && verb != std::string::npos)
    return "the quota of a directory that holds this key" + text.substr(verb);
  if (error.code != Errc::stale || !text.ends_with("; unmount it")) return text;
  const bool is_catalog = text.contains(fmt::format("'{}'", kCatalogVolume));
  return text.substr(0, text.rfind(';')) +
         (is_catalog ? ", with all buckets and keys; add them again and restart the gateway" : "");
}

}  // namespace

std::unexpected<Error> refuse(unsigned status, std::string_view code, std::string_view message) {
  return fail(static_cast<Errc>(kStatusOffset + status), fmt::format("{} {}", code, message));
}

Fault fault_of(const Error& error) {
  if (const auto number = static_cast<unsigned>(error.code); number >= kStatusOffset) {
    const std::size_t space = error.text.find(' ');
    return {number - kStatusOffset, error.text.substr(0, space), error.text.substr(space + 1)};
  }
  const std::string text = message_for_s3(error);
  switch (error.code) {
    case Errc::access_denied:
    case Errc::not_permitted:
    case Errc::read_only:
      return {403, "AccessDenied", text};
    case Errc::quota_exceeded:
      return {403, "QuotaExceeded", text};
    case Errc::no_space:
      return {507, "InsufficientStorage", text};
    case Errc::too_many_links:
      return {400, "InvalidRequest", text};
    case Errc::not_found:  // something vanished during the request
    case Errc::stale:
    case Errc::busy:
      return {503, "SlowDown", text};
    default:
      return is_retryable(error.code) ? Fault{503, "ServiceUnavailable", text}
                                      : Fault{500, "InternalError", text};
  }
}

}  // namespace claudefs::access::s3
