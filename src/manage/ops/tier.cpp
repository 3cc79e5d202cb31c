// The object store behind the flash, and the metadata backups in it. docs/tier.md
#include <algorithm>
#include <ctime>

#include <fmt/format.h>

#include "base/log.h"
#include "manage/core/admin_access.h"
#include "manage/core/backup_cluster.h"
#include "manage/core/cluster_access.h"
#include "manage/core/copy_list.h"
#include "manage/core/object_access.h"
#include "manage/core/store_test.h"
#include "manage/core/tier_admin.h"
#include "manage/local/ask.h"
#include "manage/local/process.h"
#include "manage/operation.h"
#include "manage/reports/text.h"
#include "meta/tier.h"
#include "node/metadata_restore.h"

namespace claudefs::manage {
namespace {

constexpr u64 kStoreTestBytes = 4_MiB;

runtime::Task<Result<TierAdmin>> tier_admin_of(Context* context) {
  co_await with_fresh_map(context);
  co_return TierAdmin{context->env, context->spec, context->rpc, context->router,
                      std::bind_front(&Context::progress, context, "nodes that know it:")};
}

StoreFlags store_flags_of(const Call& call) {
  StoreFlags flags{.bucket_in = text_of(call, "bucket_in"), .authorities = text_of(call, "ca_file")};
  flags.store.endpoint = text_of(call, "endpoint");
  flags.store.bucket = text_of(call, "bucket");
  flags.store.prefix = text_of(call, "prefix");
  flags.store.region = text_of(call, "region");
  return flags;
}

objects::S3Credentials store_credentials_of(const Call& call) {
  return {*call.text("access_key"), *call.text("secret_key"), text_of(call, "session_token")};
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
  TRY_ASSIGN(StoreAccess access, check_store_flags(store_flags_of(call)));
  access.authorities = text_of(call, "ca_certificates");
  access.credentials = store_credentials_of(call);
  return access;
}

Reply get_tier(Context* context, Call) {
  co_await with_fresh_map(context);
  const TierReport report = co_await ask_tier(context->env, context->rpc, context->router);
  const meta::TierPrices& prices = report.tier.prices;
  const auto units = [](u64 billionths) { return static_cast<double>(billionths) / 1e9; };
  context->show(tier_text(report));
  Json out = tier_json(report);
  out["prices"] = {{"currency", prices.currency},    {"puts", units(prices.puts)},
                   {"gets", units(prices.gets)},     {"read", units(prices.read)},
                   {"stored", units(prices.stored)}, {"least_days", report.tier.least_days}};
  co_return out;
}

void show_late_nodes(const Context* context, const TierReport& report) {
  for (const TierReport::Node& node : report.nodes)
    if (!node.says || !node.says->open)
      context->show(fmt::format("Node {} does not use it yet: {}\n", node.id,
                                node.says ? node.says->figures.last_error : "it does not answer"));
}

Reply use_store(StoreAccess access, std::string passphrase, Context* context, Call call) {
  const bool is_temporary = access.expires.has_value(), lost = call.flag("after_loss");
  const TierAdmin admin = co_await tier_admin_of(context);
  const auto [after, has_keys] = co_await connect_tier(admin, std::move(access), std::move(passphrase), lost);
  context->show(fmt::format("Cold data goes to the {}.\n", where_of(after.tier.place)));
  context->show(has_keys ? "If all nodes are lost, the passphrase brings the files back: keep it elsewhere.\n"
                         : "If all nodes are lost, only the cluster file brings the files back: keep a copy "
                           "elsewhere, or run this again with a passphrase.\n");
  if (is_temporary)
    context->show(
        "These credentials are temporary: give each server --store-credentials, so that it renews them.\n");
  if (lost && context->console != nullptr) {
    const u64 away = co_await count_away(context->env, context->router);
    context->show("What lies on flash goes there again.\n");
    if (away != 0)
      context->show(
          fmt::format("{} of data lay only in the lost store: `claudefs fsck --store` names the files.\n",
                      format_size(away)));
  }
  show_late_nodes(context, after);
  co_return Json{{"has_keys", has_keys}};
}

Reply put_tier(Context* context, Call call) {
  const StoreAccess access = co_await store_access_of(call);
  const std::string passphrase = text_of(call, "passphrase");
  co_await check_new_passphrase(passphrase);
  co_return co_await use_store(access, passphrase, context, std::move(call));
}

Result<std::string> store_loss_consequence(const Call& call) {
  if (!call.flag("after_loss")) return "";
  return fmt::format(
      "This permanently gives up all data that is only in the present store, and uses the bucket '{}'.",
      text_of(call, "bucket"));
}

// A command finds the credentials where the AWS tools do, and may ask at the terminal.
Result<void> set_tier_here(Console& console, const Call& call) {
  TRY_ASSIGN(const StoreAccess access, find_access(store_flags_of(call)));
  TRY_ASSIGN(const std::string passphrase,
             find_new_passphrase(text_of(call, "key_file"),
                                 "Passphrase for a copy of the cluster's keys (empty: as before)"));
  TRY_ASSIGN(const Json result, perform(console, std::bind_front(use_store, access, passphrase), call));
  console.print(result);
  return {};
}

Result<void> take_own_credentials(Console&, Call& call) {
  StoreAccess access;
  TRY(find_credentials(access));
  const auto& [access_key, secret_key, session_token] = access.credentials;
  call.body.update(
      {{"access_key", access_key}, {"secret_key", secret_key}, {"session_token", session_token}});
  return {};
}

Reply renew_store(Context* context, Call call) {
  co_await check_store_credentials(call);
  show_late_nodes(context, co_await renew_tier(co_await tier_admin_of(context), store_credentials_of(call)));
  co_return Json::object();
}

Reply stop_using_store(Context* context, Call) {
  const meta::TierPlace place = co_await disconnect_tier(co_await tier_admin_of(context));
  context->show(fmt::format("Nobody uses the {} any more. What is there stays until you delete it.\n",
                            where_of(place)));
  co_return Json::object();
}

Json store_steps_json(const std::vector<StoreStep>& passed) {
  Json steps = Json::array();
  for (const StoreStep& step : passed)
    steps.push_back({{"what", step.what}, {"bytes", step.bytes}, {"seconds", step.seconds}});
  return steps;
}

Reply post_tier_test(Context* context, Call call) {
  const StoreAccess access = co_await store_access_of(call);
  std::vector<StoreStep> passed;
  co_await test_store(context->env, access, kStoreTestBytes, passed);
  co_return store_steps_json(passed);
}

Reply put_tier_prices(Context* context, Call call) {
  const u64 days = call.body.value("least_days", u64{0});
  const StorePrices prices{*call.text("currency"), call.decimal("puts"),   call.decimal("gets"),
                           call.decimal("read"),   call.decimal("stored"), static_cast<u32>(days)};
  const meta::SetTierPrices op = co_await to_operation(prices);
  co_await context->router.call(ShardId{0}, op);
  context->show(
      "`claudefs tier status` counts the cost by these prices. Objects are rewritten when that pays.\n");
  co_return Json::object();
}

std::string store_steps_table(const std::vector<StoreStep>& passed) {
  std::vector<std::vector<std::string>> rows = {{"", "bytes", "time", "speed"}};
  for (const StoreStep& each : passed) {
    const bool is_stream = each.bytes > kStoreTestLeast;
    const double speed = static_cast<double>(each.bytes) / std::max(each.seconds, 1e-6);
    rows.push_back({each.what, each.bytes == 0 ? "" : format_size(each.bytes),
                    fmt::format("{:.0f} ms", each.seconds * 1000),
                    is_stream ? format_size(static_cast<u64>(speed)) + "/s" : ""});
  }
  return format_table(rows);
}

Result<void> test_store_here(Console& console, const Call& call) {
  TRY_ASSIGN(const u64 size, parse_capacity("--size", text_of(call, "size"), kStoreTestLeast));
  if (size == 0 || size > 5_GiB) return fail(Errc::invalid_argument, "--size must be 4KiB to 5GiB");
  TRY_ASSIGN(const StoreAccess access, find_access(store_flags_of(call)));
  std::vector<StoreStep> passed;
  const Result<void> done = run_on_reactor(
      [&](runtime::Reactor& reactor) { return test_store(reactor.env(), access, size, passed); });
  console.print(store_steps_json(passed));
  if (!console.json) std::fputs(store_steps_table(passed).c_str(), stdout);
  if (done && !console.json) fmt::print("This store does all that ClaudeFS needs.\n");
  return done;
}

Reply keep_backups(Context* context, Call call) {
  const u64 seconds =
      co_await parse_span(context->console != nullptr ? "--keep" : "keep", text_of(call, "keep"));
  co_await context->router.call(ShardId{0}, meta::KeepCopies{seconds});
  context->show(fmt::format("Copies are kept for {} from now on.\n", span_text(seconds)));
  co_return Json::object();
}

runtime::Task<Result<void>> read_store(runtime::Reactor& reactor, const cluster::ClusterSpec& spec,
                                       StoreAccess access, node::AskCopiesReply& out) {
  const OpenedStore opened = co_await open_store(reactor.env(), access);
  const node::CopyStore copies(reactor.env(), *opened.store, spec.id, spec.secret);
  out.copies = (co_await node::find_copies(copies, std::nullopt)).all;
  co_return Result<void>();
}

// With a store's address, it needs no running cluster.
Result<node::AskCopiesReply> find_backups(const std::string& file, const Call& call) {
  if (text_of(call, "endpoint").empty() && text_of(call, "bucket").empty()) {
    if (!text_of(call, "prefix").empty() || !text_of(call, "ca_file").empty())
      return fail(Errc::invalid_argument,
                  "--prefix and --ca-file describe a store: add --endpoint and --bucket");
    TRY_ASSIGN(const cluster::ClusterSpec spec, load_cluster_file(file));
    return call_cluster(spec, node::AskCopies());
  }
  TRY_ASSIGN(const StoreAccess access, find_access(store_flags_of(call)));
  TRY_ASSIGN(const cluster::ClusterSpec spec, find_backup_cluster(file, text_of(call, "key_file"), access));
  node::AskCopiesReply out;
  TRY(run_on_reactor([&](runtime::Reactor& reactor) { return read_store(reactor, spec, access, out); }));
  return out;
}

Result<void> list_backups_here(Console& console, const Call& call) {
  if (call.text("keep")) {
    TRY_ASSIGN(const Json result, perform(console, keep_backups, call, ClusterFile::any));
    console.print(result);
    return {};
  }
  log::set_level(log::Level::error);
  const Result<node::AskCopiesReply> copies = find_backups(console.cluster_file, call);
  if (!copies) return fail(explained(copies.error(), console.cluster_file));
  console.print(copies_json(*copies));
  if (!console.json) std::fputs(copies_text(*copies, static_cast<u64>(std::time(nullptr))).c_str(), stdout);
  return {};
}

Arguments store_arguments(bool is_required) {
  static const std::string default_region = objects::S3Options().region;
  Arguments all = {
      arg::text("--endpoint", "https://HOST[:PORT] of the store").may_be_empty(),
      arg::text("--bucket", "a bucket that exists"),
      arg::text("--prefix", "what the names of all objects begin with").may_be_empty(),
      arg::text("--region", "the bucket's region").by_default(default_region).may_be_empty(),
      arg::text("--bucket-in", "where requests name the bucket; any: as is usual for the endpoint")
          .one_of("any|path|host")
          .by_default("any"),
      arg::text("--ca-file", "PEM file with the certificates to trust").may_be_empty().command_only(),
      arg::text("ca_certificates", "PEM text of the certificates to trust").request_only()};
  all[0].is_required = all[1].is_required = is_required;
  return all;
}

Arguments price_arguments() {
  const auto price = [](std::string_view name, std::string_view help) {
    return arg::decimal(name, help).within(0, 1'000'000);
  };
  return {
      arg::text("--currency", "such as EUR").required().may_be_empty(),
      price("--puts", "of a thousand objects written"),
      price("--gets", "of a thousand reads"),
      price("--read", "of 10^9 bytes read"),
      price("--stored", "of 10^9 bytes stored for a month"),
      arg::number("--least-days", "the minimum storage duration that is billed").in("days").within(0, 3650)};
}

}  // namespace

void add_tier_operations(Table& table) {
  const Access changes{Role::admin, Tenants::refused, Audit::always};
  const Arguments keys = {arg::text("access_key", "of the store").required().request_only(),
                          arg::secret("secret_key", "of the store").required().request_only(),
                          arg::secret("session_token", "of temporary credentials").request_only()};
  const auto key_file = [](std::string_view help) {
    return arg::text("--key-file", help).environment().may_be_empty().command_only();
  };
  table.add(
      {.command = "tier test",
       .route = {"POST /tier/test", "testTier", "StoreSteps",
                 "write, read and delete an object of 4 MiB from the gateway"},
       .summary = "try all requests that ClaudeFS sends to a store, and explain what fails",
       .access = {Role::admin, Tenants::refused, Audit::never},
       .arguments =
           store_arguments(true) + keys +
           Arguments{arg::text("--size", "of the object that is written").by_default("64MiB").command_only()},
       .run = post_tier_test,
       .local = test_store_here,
       .has_cluster_option = false});
  table.add(
      {.command = "tier set",
       .route = {"PUT /tier", "connectTier", "TierConnected"},
       .summary = "test a store, and start using it for cold data and metadata backups",
       .access = changes,
       .arguments = store_arguments(true) + keys +
                    Arguments{key_file("its first line is the passphrase that restores a lost cluster"),
                              arg::secret("passphrase", "it restores a lost cluster").request_only(),
                              arg::flag("--after-loss",
                                        "the cluster's objects are lost: go on without what was only there")},
       .run = put_tier,
       .confirm = store_loss_consequence,
       .local = set_tier_here});
  table.add({.command = "tier renew",
             .route = {"PUT /tier/credentials", "renewTier"},
             .summary = "replace the store's credentials",
             .access = changes,
             .arguments = keys,
             .run = renew_store,
             .prepare = take_own_credentials});
  table.add({.command = "tier off",
             .route = {"DELETE /tier", "disconnectTier"},
             .summary = "stop using the store, unless some data is only there",
             .access = changes,
             .run = stop_using_store});
  table.add({.command = "tier status",
             .route = {"GET /tier", "getTier", "Tier"},
             .summary = "show what is in the store, its cost, and each node's requests",
             .access = {Role::viewer, Tenants::refused, Audit::never},
             .run = get_tier});
  table.add({.command = "tier prices",
             .route = {"PUT /tier/prices", "setTierPrices"},
             .summary = "replace the store's prices, from which its cost is counted",
             .access = changes,
             .arguments = price_arguments(),
             .run = put_tier_prices,
             .accepts = ClusterFile::any});
  const Argument keep =
      arg::text("--keep", "how long backups stay from now on: 90min, 36h, 7d").doubted_by(doubt_months);
  table.add(
      {.command = "tier copies",
       .summary = "list the metadata backups, or set how long they are kept",
       .access = {Role::admin, Tenants::refused, Audit::with("keep")},
       .arguments =
           Arguments{keep.excludes("--endpoint|--bucket|--prefix|--region|--bucket-in|--ca-file"),
                     key_file("its first line is the passphrase, which then replaces the cluster's file")} +
           store_arguments(false),
       .local = list_backups_here});
  table.add({.route = {"PUT /tier/retention", "setTierRetention"},
             .summary = "set how long metadata backups are kept",
             .access = changes,
             .arguments = {keep.required()},
             .run = keep_backups});
}

}  // namespace claudefs::manage
