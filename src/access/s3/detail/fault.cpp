#include "access/s3/detail/fault.h"

#include "base/ids.h"

namespace claudefs::access::s3 {
namespace {

constexpr unsigned kStatusOffset = 1000;  // above every Errc

}  // namespace

std::unexpected<Error> refuse(unsigned status, std::string_view code, std::string_view message) {
  return fail(static_cast<Errc>(kStatusOffset + status), fmt::format("{} {}", code, message));
}

Fault fault_of(const Error& error) {
  if (const auto number = static_cast<unsigned>(error.code); number >= kStatusOffset) {
    const std::size_t space = error.text.find(' ');
    return {number - kStatusOffset, error.text.substr(0, space), error.text.substr(space + 1)};
  }
  const std::string text = error.text.empty() ? std::string(name_of(error.code)) : error.text;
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
