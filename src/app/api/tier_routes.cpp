#include <algorithm>

#include <fmt/format.h>

#include "app/api/api.h"
#include "app/manage/copy_list.h"
#include "app/manage/store_test.h"
#include "app/manage/tier_admin.h"
#include "app/process/ask.h"

namespace claudefs::app::api {
using web::Call;
using web::Field;
using web::Json;
using web::Reply;
namespace {

constexpr u64 kStoreTestBytes = 4_MiB;

runtime::Task<Result<TierAdmin>> tier_admin_of(Context* context) {
  co_await context->router.refresh();
  co_return TierAdmin{context->env, context->spec, context->rpc, context->router, nullptr};
}

objects::S3Credentials store_credentials_of(const Call& call) {
  return {*call.text("access_key"), *call.text("secret_key"), call.text("session_token").value_or("")};
}

// These end up in HTTP header fields.
Result<void> check_store_credentials(const Call& call) {
  for (const char* field : {"access_key", "session_token", "region"})
    if (std::ranges::any_of(call.text(field).value_or(""), [](char c) { return c <= ' ' || c == 0x7f; }))
      return fail(Errc::invalid_argument, fmt::format("'{}' must be ASCII without spaces", field));
  return {};
}

// Never uses the gateway's own files or credentials.
Result<StoreAccess> store_access_of(const Call& call) {
  TRY(check_store_credentials(call));
  StoreFlags flags;
  flags.store.endpoint = *call.text("endpoint");
  flags.store.bucket = *call.text("bucket");
  flags.store.prefix = call.text("prefix").value_or("");
  flags.store.region = call.text("region").value_or(flags.store.region);
  flags.bucket_in = call.text("bucket_in").value_or("any");
  if (flags.bucket_in != "any" && flags.bucket_in != "path" && flags.bucket_in != "host")
    return fail(Errc::invalid_argument, "'bucket_in' must be any, path or host");
  TRY_ASSIGN(StoreAccess access, check_store_flags(flags));
  access.authorities = call.text("ca_certificates").value_or("");
  access.credentials = store_credentials_of(call);
  return access;
}

Reply get_tier(Context* context, Call) {
  co_await context->router.refresh();
  const TierReport report = co_await ask_tier(context->env, context->rpc, context->router);
  const meta::TierPrices& prices = report.tier.prices;
  const auto units = [](u64 billionths) { return static_cast<double>(billionths) / 1e9; };
  Json out = tier_json(report);
  out["prices"] = {{"currency", prices.currency},    {"puts", units(prices.puts)},
                   {"gets", units(prices.gets)},     {"read", units(prices.read)},
                   {"stored", units(prices.stored)}, {"least_days", report.tier.least_days}};
  co_return out;
}

Reply put_tier(Context* context, Call call) {
  const StoreAccess access = co_await store_access_of(call);
  const std::string passphrase = call.text("passphrase").value_or("");
  co_await check_new_passphrase(passphrase);
  const TierConnected done =
      co_await connect_tier(co_await tier_admin_of(context), access, passphrase, call.flag("after_loss"));
  co_return Json{{"has_keys", done.has_keys}};
}

Reply post_tier_test(Context* context, Call call) {
  const StoreAccess access = co_await store_access_of(call);
  std::vector<StoreStep> passed;
  co_await test_store(context->env, access, kStoreTestBytes, passed);
  Json steps = Json::array();
  for (const StoreStep& step : passed)
    steps.push_back({{"what", step.what}, {"bytes", step.bytes}, {"seconds", step.seconds}});
  co_return steps;
}

Reply put_tier_credentials(Context* context, Call call) {
  co_await check_store_credentials(call);
  co_await renew_tier(co_await tier_admin_of(context), store_credentials_of(call));
  co_return Json::object();
}

Reply delete_tier(Context* context, Call) {
  co_await disconnect_tier(co_await tier_admin_of(context));
  co_return Json::object();
}

Reply put_tier_prices(Context* context, Call call) {
  const u64 days = co_await call.number_in("least_days", 0, 3650, 0);
  const StorePrices prices{*call.text("currency"), call.decimal("puts"),   call.decimal("gets"),
                           call.decimal("read"),   call.decimal("stored"), static_cast<u32>(days)};
  const meta::SetTierPrices op = co_await to_operation(prices);
  co_await context->router.call(ShardId{0}, op);
  co_return Json::object();
}

Reply put_tier_retention(Context* context, Call call) {
  const u64 seconds = co_await parse_span("keep", *call.text("keep"));
  co_await context->router.call(ShardId{0}, meta::KeepCopies{seconds});
  co_return Json::object();
}

}  // namespace

std::vector<web::Route> tier_routes(Context* context) {
  using std::bind_front;
  using web::Role;
  const std::vector<Field> keys = {{"access_key", Field::text, true},
                                   {"secret_key", Field::secret, true},
                                   {"session_token", Field::secret}};
  std::vector<Field> store = keys;
  store.insert(store.end(), {{"endpoint", Field::text, true},
                             {"bucket", Field::text, true},
                             {"prefix"},
                             {"region"},
                             {"bucket_in"},
                             {"ca_certificates"}});
  std::vector<Field> connection = store;
  connection.insert(connection.end(), {{"passphrase", Field::secret}, {"after_loss", Field::flag}});
  std::vector<Field> prices = {{"currency", Field::text, true}, {"least_days", Field::number}};
  for (const char* name : {"puts", "gets", "read", "stored"}) prices.push_back({name, Field::decimal});
  return {
      {"GET", "/tier", Role::viewer, bind_front(get_tier, context)},
      {"PUT", "/tier", Role::admin, bind_front(put_tier, context), connection},
      {"DELETE", "/tier", Role::admin, bind_front(delete_tier, context)},
      {"POST", "/tier/test", Role::admin, bind_front(post_tier_test, context), store},
      {"PUT", "/tier/credentials", Role::admin, bind_front(put_tier_credentials, context), keys},
      {"PUT", "/tier/prices", Role::admin, bind_front(put_tier_prices, context), prices},
      {"PUT",
       "/tier/retention",
       Role::admin,
       bind_front(put_tier_retention, context),
       {{"keep", Field::text, true}}},
  };
}

}  // namespace claudefs::app::api
