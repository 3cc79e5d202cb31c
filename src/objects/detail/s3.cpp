#include "objects/s3.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "base/log.h"
#include "base/percent_encode.h"
#include "objects/detail/refusal.h"
#include "objects/detail/signature.h"
#include "objects/s3_client.h"
#include "runtime/backoff.h"

namespace claudefs::objects {
namespace {

using runtime::Duration;
using runtime::HttpReply;
using runtime::HttpRequest;
using runtime::Task;
using namespace std::chrono_literals;

constexpr Duration kFirstWait = 200ms;
constexpr Duration kLongestWait = 20s;
constexpr runtime::Jitter kWaitJitter{.low = 50, .high = 100};

// Without a default port: libcurl leaves that out of the Host header, which is signed.
std::string host_of(std::string_view endpoint) {
  const std::string_view default_port = endpoint.starts_with("https://") ? ":443" : ":80";
  if (endpoint.ends_with(default_port)) endpoint.remove_suffix(default_port.size());
  return std::string(endpoint.substr(endpoint.find("://") + 3));
}

class S3Store final : public ObjectStore, public S3Client {
 public:
  S3Store(runtime::Env& env, runtime::Http& http, S3Options options,
          std::function<S3Credentials()> credentials)
      : env_(env), http_(http), options_(std::move(options)), credentials_(std::move(credentials)) {
    const std::string host = host_of(options_.endpoint);
    // A wildcard certificate does not cover a bucket name with dots.
    const bool in_host = options_.bucket_in == BucketIn::host ||
                         (options_.bucket_in == BucketIn::any && host.ends_with(".amazonaws.com") &&
                          !options_.bucket.contains('.'));
    host_ = in_host ? fmt::format("{}.{}", options_.bucket, host) : host;
    scheme_ = options_.endpoint.substr(0, options_.endpoint.find("://") + 3);
    path_ = in_host ? "/" : fmt::format("/{}/", options_.bucket);
  }

  Task<Result<void>> put(std::string name, std::vector<Buffer> content) override {
    HttpRequest request{.method = "PUT", .url = {}, .fields = {}, .body = std::move(content)};
    const HttpReply reply = co_await send(std::move(name), std::move(request));
    co_return Result<void>();
  }
  Task<Result<Buffer>> get(std::string name, u64 offset, u64 length) override {
    if (length == 0) co_return Buffer();
    HttpRequest request = get_request(offset, length);
    request.reply_most = std::max<std::size_t>(length, 64_KiB);
    const HttpReply reply = co_await send(std::move(name), std::move(request));
    // A store may answer with the whole object, but only when all of it was asked for.
    if (reply.status == 200 && offset != 0)
      co_return fail(Errc::unsupported,
                     fmt::format("{}: the store does not know ranges of objects", options_.endpoint));
    co_return reply.body.slice(0, std::min<u64>(length, reply.body.size()));
  }
  Task<Result<void>> remove(std::string name) override {
    HttpRequest request{.method = "DELETE", .url = {}, .fields = {}, .body = {}};
    const Result<HttpReply> reply = co_await send(std::move(name), std::move(request)).result();
    if (!reply && reply.error().code != Errc::not_found) co_return fail(reply.error());
    if (reply && reply->field("x-amz-delete-marker") == "true" && options_.on_delete_marker)
      options_.on_delete_marker();
    co_return Result<void>();
  }
  Result<SignedGet> sign_get(std::string name, u64 offset, u64 length) override {
    const std::string path = percent_encode(path_ + options_.prefix + name, "/");
    HttpRequest request = get_request(offset, length);
    detail::sign(request, host_, path, detail::hash_of({}), credentials_(), options_.region, env_.wall_now());
    SignedGet out{scheme_ + host_ + path, {}, options_.authorities};
    for (runtime::HttpField& field : request.fields)
      out.header.push_back({std::move(field.name), std::move(field.value)});
    return out;
  }
  Task<Result<HttpReply>> request(std::string key, S3Query query, HttpRequest request) override {
    return send(std::move(key), std::move(request), text_of(query));
  }

