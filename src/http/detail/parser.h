// Parses one request incrementally, without I/O. Only parser.cpp includes Beast, which is slow to compile.
#pragma once

#include <memory>
#include <string>

#include "http/server.h"

namespace claudefs::http::detail {

struct ParsedRequest {
  Request request;
  std::string body;  // decoded bytes that the caller has not taken yet
  bool header_done = false;
  bool done = false;
  bool keep_alive = false;
  bool is_http_1_1 = false;
};

class Parser {
 public:
  static std::unique_ptr<Parser> create(const Limits& limits);
  virtual ~Parser() = default;
  // Removes what it has parsed from `input`; bytes of the next request stay there.
  // Errors, which are final: name_too_long (header), too_big (body), invalid_argument.
  virtual Result<void> consume(std::string& input) = 0;
  virtual ParsedRequest& parsed() = 0;
};

std::string_view reason_phrase(unsigned status);

}  // namespace claudefs::http::detail
