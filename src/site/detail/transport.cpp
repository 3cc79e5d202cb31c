#include "site/detail/transport.h"

#include <fmt/format.h>

#include <charconv>

#include "codec/compress.h"
#include "runtime/deadline.h"
#include "runtime/pacer.h"

namespace claudefs::site {
namespace {

using namespace std::chrono_literals;

constexpr std::string_view kMagic = "SITE/1 ";
constexpr std::size_t kPreambleBytes = kMagic.size() + 1 + 16;
constexpr u64 kMaxUnpackedBytes = 64 << 20;

struct Packed {
  codec::Compressor by = codec::Compressor::none;
  u64 plain_bytes = 0;
  static auto fields(auto& self) { return field_list(self.by, self.plain_bytes); }
};

Task<Result<std::string>> read_up_to(runtime::Stream* stream, std::string text, std::size_t size) {
  while (text.size() < size) {
    Buffer block = Buffer::allocate(size - text.size());
    const std::size_t got = co_await stream->read(block.mutable_span());
    if (got == 0)
      co_return fail(Errc::connection_lost,
                     "it closed the connection; is it a node or conduit of release 0.3 or later?");
    text += block.text().substr(0, got);
  }
  co_return text;
}

Task<void> pump(runtime::Stream* from, runtime::Stream* to, u64* bytes) {
  for (;;) {
    Buffer block = Buffer::allocate(128 << 10);
    const std::size_t got = (co_await from->read(block.mutable_span())).value_or(0);
    if (got == 0 || !co_await to->write(std::vector(1, block.slice(0, got)))) break;
    *bytes += got;
  }
  from->close();
  to->close();
}

class MeteredStream final : public runtime::Stream {
 public:
  MeteredStream(runtime::Env& env, StreamPtr under, std::shared_ptr<Traffic> traffic)
      : env_(env), under_(std::move(under)), traffic_(std::move(traffic)) {}

  Task<Result<std::size_t>> read(MutableByteSpan into) override {
    const std::size_t got = co_await under_->read(into.first(slice_of(into.size())));
    traffic_->received += got;
    co_await pace(&reads_, got);
    co_return got;
  }
  Task<Result<void>> write(std::vector<Buffer> pieces) override {
    for (Buffer rest = Buffer::join(pieces); !rest.empty();) {
      const std::size_t length = slice_of(rest.size());
      co_await pace(&writes_, length);
      co_await under_->write(std::vector(1, rest.slice(0, length)));
      traffic_->sent += length;
      rest = rest.slice(length);
    }
    co_return Result<void>();
  }
  void close() override { under_->close(); }
  std::string peer() const override { return under_->peer(); }

 private:
  std::size_t slice_of(std::size_t size) const {
    return traffic_->bandwidth == 0 ? size : std::min<u64>(size, traffic_->bandwidth / 16);
  }
  Task<void> pace(runtime::Pacer* pacer, u64 bytes) {
    const runtime::Instant due = pacer->reserve(env_.now(), bytes, traffic_->bandwidth).end;
    if (due > env_.now()) co_await env_.executor().sleep_until(due);
  }

