#include "node/object_store_keeper.h"

#include "base/log.h"
#include "node/store_claim.h"
#include "node/tier_credentials.h"
#include "objects/s3.h"

namespace claudefs::node {

using namespace std::chrono_literals;
using meta::Tier;
using runtime::Task;

namespace {

constexpr runtime::Duration kAskForTierEvery = 10s;
constexpr runtime::Duration kAlertStoreAfter = 1min;

struct OpenStore {
  std::unique_ptr<runtime::Http> http;  // outlives the store
  std::unique_ptr<objects::ObjectStore> store;
};

}  // namespace

ObjectStoreKeeper::ObjectStoreKeeper(Parts parts)
    : parts_(std::move(parts)), watch_(std::make_shared<objects::StoreWatch>(parts_.env)) {}

void ObjectStoreKeeper::start() {
  if (!parts_.open_http) return;
  scope_.emplace(parts_.env.executor());
  scope_->spawn(follow());
  scope_->spawn(probe());
  parts_.service.add_alert_source([watch = watch_, &env = parts_.env](std::vector<cluster::Alert>& alerts) {
    if (const auto since = watch->failing_since(); since && env.now() - *since >= kAlertStoreAfter)
      alerts.push_back(
          {"store_failing", "the object store fails, so backups stop and evicted files cannot be read: " +
                                watch->figures().last_error});
  });
}

// An idle node would never notice that the store works again.
Task<void> ObjectStoreKeeper::probe() {
  for (;;) {
    co_await parts_.env.executor().sleep(kAskForTierEvery);
    const std::shared_ptr<objects::ObjectStore> store = store_;
    if (store && watch_->failing_since()) (void)co_await store->get(kClaimName, 0, 1).result();
  }
}

Task<void> ObjectStoreKeeper::follow() {
  for (;;) {
    // While shard 0 does not answer, everything stays as it is.
    const Result<Tier> tier = co_await parts_.service.call_op(ShardId{0}, meta::OpenTier()).result();
    if (tier) take(*tier);
    co_await parts_.env.executor().sleep(kAskForTierEvery);
  }
}

void ObjectStoreKeeper::take(const Tier& tier) {
  if (tier.state != meta::TierState::on) watch_->note_success();
  if (tier.version == version_) return;
  if (tier.state != meta::TierState::on) {
    if (store_) log::info("tier", "the object store is not used any more");
    store_.reset();
    version_ = tier.version;
    return;
  }
  const Result<void> opened = open(tier);
  if (!opened) return watch_->note_failure(opened.error());  // and tries again
  version_ = tier.version;
  log::info("tier", "cold data goes to an object store",
            {log::kv("endpoint", tier.place.endpoint), log::kv("bucket", tier.place.bucket),
             log::kv("prefix", tier.place.prefix)});
}

Result<void> ObjectStoreKeeper::open(const Tier& tier) {
  Result<objects::S3Credentials> credentials = unseal_credentials(parts_.secret, tier.credentials);
  if (!credentials)
    return fail(credentials.error().code,
                fmt::format("this node cannot read the credentials of the object store: {}; set them again "
                            "with `claudefs tier set`",
                            credentials.error().text));
  const auto opened = std::make_shared<OpenStore>();
  TRY_ASSIGN(opened->http, parts_.open_http(parts_.env, {.authorities = tier.place.authorities}));
  opened->store = objects::count_requests(objects::open_s3(parts_.env, *opened->http, options_of(tier.place),
                                                           [found = *credentials] { return found; }),
                                          watch_);
  store_ = std::shared_ptr<objects::ObjectStore>(opened, opened->store.get());
  return {};
}

void ObjectStoreKeeper::answer(net::MethodTable& methods) {
  methods.on<AskObjectStore>([this](AskObjectStore, const net::Request&) { return say_figures(); });
}
Task<Result<net::TypedReply<AskObjectStore::Reply>>> ObjectStoreKeeper::say_figures() {
  co_return net::TypedReply<AskObjectStore::Reply>{
      {version_, store_ != nullptr, figures(), watch_->put_rate()}, {}};
}

}  // namespace claudefs::node
