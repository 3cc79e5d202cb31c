#include "objects/signed_gets.h"

#include <fmt/format.h>

#include "objects/detail/refusal.h"

namespace claudefs::objects {

using namespace std::chrono_literals;
using runtime::Task;

namespace {

class HttpGets final : public SignedGets {
 public:
  explicit HttpGets(runtime::Env& env) : env_(env) {}

  Task<Result<Buffer>> get(SignedGet what, u64 length, runtime::OnPart on_part) override {
    const std::shared_ptr<runtime::Http> http = co_await http_for(what.authorities);
    runtime::HttpRequest request{.method = "GET", .url = std::move(what.url), .fields = {}, .body = {}};
    for (SignedGet::Field& field : what.header)
      request.fields.push_back({std::move(field.name), std::move(field.value)});
    request.on_part = std::move(on_part);
    request.reply_most = std::max<std::size_t>(length, 64_KiB);  // an error has a text
    const runtime::HttpReply reply = co_await http->send(std::move(request));
    if (detail::is_missing_object(reply))
      co_return fail(Errc::stale, "the object store does not have the object any more");
    // A store may answer with 200 when all of an object was asked for.
    if (reply.status != 206 && reply.status != 200)
      co_return fail(Errc::unavailable, fmt::format("the object store answers with status {}", reply.status));
    if (reply.body.size() != length)
      co_return fail(Errc::unavailable, fmt::format("the object store answers with {} bytes instead of {}",
                                                    reply.body.size(), length));
    co_return reply.body;
  }

 private:
  Result<std::shared_ptr<runtime::Http>> http_for(const std::string& authorities) {
    if (http_ == nullptr || authorities != authorities_) {
      TRY_ASSIGN(http_, runtime::Http::create(
                            env_, {.connect_within = 3s, .silent_for = 10s, .authorities = authorities}));
      authorities_ = authorities;
    }
    return http_;
  }

  runtime::Env& env_;
  std::shared_ptr<runtime::Http> http_;
  std::string authorities_;
};

}  // namespace

std::unique_ptr<SignedGets> open_signed_gets(runtime::Env& env) { return std::make_unique<HttpGets>(env); }

}  // namespace claudefs::objects
