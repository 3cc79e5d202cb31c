#include "http/detail/parser.h"

#include <algorithm>
#include <cctype>

// We never define NDEBUG, and one of Beast's debug assertions is wrong: in Boost 1.81 an empty chunked body
// that arrives in pieces would abort the process.
#define BOOST_DISABLE_ASSERTS

#include <fmt/format.h>
#include <boost/beast/http/basic_parser.hpp>
#include <boost/beast/http/status.hpp>
#include <boost/version.hpp>

namespace claudefs::http::detail {
namespace {
namespace beast = boost::beast;

// Removes and returns what precedes the separator, and drops the separator.
std::string_view take_until(std::string_view& text, char separator) {
  const std::string_view head = text.substr(0, text.find(separator));
  text.remove_prefix(std::min(text.size(), head.size() + 1));
  return head;
}

Result<void> decode_target(std::string_view target, Request& request) {
  if (!target.starts_with('/')) return fail(Errc::invalid_argument, "the request target must begin with /");
  request.raw_path = take_until(target, '?');
  TRY_ASSIGN(request.path, percent_decode(request.raw_path, false));
  while (!target.empty()) {
    std::string_view pair = take_until(target, '&');
    TRY_ASSIGN(const std::string name, percent_decode(take_until(pair, '='), true));
    TRY_ASSIGN(request.query[name], percent_decode(pair, true));
  }
  return {};
}

class BeastParser final : public Parser, private beast::http::basic_parser<true> {
 public:
  explicit BeastParser(const Limits& limits) : limits_(limits) {
    header_limit(static_cast<u32>(limits.header_bytes));
    body_limit(limits.body_bytes);
  }

  Result<void> consume(std::string& input) override {
    std::string_view rest = input;
    const Result<void> outcome = parse(rest);
    input.erase(0, input.size() - rest.size());
    return outcome;
  }
  ParsedRequest& parsed() override { return parsed_; }

 private:
  using Text = beast::string_view;
  using Code = beast::error_code;

  Result<void> parse(std::string_view& input) {
    while (!is_done() && !input.empty()) {
      beast::error_code error;
      const std::size_t used = put(boost::asio::const_buffer(input.data(), input.size()), error);
      input.remove_prefix(used);
      const bool incomplete = error == beast::http::error::need_more;
      if (!parsed_.header_done) header_bytes_ += used;
      // Beast's own limit covers neither a header that arrives in pieces, nor chunk headers and trailers.
      const std::size_t framing = (parsed_.header_done ? 0 : header_bytes_) + (incomplete ? input.size() : 0);
      if (framing > limits_.header_bytes) return refusal(beast::http::error::header_limit);
      if (incomplete) break;
      if (error) return refusal(error);
      if (is_header_done() && !parsed_.header_done) TRY(finish_header());
    }
    parsed_.done = is_done();
    return {};
  }
  Result<void> refusal(const Code& error) const {
    if (error == beast::http::error::header_limit)
      return fail(Errc::name_too_long, fmt::format("the header is over {} bytes long", limits_.header_bytes));
    if (error == beast::http::error::body_limit)
      return fail(Errc::too_big, fmt::format("the body is over {} bytes long", limits_.body_bytes));
    return fail(Errc::invalid_argument, "malformed request: " + error.message());
  }
  Result<void> finish_header() {
    // A proxy in front might find the end of such a body elsewhere than we do.
    if (parsed_.request.headers.contains("transfer-encoding") &&
        !(chunked() && beast::iequals(parsed_.request.header("transfer-encoding"), "chunked")))
      return fail(Errc::invalid_argument, "the only supported Transfer-Encoding is chunked");
    TRY(decode_target(target_, parsed_.request));
    parsed_.keep_alive = parsed_.is_http_1_1 && keep_alive();
    parsed_.header_done = true;
    return {};
  }

  void on_request_impl(beast::http::verb, Text method, Text target, int version, Code&) override {
    parsed_.request.method = std::string(method);
    parsed_.is_http_1_1 = version == 11;
    target_ = std::string(target);
  }
  void on_field_impl(beast::http::field, Text name, Text value, Code&) override {
    if (parsed_.header_done) return;  // a trailer
    std::string key(name);
    for (char& c : key) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
    const auto [field, is_first] = parsed_.request.headers.try_emplace(std::move(key));
    field->second.append(is_first ? "" : ",").append(value.data(), value.size());
  }
#if BOOST_VERSION >= 109000  // before, trailers went to on_field_impl
  void on_trailer_field_impl(beast::http::field, Text, Text, Code&) override {}
#endif
  std::size_t on_body_impl(Text piece, Code&) override {
    parsed_.body.append(piece.data(), piece.size());
    return piece.size();
  }
  std::size_t on_chunk_body_impl(u64, Text piece, Code& error) override { return on_body_impl(piece, error); }
  void on_response_impl(int, Text, int, Code&) override {}
  void on_header_impl(Code&) override {}
  void on_body_init_impl(const boost::optional<u64>&, Code&) override {}
  void on_chunk_header_impl(u64, Text, Code&) override {}
  void on_finish_impl(Code&) override {}

  const Limits limits_;
  ParsedRequest parsed_;
  std::string target_;
  std::size_t header_bytes_ = 0;
};

}  // namespace

std::unique_ptr<Parser> Parser::create(const Limits& limits) { return std::make_unique<BeastParser>(limits); }

std::string_view reason_phrase(unsigned status) {
  return beast::http::obsolete_reason(beast::http::int_to_status(status));
}

}  // namespace claudefs::http::detail
