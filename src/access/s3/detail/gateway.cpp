#include "access/s3/gateway.h"

#include <algorithm>

#include "access/s3/detail/further_volumes.h"
#include "access/s3/detail/housekeeping.h"
#include "access/s3/detail/routes.h"
#include "access/s3/detail/text.h"
#include "admin/histogram.h"
#include "base/log.h"
#include "runtime/batched_posts.h"

namespace claudefs::access::s3 {
namespace {

constexpr u64 kMaxDocumentBytes = 4_MiB;
constexpr u32 kNobody = UINT32_MAX - 1;  // not 65534, which owns the files of squashed NFS users
constexpr int kStaleAttempts = 8;
constexpr runtime::Duration kKeepAliveInterval = std::chrono::seconds(10);

struct Exchange {
  Exchange(Context& context, http::Request request)
      : call{context, std::move(request)}, began(context.env.now()), answered(context.env.executor()) {}
  Call call;
  const Route* route = nullptr;
  Headers cors;
  std::string id;
  runtime::Instant began;
  runtime::Event answered;
  std::optional<http::Response> response;
  bool needs_main = false;  // then the response is not sent
};
using ExchangePtr = std::shared_ptr<Exchange>;

// Presigned URLs carry some headers in the query. Not the checksum, which SDKs compute without the body.
void hoist_parameters(http::Request& request) {
  for (const auto& [name, value] : request.query) {
    const std::string header = lower_case(name);
    const bool is_token = header.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-_.") == header.npos;
    if (is_token && (header.starts_with("x-amz-") || header == "content-type" || header == "content-md5") &&
        (!header.starts_with("x-amz-checksum-") || header == "x-amz-checksum-mode"))
      request.headers.emplace(header, value);
  }
}

Task<Result<void>> authenticate(Call& call, std::string resource) {
  if (is_unsigned(call.request)) {
    // With response-content-type, a link could make a browser run any public object as a page.
    const auto overrides = [](const auto& parameter) { return parameter.first.starts_with("response-"); };
    if (call.request.method != "GET" || call.bucket_name.empty() ||
        std::ranges::any_of(call.request.query, overrides))
      co_return guest_refused();
    call.is_anonymous = true;
    call.access_key = {.user = "anonymous", .caller = {kNobody, kNobody, {}}, .read_only = true};
    co_return Result<void>();
  }
  const Claim claim = co_await parse_claim(call.request);
  std::optional<AccessKey> key = co_await call.context.catalog.find_key(claim.access_key);
  if (!key) co_return refuse(403, "InvalidAccessKeyId", "the access key does not exist");
  const i64 now = seconds_of(call.context.env.wall_now());
  call.signer = co_await verify_claim(claim, call.request, resource, key->secret, now);
  call.access_key = std::move(*key);
  if (claim.kind != Claim::Kind::header) hoist_parameters(call.request);
  co_return Result<void>();
}

Task<Result<void>> enter_bucket(Call& call, const Route& route) {
  Result<OpenBucket> opened = co_await open_bucket(call.context, call.bucket_name, call.access_key).result();
  if (call.is_anonymous && !opened && fault_of(opened.error()).status == 404) co_return guest_refused();
  Wanted wanted{route.action, call.key, call.parameter("versionId")};
  call.bucket.emplace(co_await authorize(call, co_await std::move(opened), std::move(wanted)));
  co_return Result<void>();
}

Task<Result<void>> read_document(Call& call, const Route& route) {
  const Payload::Options options{.max_bytes = kMaxDocumentBytes,
                                 .ignore_checksum_header = route.has(Route::kObjectChecksum)};
  const auto payload = co_await Payload::open(call.context.env, call.request, call.signer, options);
  for (;;) {
    const Buffer block = co_await payload->next();
    if (block.empty()) co_return Result<void>();
    call.document += block.text();
  }
}

// Like S3, sends white space so that the client does not time out. An error then arrives in the body.
Task<Result<Buffer>> next_of_slow_response(ExchangePtr exchange, bool is_first) {
  if (is_first) co_return Buffer::copy_of(kXmlDeclaration);
  if (!co_await exchange->answered.wait_until(exchange->call.context.env.now() + kKeepAliveInterval))
    co_return Buffer::copy_of(" ");
  const Buffer body = std::exchange(exchange->response->body, Buffer());
  // SDKs look for such an error only after a change. A listing would look empty, so it is cut off.
  if (exchange->response->status != 200 && exchange->call.request.method == "GET")
    co_return fail(Errc::cancelled);
  co_return body.slice(std::min(body.size(), kXmlDeclaration.size()));
}

void log_request(const Exchange& exchange, const char* operation, unsigned status, const std::string& error) {
  const bool is_server_error = status >= 500 && status != 501;
  if (!is_server_error && !log::enabled(log::Level::debug)) return;
  const Call& call = exchange.call;
  const std::initializer_list<log::Field> fields = {
      log::kv("id", exchange.id),         log::kv("operation", operation),
      log::kv("status", status),          log::kv("bucket", call.bucket_name),
      log::kv("key", call.key),           log::kv("user", call.access_key.user),
      log::kv("peer", call.request.peer), log::kv("error", error)};
  if (is_server_error)
    log::warn("s3", "a request got a server error", fields);
  else
    log::debug("s3", "request", fields);
}

client::OperationClass class_of(const Route& route, bool is_head) {
  using Class = client::OperationClass;
  if (is_head) return Class::stat;
  if (route.has(Route::kStreamsBody)) return Class::write;
  if (route.method == "DELETE" || route.subresource == "delete") return Class::remove;
  if (route.method != "GET") return Class::other;
  if (route.has(Route::kMayBeSlow)) return Class::readdir;
  return route.run == get_object ? Class::read : Class::stat;
}

// A download may take hours, so each of its blocks counts as a read.
Task<Result<Buffer>> next_recorded_block(Context* context, const client::FileSystem* files, u32 uid,
                                         Task<Result<Buffer>> next) {
  const runtime::Instant began = context->env.now();
  Result<Buffer> block = co_await std::move(next).result();
  if (block && !block->empty())
    context->volumes.record(*files,
                            {client::OperationClass::read, uid, block->size(), context->env.now() - began});
  co_return block;
}

void record_load(const Exchange& exchange, http::Response& response) {
  const Call& call = exchange.call;
  if (!call.bucket) return;
  const client::FileSystem* const files = call.bucket->reads().identity();
  client::OperationSample sample{class_of(*exchange.route, call.request.is_head), call.bucket->caller.uid, 0,
                                 call.context.env.now() - exchange.began};
  if (response.status < 300 && sample.operation == client::OperationClass::write) {
    const std::string_view decoded = call.request.header("x-amz-decoded-content-length");
    sample.bytes =
        parse_number(decoded.empty() ? call.request.header("content-length") : decoded).value_or(0);
  } else if (response.status < 300 && sample.operation == client::OperationClass::read) {
    sample.bytes = response.body.size();
    if (response.stream)
      response.stream = [context = &call.context, files, uid = sample.uid,
                         next = std::move(response.stream)] {
        return next_recorded_block(context, files, uid, next());
      };
  }
  call.context.volumes.record(*files, sample);
}

// Only these reach nothing of a FileSystem but its Reads, or else fail with kNeedsMain.
bool suits_further_reactor(const http::Request& request, const std::vector<std::string>& domains) {
  const std::string_view length = request.header("content-length");
  if (request.method != "GET" || (!length.empty() && length != "0") ||
      request.headers.contains("transfer-encoding") || request.query.contains("versionId"))
    return false;
  const Result<const Route*> route = find_route(request, address_of(request, domains));
  return route && (*route)->run == get_object;
}

// From three reactors there is one on each. The main reactor's has the metrics.
class GatewayImpl final : public Gateway {
  using All = runtime::PerReactor<GatewayImpl>;

