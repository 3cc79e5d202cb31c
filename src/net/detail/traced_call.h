// A call whose reply brings the spans of the handler: docs/formats/rpc.md#traced-calls.
#pragma once

#include "net/rpc.h"
#include "runtime/trace.h"

namespace claudefs::net::detail {

struct TracedRequest {
  static constexpr u16 kMethod = 0x01c9;
  u16 method = 0;
  Buffer body;
  static auto fields(auto& self) { return field_list(self.method, self.body); }
};

struct TracedReply {
  Errc code = Errc::ok;
  std::string error;
  Buffer body;
  runtime::TraceRecord trace;
  static auto fields(auto& self) { return field_list(self.code, self.error, self.body, self.trace); }
};

}  // namespace claudefs::net::detail
