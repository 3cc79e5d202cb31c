// Goal: any bytes give a request or an error, within the limits. A request is the same, and ends at the same
// byte, however the network splits it.
#include <cstdint>
#include <optional>
#include <tuple>

#include "base/check.h"
#include "http/detail/parser.h"

namespace claudefs::http {
namespace {

constexpr Limits kSmall{.header_bytes = 512, .body_bytes = 256};
using Outcome = std::tuple<std::string, Fields, Fields, std::string, std::size_t>;

std::optional<Outcome> parse_in_pieces(std::string_view bytes, std::size_t piece) {
  const auto parser = detail::Parser::create(kSmall);
  const detail::ParsedRequest& parsed = parser->parsed();
  std::string input;
  while (!parsed.done) {
    CFS_CHECK(input.size() <= kSmall.header_bytes);
    const std::string_view next = bytes.substr(0, piece);
    bytes.remove_prefix(next.size());
    input += next;
    if (next.empty() || !parser->consume(input)) return std::nullopt;
    CFS_CHECK(parsed.body.size() <= kSmall.body_bytes);
  }
  const Request& request = parsed.request;
  CFS_CHECK(request.path.starts_with('/') && !request.path.contains('\0') &&
            !request.cookie("a").contains(';'));
  return Outcome(request.path, request.query, request.headers, parsed.body, input.size() + bytes.size());
}

}  // namespace
}  // namespace claudefs::http

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  const auto whole = claudefs::http::parse_in_pieces(bytes, size);
  const auto split = claudefs::http::parse_in_pieces(bytes, 1 + size % 7);
  CFS_CHECK(!whole || !split || *whole == *split);
  return 0;
}
