// Connections between sites: a plain preamble that routes, then mutual TLS from end to end.
#pragma once

#include "net/link.h"
#include "runtime/sync.h"
#include "site/object.h"

namespace claudefs::site {

using StreamPtr = std::unique_ptr<runtime::Stream>;

// On the wire: never renumber.
enum class Role : char { initiator = 'i', acceptor = 'a', forwarded = 'f' };
enum class Verdict : char { accepted = 'y', unknown = 'n', unavailable = 'u', restored = 'r' };

struct Preamble {
  Role role = Role::initiator;
  u64 link = 0;
};
inline constexpr runtime::Duration kDialTimeout = std::chrono::seconds(15);

Result<Preamble> parse_preamble(std::string_view text);
Task<Result<Preamble>> read_preamble(runtime::Env* env, runtime::Stream* stream, std::string received);
Task<Result<void>> send_verdict(runtime::Stream* stream, Verdict verdict);
Task<Result<StreamPtr>> send_preamble(runtime::Env* env, std::string address, Preamble preamble);
// Also waits for the verdict. Errors: not_found, if the other end does not know the link.
Task<Result<StreamPtr>> dial(runtime::Env* env, std::string address, Preamble preamble);
// Copies in both directions until one ends.
Task<void> splice(runtime::Env* env, StreamPtr one, StreamPtr other, u64* bytes);

struct Traffic {
  u64 bandwidth = 0;
  bool paused = false;
  u64 sent = 0, received = 0;
};
StreamPtr metered(runtime::Env& env, StreamPtr stream, std::shared_ptr<Traffic> traffic);

// Replies are compressed.
net::Reply pack_reply(const Buffer& message);
Result<Buffer> unpack_reply(const net::Reply& reply);

// The present connection of a pair, if there is one.
struct Remote {
  bool is_open() const { return link && link->is_open(); }
  // Errors: unavailable or connection_lost, and the handler's.
  Task<Result<Buffer>> call_raw(u16 method, Buffer body) const;
  template <class M>
  Task<Result<typename M::Reply>> call(M request) const {
    co_return wire::decode<typename M::Reply>(co_await call_raw(M::kMethod, wire::encode(request)));
  }
  std::unique_ptr<net::Link> link;
};

}  // namespace claudefs::site