 private:
  static std::string text_of(const S3Query& query) {
    std::string text;
    for (const auto& [name, value] : query)
      text += (text.empty() ? "" : "&") + name + "=" + percent_encode(value);
    return text;
  }
  static HttpRequest get_request(u64 offset, u64 length) {
    HttpRequest request{.method = "GET", .url = {}, .fields = {}, .body = {}};
    // Some stores take a 0 at the end of a range for no end, and send the whole object.
    const u64 last = std::max<u64>(offset + length - 1, 1);
    request.fields.push_back({"range", fmt::format("bytes={}-{}", offset, last)});
    return request;
  }
  // Makes the request again until it has a definite answer.
  Task<Result<HttpReply>> send(std::string name, HttpRequest request, std::string query = {}) {
    const std::string path = percent_encode(path_ + options_.prefix + name, "/");
    request.url = scheme_ + host_ + path + (query.empty() ? "" : "?" + query);
    std::string hash = detail::hash_of({});
    if (!request.body.empty()) co_await env_.offload().run([&] { hash = detail::hash_of(request.body); });
    const runtime::Instant end = env_.now() + options_.try_for;
    runtime::Backoff backoff(kFirstWait, kLongestWait);
    bool lacks_md5 = request.method == "PUT";
    for (;;) {
      if (needs_md5_ && std::exchange(lacks_md5, false)) co_await add_md5(request);
      HttpRequest signed_one = request;
      detail::sign(signed_one, host_, path, hash, credentials_(), options_.region, env_.wall_now(), query);
      Result<HttpReply> reply = co_await http_.send(std::move(signed_one)).result();
      if (reply && reply->status >= 200 && reply->status < 300) co_return reply;
      if (reply && lacks_md5 && detail::demands_checksum(*reply)) {
        needs_md5_ = true;
        continue;
      }
      const Error why = reply ? detail::error_of(*reply, request, options_) : reply.error();
      const bool again =
          why.code == Errc::unavailable || why.code == Errc::timed_out || why.code == Errc::connection_lost;
      const Duration next =
          std::max(reply ? detail::wait_of(*reply) : Duration(), backoff.next(env_.random(), kWaitJitter));
      if (!again) co_return fail(why);
      if (env_.now() + next >= end) co_return fail(Errc::unavailable, why.text);
      log::debug("objects", "a request is made again", {log::kv("error", why.text)});
      co_await env_.executor().sleep(next);
    }
  }

  Task<void> add_md5(HttpRequest& request) {
    std::string digest;
    co_await env_.offload().run([&] { digest = detail::content_md5(request.body); });
    if (!digest.empty()) request.fields.push_back({"content-md5", std::move(digest)});
  }

  // So that many who were refused at once do not come back at once.
  runtime::Env& env_;
  runtime::Http& http_;
  const S3Options options_;
  const std::function<S3Credentials()> credentials_;
  std::string scheme_, host_, path_;
  bool needs_md5_ = false;  // MD5 is slow, so only buckets that demand it get it
};

}  // namespace

Result<void> check_options(const S3Options& options) {
  const auto bad = [](std::string text) { return fail(Errc::invalid_argument, std::move(text)); };
  const bool has_scheme = options.endpoint.starts_with("https://") || options.endpoint.starts_with("http://");
  const std::string host = has_scheme ? host_of(options.endpoint) : "";
  if (host.empty() || host.find_first_of("/?#@ ") != std::string::npos)
    return bad(
        fmt::format("the endpoint must be https://HOST or https://HOST:PORT, not \"{}\"", options.endpoint));
  constexpr std::string_view kInBucket = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_";
  if (options.bucket.empty() || options.bucket.find_first_not_of(kInBucket) != std::string::npos)
    return bad(fmt::format("\"{}\" is no name of a bucket", options.bucket));
  // HTTP clients and proxies remove such components after the path was signed.
  if (const std::string path = "/" + options.prefix; path.contains("/./") || path.contains("/../"))
    return bad(fmt::format("--prefix {}: leave out the components \".\" and \"..\"", options.prefix));
  return {};
}

std::unique_ptr<ObjectStore> open_s3(runtime::Env& env, runtime::Http& http, S3Options options,
                                     std::function<S3Credentials()> credentials) {
  return std::make_unique<S3Store>(env, http, std::move(options), std::move(credentials));
}

std::unique_ptr<S3Client> open_s3_client(runtime::Env& env, runtime::Http& http, S3Options options,
                                         std::function<S3Credentials()> credentials) {
  return std::make_unique<S3Store>(env, http, std::move(options), std::move(credentials));
}

}  // namespace claudefs::objects