  runtime::Env& env_;
  StreamPtr under_;
  std::shared_ptr<Traffic> traffic_;
  runtime::Pacer reads_{50ms}, writes_{50ms};
};

}  // namespace

Result<Preamble> parse_preamble(std::string_view text) {
  if (text.size() != kPreambleBytes || !text.starts_with(kMagic)) return fail(Errc::corrupt);
  Preamble preamble{Role{text[kMagic.size()]}};
  if (std::from_chars(text.end() - 16, text.end(), preamble.link, 16).ptr != text.end())
    return fail(Errc::corrupt);
  return preamble;
}

Task<Result<Preamble>> read_preamble(runtime::Env* env, runtime::Stream* stream, std::string received) {
  co_return parse_preamble(co_await runtime::with_deadline(
      env->executor(), env->now() + 5s, read_up_to(stream, std::move(received), kPreambleBytes)));
}

Task<Result<void>> send_verdict(runtime::Stream* stream, Verdict verdict) {
  return stream->write({Buffer::adopt(std::string(1, static_cast<char>(verdict)))});
}

Task<Result<StreamPtr>> send_preamble(runtime::Env* env, std::string address, Preamble preamble) {
  StreamPtr stream = co_await runtime::with_deadline(env->executor(), env->now() + 3s,
                                                     env->network().connect(std::move(address)));
  co_await stream->write(std::vector(
      1, Buffer::adopt(fmt::format("{}{}{:016x}", kMagic, static_cast<char>(preamble.role), preamble.link))));
  co_return stream;
}

Task<Result<StreamPtr>> dial(runtime::Env* env, std::string address, Preamble preamble) {
  StreamPtr stream = co_await send_preamble(env, std::move(address), preamble);
  const std::string answer = co_await runtime::with_deadline(env->executor(), env->now() + kDialTimeout,
                                                             read_up_to(stream.get(), "", 1));
  switch (Verdict{answer.front()}) {
    case Verdict::accepted:
      co_return stream;
    case Verdict::unknown:
      co_return fail(Errc::not_found,
                     "it does not know this pair; if it was unpaired there, unpair here too");
    case Verdict::restored:
      co_return fail(Errc::unavailable, "it was restored from a backup; run `claudefs site resume` there");
    case Verdict::unavailable:
      co_return fail(Errc::unavailable, "the other site is not ready, or has not dialled the conduit");
  }
  co_return fail(Errc::unsupported, "it is neither a node nor a conduit");
}

Task<void> splice(runtime::Env* env, StreamPtr one, StreamPtr other, u64* bytes) {
  runtime::Scope pumps(env->executor());
  pumps.spawn(pump(one.get(), other.get(), bytes));
  pumps.spawn(pump(other.get(), one.get(), bytes));
  co_await pumps.join();
}

StreamPtr metered(runtime::Env& env, StreamPtr stream, std::shared_ptr<Traffic> traffic) {
  return std::make_unique<MeteredStream>(env, std::move(stream), std::move(traffic));
}

net::Reply pack_reply(const Buffer& message) {
  constexpr std::size_t kMaxForZstd = 1 << 20;  // more would hold up the reactor
  const bool is_small = message.size() <= kMaxForZstd;
  Buffer packed = Buffer::allocate(codec::compressed_room(message.size()));
  const codec::Compression how{is_small ? codec::Compressor::zstd : codec::Compressor::lz4, 1};
  const std::size_t length = codec::compress(how, message, packed.mutable_span());
  if (length == 0) return {wire::encode(Packed{}), message};
  return {wire::encode(Packed{how.by, message.size()}), packed.slice(0, length)};
}

Result<Buffer> unpack_reply(const net::Reply& reply) {
  TRY_ASSIGN(const Packed packed, wire::decode<Packed>(reply.body));
  if (packed.by == codec::Compressor::none) return reply.payload;
  if (packed.plain_bytes > kMaxUnpackedBytes)
    return fail(Errc::too_big, "a reply of the other site exceeds 64 MiB");
  Buffer message = Buffer::allocate(packed.plain_bytes);
  TRY((packed.by == codec::Compressor::zstd ? codec::decompress_zstd : codec::decompress_lz4)(
      reply.payload, message.mutable_span()));
  return message;
}

// A reply may wait long behind others on a capped link. The connection notices a silent peer by itself.
Task<Result<Buffer>> Remote::call_raw(u16 method, Buffer body) const {
  if (!is_open())
    co_return fail(Errc::unavailable, "the other site is not connected; see `claudefs site status`");
  co_return unpack_reply(co_await link->call(method, std::move(body), Buffer(), 30min));
}

}  // namespace claudefs::site