  struct FurtherParts {
    FurtherParts(runtime::Env& env, std::shared_ptr<client::Proxy> proxy, std::string secret, const All& all)
        : catalog_proxy(std::move(proxy)),
          catalog(env, client::Reads(*catalog_proxy), std::move(secret)),
          volumes(
              env,
              [&env, all](std::string name, VolumeId id) {
                return all.call<client::ProxySource>(
                    env, 0, [name, id](GatewayImpl& main) { return main.proxies_of(name, id); });
              },
              [this](const client::FileSystem* files, const client::OperationSample& sample) {
                books.add([files, sample](GatewayImpl& main) {
                  main.context_.sent_bytes += sample.bytes;
                  main.context_.volumes.record(*files, sample);
                });
              }),
          books(env, all) {}
    const std::shared_ptr<client::Proxy> catalog_proxy;
    Catalog catalog;
    FurtherVolumes volumes;
    runtime::BatchedPosts<GatewayImpl> books;
  };

 public:
  GatewayImpl(runtime::Env& env, Catalog& catalog, Volumes& volumes, GatewayOptions options)
      : context_(env, catalog, volumes),
        domains_(std::move(options.domains)),
        stopping_(env.executor()),
        hosts_(env) {
    for (std::string& domain : domains_) domain = lower_case(domain);
    context_.blocks_public_access = options.blocks_public_access;
    context_.background.spawn(run_housekeeping(context_, options.upload_expiry, stopping_));
    if (runtime::reactors_of(env).count() < 3) return;
    const auto make = [source = hosts_.source_of(catalog.files()), secret = catalog.secret(),
                       domains = domains_](runtime::Env& its,
                                           const All& all) -> std::shared_ptr<GatewayImpl> {
      std::shared_ptr<client::Proxy> proxy = source.here(its);
      if (proxy == nullptr) return nullptr;
      return std::make_shared<GatewayImpl>(
          its, std::make_unique<FurtherParts>(its, std::move(proxy), secret, all), domains);
    };
    all_ = All::create(env, this, make);
  }

