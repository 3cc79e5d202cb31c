#include "cluster/links.h"

#include <set>

#include "net/client_reactors.h"
#include "runtime/per_reactor.h"
#include "runtime/thread_lock.h"

namespace claudefs::cluster {
namespace {

constexpr runtime::Duration kMapSharedFor = std::chrono::seconds(1);

struct LinkSettings {
  std::shared_ptr<net::ClientFactory> clients;
  RouterOptions options;
  bool is_stopped = false;
};

struct LinksShared {
  struct alignas(64) Published {
    runtime::ThreadLock lock;
    net::Stats stats;
  };
  LinksShared(LinkSettings initial, unsigned reactors) : settings(std::move(initial)), published(reactors) {}
  LinkSettings current() {
    const std::lock_guard guard(lock);
    return settings;
  }

  runtime::ThreadLock lock;
  LinkSettings settings;
  std::vector<Published> published;  // by reactor
};

class LinkImpl;
net::Siblings siblings_in(runtime::Env& env, runtime::PerReactor<LinkImpl> all);

class LinkImpl final : public Link {
 public:
  LinkImpl(runtime::Env& env, runtime::PerReactor<LinkImpl> all, std::shared_ptr<LinksShared> shared)
      : env_(env), all_(std::move(all)), shared_(std::move(shared)), scope_(env.executor()) {
    const LinkSettings settings = shared_->current();
    rpc_ = settings.clients->create(env);
    net::share_connections(*rpc_, siblings_in(env, all_));
    router_ = create_follower(env, *rpc_, [this] { return fetch_map(); }, settings.options);
    if (settings.is_stopped) stop();
  }
  // The main reactor's, which only answers for its router.
  LinkImpl(runtime::Env& main, Router& router) : env_(main), main_router_(&router), scope_(main.executor()) {}

  net::Client& rpc() override { return *rpc_; }
  Router& router() override { return *router_; }
  void publish_stats() override {
    LinksShared::Published& own = shared_->published[index_];
    const std::lock_guard guard(own.lock);
    own.stats = rpc_->stats();
  }
  void stop() {
    if (!std::exchange(is_stopped_, true)) scope_.spawn(rpc_->stop());
  }

 private:
  // The first map may be old, so that a reactor can begin to work during an outage.
  runtime::Task<Result<ClusterMap>> fetch_map() {
    const bool is_first = router_->shard_count() == 0;
    return all_.call<ClusterMap>(
        env_, 0, [is_first, index = index_](LinkImpl& main) { return main.give_map(index, is_first); });
  }
  // One request to a node serves all reactors that ask within kMapSharedFor, each of them once.
  runtime::Task<Result<ClusterMap>> give_map(unsigned reactor, bool may_be_old) {
    if (!may_be_old && (env_.now() >= map_shared_until_ || !have_map_.insert(reactor).second)) {
      const runtime::Instant began = env_.now();
      co_await main_router_->refresh();
      map_shared_until_ = began + kMapSharedFor;
      have_map_ = {reactor};
    }
    co_return main_router_->map();
  }

  runtime::Env& env_;
  const unsigned index_ = runtime::reactors_of(env_).own_index();
  Router* main_router_ = nullptr;
  runtime::Instant map_shared_until_{};
  std::set<unsigned> have_map_;  // reactors
  runtime::PerReactor<LinkImpl> all_;
  std::shared_ptr<LinksShared> shared_;
  std::unique_ptr<net::Client> rpc_;
  std::unique_ptr<Router> router_;
  bool is_stopped_ = false;
  runtime::Scope scope_;
};

runtime::Task<Result<net::Reply>> run_at_link(runtime::Env* env, runtime::PerReactor<LinkImpl> all,
                                              unsigned reactor, net::Siblings::Work work) {
  auto there = [work = std::move(work)](LinkImpl& link) { return work(link.rpc()); };
  co_return co_await all.call<net::Reply>(*env, reactor, std::move(there)).result();
}

net::Siblings siblings_in(runtime::Env& env, runtime::PerReactor<LinkImpl> all) {
  return {all.further(), std::bind_front(run_at_link, &env, all)};
}

class LinksImpl final : public Links {
 public:
  LinksImpl(runtime::Env& main, net::Client& rpc, Router& router, LinkSettings settings)
      : rpc_(rpc),
        shared_(std::make_shared<LinksShared>(std::move(settings), runtime::reactors_of(main).count())),
        main_(std::make_unique<LinkImpl>(main, router)),
        all_(runtime::PerReactor<LinkImpl>::create(
            main, main_.get(), [shared = shared_](runtime::Env& env, runtime::PerReactor<LinkImpl> all) {
              return std::make_shared<LinkImpl>(env, std::move(all), shared);
            })) {
    net::share_connections(rpc, siblings_in(main, all_));
  }

  std::shared_ptr<Link> here(runtime::Env& env) override { return all_.here(env); }

  void set_give_up_after(runtime::Duration time) override {
    change([&](LinkSettings& settings) { settings.options.give_up_after = time; });
    for_each([time](LinkImpl& link) { link.router().set_give_up_after(time); });
  }
  void stop() override {
    change([](LinkSettings& settings) { settings.is_stopped = true; });
    for_each([](LinkImpl& link) { link.stop(); });
  }
  net::Stats stats() override {
    for_each([](LinkImpl& link) { link.publish_stats(); });  // for the next time
    net::Stats sum = rpc_.stats();
    for (LinksShared::Published& each : shared_->published) {
      const std::lock_guard guard(each.lock);
      sum.calls_made += each.stats.calls_made;
      sum.bypassed_bytes += each.stats.bypassed_bytes;
      sum.bulk_bytes += each.stats.bulk_bytes;
      sum.bytes_sent += each.stats.bytes_sent;
      sum.bytes_received += each.stats.bytes_received;
    }
    return sum;
  }
  void close() override {
    if (main_ != nullptr) net::share_connections(rpc_, {});
    all_.close();
    main_.reset();
  }

 private:
  void change(const std::function<void(LinkSettings&)>& how) {
    const std::lock_guard guard(shared_->lock);
    how(shared_->settings);
  }
  void for_each(const std::function<void(LinkImpl&)>& work) {
    for (const unsigned index : all_.further()) all_.post(index, work);
  }

  net::Client& rpc_;
  const std::shared_ptr<LinksShared> shared_;
  std::unique_ptr<LinkImpl> main_;
  const runtime::PerReactor<LinkImpl> all_;
};

}  // namespace

std::shared_ptr<Links> Links::create(runtime::Env& main, net::Client& rpc, Router& router,
                                     RouterOptions options) {
  const runtime::Reactors& reactors = runtime::reactors_of(main);
  if (reactors.count() < 3 || reactors.own_index() != 0) return nullptr;
  return std::make_shared<LinksImpl>(main, rpc, router, LinkSettings{net::factory_of(rpc), options});
}

}  // namespace claudefs::cluster
