#include "http/message.h"

#include <algorithm>

#include <openssl/crypto.h>

#include "base/percent_encode.h"
#include "net/certificates.h"

namespace claudefs::http {
namespace {

std::string_view value_in(const Fields& fields, std::string_view name) {
  const auto found = fields.find(name);
  return found == fields.end() ? std::string_view() : std::string_view(found->second);
}

}  // namespace

std::string_view Request::header(std::string_view name) const { return value_in(headers, name); }
std::string_view Request::parameter(std::string_view name) const { return value_in(query, name); }

std::string_view Request::cookie(std::string_view name) const {
  for (std::string_view rest = header("cookie"); !rest.empty();) {
    const std::string_view pair = rest.substr(0, rest.find(';'));
    if (pair.starts_with(name) && pair.find('=') == name.size()) return pair.substr(name.size() + 1);
    rest.remove_prefix(std::min(rest.size(), rest.find_first_not_of("; ", pair.size())));
  }
  return {};
}

std::string_view Request::bearer_token() const {
  constexpr std::string_view kScheme = "Bearer ";
  const std::string_view value = header("authorization");
  return value.starts_with(kScheme) ? value.substr(kScheme.size()) : std::string_view();
}

Response make_response(unsigned status, std::string body, std::string content_type) {
  Response response{.status = status, .body = Buffer::adopt(std::move(body))};
  response.headers.emplace_back("Content-Type", std::move(content_type));
  return response;
}

runtime::Task<Result<std::string>> read_all(BodyStream body) {
  std::string all;
  for (;;) {
    const Buffer piece = co_await body();
    if (piece.empty()) co_return all;
    all += piece.text();
  }
}

Result<std::string> percent_decode(std::string_view text, bool plus_is_space) {
  std::optional<std::string> decoded = try_percent_decode(text, plus_is_space);
  if (!decoded || text.contains("%00"))
    return fail(Errc::invalid_argument, "the URL has an invalid escape: write % as %25");
  return std::move(*decoded);
}

bool is_same_secret(std::string_view a, std::string_view b) {
  const auto first = net::sha256(as_bytes(a)), second = net::sha256(as_bytes(b));
  return CRYPTO_memcmp(first.data(), second.data(), first.size()) == 0;
}

}  // namespace claudefs::http