  GatewayImpl(runtime::Env& env, std::unique_ptr<FurtherParts> parts, std::vector<std::string> domains)
      : further_(std::move(parts)),
        context_(env, further_->catalog, further_->volumes),
        domains_(std::move(domains)),
        stopping_(env.executor()),
        hosts_(env) {}

  ~GatewayImpl() override {
    if (all_) all_.close();
  }

  Task<http::Response> handle(http::Request request) override {
    return respond(std::make_shared<Exchange>(context_, std::move(request)));
  }

  http::FurtherHandler further_handler() const override {
    if (!all_) return nullptr;
    return [all = all_](runtime::Env& env, const http::Request& request) {
      return try_handle(all.here(env), request);
    };
  }

  Task<http::Response> respond(ExchangePtr exchange) {
    exchange->id = fmt::format("{:016X}", context_.env.random().next());
    const Result<void> accepted = co_await accept(*exchange);
    if (!accepted) conclude(*exchange, fail(accepted.error()));
    if (!exchange->answered.is_set()) context_.background.spawn(run(exchange));
    const bool may_be_slow = exchange->route != nullptr && exchange->route->has(Route::kMayBeSlow);
    http::Response response;
    const runtime::Instant until =
        may_be_slow ? context_.env.now() + kKeepAliveInterval : runtime::Instant::never();
    if (co_await exchange->answered.wait_until(until)) {
      response = std::move(*exchange->response);
    } else {
      response = http::make_response(200, "", "application/xml");
      response.stream = [exchange, is_first = true]() mutable {
        return next_of_slow_response(exchange, std::exchange(is_first, false));
      };
    }
    for (const Headers* more : {&exchange->call.headers, &exchange->cors})
      response.headers.insert(response.headers.end(), more->begin(), more->end());
    response.headers.emplace_back("x-amz-request-id", exchange->id);
    response.headers.emplace_back("Date", http_date(seconds_of(context_.env.wall_now())));
    co_return response;
  }

  void collect(admin::MetricSet& set) const override {
    const auto counter = [&set](const char* name, const char* help, u64 value, Pairs labels = {}) {
      set.add(admin::MetricKind::counter, name, help, static_cast<double>(value), std::move(labels));
    };
    for (const auto& [kind, count] : requests_)
      counter("claudefs_s3_requests_total", "S3 requests, by operation and HTTP status.", count,
              {{"operation", kind.first}, {"status", std::to_string(kind.second)}});
    for (const auto& [operation, latencies] : latencies_)
      set.histogram("claudefs_s3_request_duration_seconds",
                    "Time until the response to an S3 request begins.", latencies,
                    {{"operation", operation}});
    counter("claudefs_s3_received_bytes_total", "Bytes of objects uploaded.", context_.received_bytes);
    counter("claudefs_s3_sent_bytes_total", "Bytes of objects downloaded.", context_.sent_bytes);
    counter("claudefs_s3_expired_uploads_total", "Abandoned multipart uploads that were aborted.",
            context_.expired_uploads);
    counter("claudefs_s3_expired_objects_total",
            "Objects, versions and delete markers that lifecycle rules removed.", context_.expired_objects);
    counter("claudefs_s3_expiry_failures_total",
            "Keys and buckets to which lifecycle rules could not be applied.", context_.expiry_failures);
    counter("claudefs_s3_sorted_names_total", "Directory entries read and sorted for listings.",
            context_.names.entries_read());
    counter("claudefs_s3_loan_uses_total", "File operations that further reactors answered from loans.",
            hosts_.stats().loan_uses);
    counter("claudefs_s3_main_calls_total", "File operations that further reactors passed to the main one.",
            hosts_.stats().main_calls);
  }

  Task<void> stop() override {
    stopping_.set();
    co_await context_.background.join();
    if (!all_) co_return;
    for (const unsigned index : all_.further())
      (void)co_await all_.call<void>(context_.env, index, join_further);
    all_.close();
    co_await hosts_.stop();
  }

 private:
  static Task<Result<void>> join_further(GatewayImpl& further) {
    co_await further.stop();
    co_return Result<void>();
  }

