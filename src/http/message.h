// HTTP requests and responses, as handlers see them.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/buffer.h"
#include "base/ids.h"
#include "runtime/task.h"

namespace claudefs::http {

// Returns the next piece of a body, or an empty buffer at its end.
using BodyStream = std::function<runtime::Task<Result<Buffer>>()>;
using Fields = std::map<std::string, std::string, std::less<>>;

struct Request {
  std::string method;  // a HEAD request arrives as GET; the server drops the response's body
  bool is_head = false;
  std::string path;      // percent-decoded
  std::string raw_path;  // as sent
  Fields query;          // percent-decoded
  Fields headers;        // names in lower case; repeated fields are joined with ","
  std::string peer;
  // Valid until the handler returns. Errors: too_big, invalid_argument, connection_lost.
  BodyStream body;

  // These return an empty string for what is missing.
  std::string_view header(std::string_view name) const;
  std::string_view parameter(std::string_view name) const;
  std::string_view cookie(std::string_view name) const;
  std::string_view bearer_token() const;
};

struct Response {
  unsigned status = 200;
  std::vector<std::pair<std::string, std::string>> headers;
  Buffer body;
  BodyStream stream;                 // if set, it is sent instead of `body`; an error aborts the connection
  std::optional<u64> stream_length;  // without it, the stream is sent in chunks
};

Response make_response(unsigned status, std::string body,
                       std::string content_type = "text/plain; charset=utf-8");
runtime::Task<Result<std::string>> read_all(BodyStream body);
// Errors: invalid_argument, also for %00.
Result<std::string> percent_decode(std::string_view text, bool plus_is_space);
// Takes the same time wherever the two differ.
bool is_same_secret(std::string_view a, std::string_view b);

}  // namespace claudefs::http
