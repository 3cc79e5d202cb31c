// Is an NFS server there? Its null procedure does nothing but answer (RFC 5531, RFC 1813).
#include <array>

#include "app/gateways/floating_address.h"

namespace claudefs::app {
namespace {

using namespace std::chrono_literals;
constexpr runtime::Duration kCallEvery = 1s;
constexpr runtime::Duration kAnswerWithin = 2s;

// All numbers are big-endian: a record of 40 bytes, the last one; a call with the id "claw"; RPC 2; NFS 3;
// procedure 0; no credentials.
constexpr std::string_view kNullCall{
    "\x80\0\0\x28"
    "claw\0\0\0\0\0\0\0\2\0\1\x86\xa3\0\0\0\3\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0",
    44};
constexpr std::string_view kAnswerBegins{"claw\0\0\0\1", 8};  // behind the length of the record

}  // namespace

struct ServiceWatch::Attempt {
  explicit Attempt(runtime::Executor& executor) : done(executor) {}
  std::unique_ptr<runtime::Stream> stream;
  bool is_late = false;
  bool is_answered = false;
  runtime::Event done;
};

runtime::Task<void> ServiceWatch::call(Attempt* attempt) {
  Result<std::unique_ptr<runtime::Stream>> connected = co_await env_.network().connect(address_).result();
  if (connected && !attempt->is_late) {
    attempt->stream = std::move(*connected);
    std::vector<Buffer> question;
    question.push_back(Buffer::copy_of(kNullCall));
    Result<void> sent = co_await attempt->stream->write(std::move(question)).result();
    std::array<std::byte, 12> answer{};
    std::size_t have = 0;
    while (sent && have < answer.size()) {
      const Result<std::size_t> got =
          co_await attempt->stream->read(MutableByteSpan(answer).subspan(have)).result();
      if (!got || *got == 0) break;
      have += *got;
    }
    const std::string_view text(reinterpret_cast<const char*>(answer.data()), answer.size());
    attempt->is_answered = have == answer.size() && text.substr(4) == kAnswerBegins;
  }
  attempt->done.set();
}

runtime::Task<void> ServiceWatch::run(runtime::Event* stopping) {
  runtime::Scope scope(env_.executor());
  while (!stopping->is_set()) {
    const runtime::Instant began = env_.now();
    Attempt attempt(env_.executor());
    scope.spawn(call(&attempt));
    if (!co_await attempt.done.wait_until(began + kAnswerWithin)) {
      attempt.is_late = true;
      if (attempt.stream != nullptr) attempt.stream->close();
      co_await attempt.done.wait();
    }
    if (attempt.is_answered) answered_at_ = env_.now();
    tried_.set();
    (void)co_await stopping->wait_until(began + kCallEvery);
  }
  co_await scope.join();
}

}  // namespace claudefs::app