  static Task<std::optional<http::Response>> try_handle(std::shared_ptr<GatewayImpl> further,
                                                        const http::Request& request) {
    if (further == nullptr || !suits_further_reactor(request, further->domains_)) co_return std::nullopt;
    const auto exchange = std::make_shared<Exchange>(further->context_, request);
    http::Response response = co_await further->respond(exchange);
    if (exchange->needs_main) co_return std::nullopt;
    co_return response;
  }

  Task<Result<client::ProxySource>> proxies_of(std::string name, VolumeId id) {
    client::FileSystem* const files = co_await context_.volumes.open(std::move(name), id);
    co_return hosts_.source_of(*files);
  }

  void count(const char* operation, unsigned status, runtime::Duration latency) {
    if (further_)
      return further_->books.add([=](GatewayImpl& main) { main.count(operation, status, latency); });
    ++requests_[{operation, status}];
    latencies_[operation].record(latency);
  }

  Task<Result<void>> accept(Exchange& exchange) {
    Call& call = exchange.call;
    const Address address = address_of(call.request, domains_);
    call.bucket_name = address.bucket;
    call.key = address.key;
    if (call.request.method == "GET" && call.bucket_name == "_health" && call.key.empty()) {
      // No bucket can have that name. The lookup needs the cluster, or a lease that is still valid.
      co_await context_.catalog.find_bucket("health");
      conclude(exchange, http::Response());
      co_return Result<void>();
    }
    exchange.cors = co_await cors_headers(call);
    if (call.request.method == "OPTIONS") {
      conclude(exchange, http::Response());
      co_return Result<void>();
    }
    const Result<const Route*> found = find_route(call.request, address);
    exchange.route = found.value_or(nullptr);
    if (found && (*found)->run == post_object) {
      co_await accept_form(call);
    } else {
      co_await authenticate(call, address.resource);
      // A presigned copy names its source in the query, which has only now become a header.
      exchange.route = co_await find_route(call.request, address);
    }
    const Route& route = *exchange.route;
    co_await check_supported(call.request);
    if (call.access_key.read_only && call.request.method != "GET")
      co_return access_denied("this access key is read-only");
    if (route.target != Target::service && !route.has(Route::kNewBucket)) co_await enter_bucket(call, route);
    if (!route.has(Route::kStreamsBody)) co_await read_document(call, route);
    co_return Result<void>();
  }

  Task<void> run(ExchangePtr exchange) {
    const Route& route = *exchange->route;
    // `stale`: the object was replaced between its lookup and its use.
    const bool is_repeatable = exchange->call.request.method == "GET" || route.has(Route::kCopies);
    Result<http::Response> outcome = co_await route.run(exchange->call);
    for (int attempt = 1; is_repeatable && failed_with(outcome, Errc::stale) && attempt < kStaleAttempts;
         ++attempt) {
      exchange->call.headers.clear();
      outcome = co_await route.run(exchange->call);
    }
    conclude(*exchange, std::move(outcome));
  }

  void conclude(Exchange& exchange, Result<http::Response> outcome) {
    const Call& call = exchange.call;
    const char* operation = exchange.route != nullptr ? exchange.route->name : "Other";
    exchange.needs_main = further_ && failed_with(outcome, client::kNeedsMain);
    if (exchange.needs_main) {
      exchange.response.emplace();
      return exchange.answered.set();
    }
    Fault fault;
    if (!outcome) {
      fault = fault_of(outcome.error());
      XmlWriter xml("Error", false);
      xml.add("Code", fault.code).add("Message", fault.message).add("Resource", call.request.raw_path);
      outcome = xml.add("RequestId", exchange.id).finish(fault.status);
    }
    const unsigned status = outcome->status;
    count(operation, status, context_.env.now() - exchange.began);
    record_load(exchange, *outcome);
    log_request(exchange, operation, status, fault.message);
    exchange.response = std::move(*outcome);
    exchange.answered.set();
  }

  const std::unique_ptr<FurtherParts> further_;  // null on the main reactor
  Context context_;
  std::vector<std::string> domains_;
  runtime::Event stopping_;
  std::map<std::pair<std::string, unsigned>, u64> requests_;
  std::map<std::string, admin::Histogram> latencies_;
  client::ProxyHosts hosts_;  // these two: on the main reactor
  All all_;
};

}  // namespace

std::unique_ptr<Gateway> Gateway::create(runtime::Env& env, Catalog& catalog, Volumes& volumes,
                                         GatewayOptions options) {
  return std::make_unique<GatewayImpl>(env, catalog, volumes, std::move(options));
}

}  // namespace claudefs::access::s3
