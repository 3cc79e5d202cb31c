// Goal: no request line or header crashes a parser, passes the signature check, or names a path outside its
// bucket. Input: the path, then lines NAME=VALUE, each of which becomes a header and a parameter.
#include <cstdint>

#include "access/s3/detail/routes.h"
#include "access/s3/detail/text.h"
#include "base/base64.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace claudefs;
  using namespace access::s3;
  const auto lines = split({reinterpret_cast<const char*>(data), size}, '\n');
  http::Request request{.method = size % 2 == 0 ? "GET" : "PUT", .path = "/" + std::string(lines.front())};
  request.raw_path = request.path;
  for (const std::string_view line : lines) {
    const std::string name(line.substr(0, line.find('='))), value(line.substr(line.find('=') + 1));
    request.headers[name] = request.query[name] = value;
    if (const auto range = parse_range(value, 1000).value_or(std::nullopt))
      CFS_CHECK(range->length != 0 && range->offset + range->length <= 1000);
    (void)parse_http_date(value);
    CFS_CHECK(value.empty() || from_base64(to_base64(value)) == value);
  }
  const Address address = address_of(request, {"s3.test"});
  CFS_CHECK(!check_key(address.key) || !("/" + address.key + "/").contains("/../"));
  if (const Result<Claim> claim = parse_claim(request))
    CFS_CHECK(!verify_claim(*claim, request, address.resource, "secret", claim->signed_at));
  (void)find_route(request, address);
  (void)record_from_headers(request);
  (void)declared_checksum(request.headers);
  (void)check_read_conditions(request, "", Object());
  return 0;
}
