// One seed of run_sites().
#include <fmt/format.h>

#include "client/snapshots.h"
#include "meta/quota.h"
#include "meta/retention.h"
#include "meta/xattr_limit.h"
#include "simulator/lost_cluster.h"
#include "simulator/site_users.h"
#include "site/conflict.h"

namespace claudefs::simulator {
namespace {

using namespace std::chrono_literals;

class SiteRun {
 public:
  explicit SiteRun(u64 seed)
      : random_(seed, "sites"),
        one_way_(seed % 3 == 0),
        restores_(!one_way_ && seed % 5 == 0),
        refuses_(seed % 2 == 0 && !restores_),
        sites_(draw_clusters(seed)) {
    for (const auto& site : sites_.all)
      users_.push_back({*site, ledger_, sim::RandomStream(random_.next(), "user"), complain_});
    for (std::size_t index = 0; index < users_.size(); ++index) users_[index].index = index;
  }

  Result<void> run() {
    (void)sites_[0].run(users_[0].change_anything());
    TRY(sites_.pair({}, random_.between(0, 3) == 0));
    TRY(hasten_recovery_points());
    if (restores_) sites_.world().run_for(45s);  // until a backup has the pair
    for (int round = 0; round < 3; ++round) {
      const bool refuses = round == 1 && refuses_;
      if (refuses) TRY(refuse_files());
      TRY(work());
      if (refuses) TRY(check_progress());
      TRY(check());
      if (round == 1 && restores_) TRY(restore(sites_[1]));
    }
    Site& first = sites_[0];
    TRY_ASSIGN(const auto pairs, first.run(first.admin->select("", "")));
    TRY_ASSIGN(const site::Verified verified,
               first.run(first.admin->verify(pairs.begin()->first, true, [](const auto&) {})));
    if (ledger_.points_read == 0) complain_("no recovery point was read");
    for (const auto& [path, what] : verified.differences) complain_(fmt::format("verify: {} {}", path, what));
    sites_.check_clusters(complain_);
    return verdict_;
  }

 private:
  static constexpr u32 kRefusedUser = 4711;
  using Program = runtime::Task<Result<void>> (SiteUser::*)();

  std::vector<ClusterOptions> draw_clusters(u64 seed) {
    std::vector<ClusterOptions> all(seed % 4 == 1 ? 3 : 2);
    for (ClusterOptions& each : all)
      each = {.seed = seed,
              .servers = random_.between(0, 2) == 0 ? 3U : 1U,
              .shards = static_cast<u16>(random_.between(1, 4)),
              .clock_skew_max = 300ms,
              .trash = random_.coin(),
              .split_at = random_.between(0, 3) == 0 ? 4U : 0U,
              .fast_names = random_.between(0, 2) == 0 ? 1U : 0U};
    if (restores_) all[1].tier = data::TierPace{.store_after = 2s};
    return all;
  }

  Result<void> hasten_recovery_points() {
    Site& second = sites_[1];
    ledger_.step_writer = site::site_name(sites_[0].admin->router.map());
    TRY_ASSIGN(const auto pairs, second.run(second.admin->select("", ledger_.step_writer)));
    return second.run(
        second.admin->change(pairs.begin()->first, [](site::Pair& pair) { pair.recovery_seconds = 3; }));
  }

  runtime::Task<void> repeat(SiteUser* user, Program program, runtime::Duration max_pause) {
    ++running_;
    while (sites_.world().now() < round_ends_) {
      (void)co_await (user->*program)();
      co_await user->site.user.node->executor().sleep(random_.between_times(1ms, max_pause));
    }
    (void)co_await user->site.files().sync_all();
    --running_;
  }

  void strike() {
    sim::World& world = sites_.world();
    Site& site = sites_[random_.between(0, sites_.all.size() - 1)];
    Server& server = *site.cluster.servers()[random_.between(0, site.cluster.servers().size() - 1)];
    std::vector<std::string> others{"conduit"};
    for (const auto& other : sites_.all)
      if (other.get() != &site) std::ranges::copy(other->hosts(), std::back_inserter(others));
    const u64 choice = random_.between(0, 9);
    // Most harm is done in the middle of a batch.
    if (choice < 4 && server.serves()) {
      const meta::ShardMachine* shard = site.cluster.machine(server, ShardId{0});
      const u64 until = shard->applied().value + random_.between(1, 10);
      world.run_until([&] { return shard->applied().value >= until; }, 1s);
    }
    if (choice <= 2) ++ledger_.node_faults;
    if (choice < 2 && site.cluster.all_serve()) site.cluster.restart_server(server);
    if (choice == 2) server.machine->pause(random_.between_times(1ms, 4s));
    for (const std::string& other : others) {
      if (choice == 3) world.reset_connections(server.machine->name(), other);
      if (choice == 4 || choice == 5)
        world.clog(server.machine->name(), other, random_.between_times(1ms, 2s));
    }
    if (choice == 6) world.partition(site.hosts(), others);
    if (choice > 6) world.heal();
  }

  Result<void> work() {
    sim::World& world = sites_.world();
    round_ends_ = world.now() + random_.between_times(5s, 20s);
    world.faults().slow_segment = random_.coin() ? 100'000 : 0;
    for (SiteUser& user : users_) {
      runtime::Scope& scope = *user.site.user.scope;
      const bool writes = !one_way_ || &user == &users_.front();
      if (writes) scope.spawn(repeat(&user, &SiteUser::change_anything, 3s));
      if (writes) scope.spawn(repeat(&user, &SiteUser::keep_ledger, 200ms));
      if (!one_way_) scope.spawn(repeat(&user, &SiteUser::keep_open, 2s));
      if (user.index < 2)
        scope.spawn(repeat(&user, user.index == 0 ? &SiteUser::advance_steps : &SiteUser::read_steps, 1s));
      if (one_way_)
        scope.spawn(writes ? repeat(&user, &SiteUser::publish, 500ms) : repeat(&user, &SiteUser::watch, 2ms));
    }
    for (; world.now() < round_ends_; strike()) world.run_for(random_.between_times(0s, 4s));
    world.heal();
    world.faults().slow_segment = 0;
    if (world.run_until([&] { return running_ == 0; }, 5min)) return verdict_;
    return fail(Errc::timed_out, "programs do not end");
  }

  Result<void> limit_user(i64 bytes) {
    Site& second = sites_[1];
    meta::SetQuota set{{meta::QuotaKind::user, meta::kDefaultVolume, kRefusedUser}};
    set.limits.hard.bytes = bytes;
    TRY(second.run(
        second.admin->router.call(meta::home_of(set.subject, second.cluster.options().shards), set)));
    return {};
  }

  Result<void> hold_at_second_site(bool held) {
    Site& second = sites_[1];
    TRY_ASSIGN(const client::Inode file, second.run(second.files().resolve("retained")));
    const meta::SetRetention set{.inode = file.id, .change = {.legal_hold = held}};
    TRY(second.run(second.admin->router.call(file.id.shard(), set)));
    return {};
  }

  // One exceeds a quota of the second site, one is retained there, and one has too many attributes.
  Result<void> refuse_files() {
    Site &first = sites_[0], &second = sites_[1];
    for (const char* name : {"retained", "huge"}) TRY(first.run(write_file(&first.files(), name, 0, "old")));
    TRY(second.run(
        second.admin->router.call(ShardId{0}, meta::SetRetentionPolicy{meta::kDefaultVolume, {true}})));
    TRY(limit_user(1));
    sites_.world().run_for(2min);  // a new limit has a grace period
    TRY(hold_at_second_site(true));
    TRY(first.run(write_file(&first.files(), "retained", 0, "new")));
    TRY_ASSIGN(const client::Inode huge, first.run(first.files().resolve("huge")));
    for (int i = 0; i < 33; ++i) {  // as a release without the limit could store
      const meta::RestoreXattr set{{huge.id, fmt::format("user.{}", i), Buffer::zeros(64_KiB)}};
      TRY(first.run(first.admin->router.call(huge.id.shard(), set)));
    }
    TRY(first.run(write_file(&first.files(), "refused", 0, "")));
    TRY_ASSIGN(const client::Inode file, first.run(first.files().resolve("refused")));
    TRY(first.run(first.files().set_attributes(file.id, {.uid = kRefusedUser})));
    return first.run(write_file(&first.files(), "refused", 0, std::string(30'000, 'r')));
  }

  Result<void> check_progress() {
    Site &first = sites_[0], &second = sites_[1];
    TRY(first.run(write_file(&first.files(), "passes", 0, std::string(30'000, 'p'))));
    const auto waits_alone = [&] {
      const auto pairs = first.run(first.admin->status());
      const auto is_named = [&](const char* path) {
        return std::ranges::count(pairs->at(0).waiting.outgoing, path, &site::WaitingChange::path) == 1;
      };
      return pairs && second.run(second.files().resolve("passes")) && pairs->at(0).state != "in_sync" &&
             is_named("/refused") && is_named("/retained") && is_named("/huge");
    };
    for (const runtime::Instant deadline = sites_.world().now() + 2min; !waits_alone();
         sites_.world().run_for(1s))
      if (sites_.world().now() > deadline)
        return fail(Errc::timed_out, "a refused file is not named, or holds back another");
    // A new agent must find the refused change again.
    sites_.world().run_for(5s);
    for (const auto& server : second.cluster.servers()) second.cluster.restart_server(*server);
    sites_.world().run_until([&] { return second.cluster.all_serve(); }, 5min);
    TRY(hold_at_second_site(false));
    TRY(first.run(first.files().unlink(meta::kRootInode, "huge", {})));
    return limit_user(0);
  }

  Result<void> check() {
    Site& first = sites_[0];
    Result<FileTree> written;
    if (one_way_) {
      (void)first.run(first.files().unlink(meta::kRootInode, "ends", {}));
      (void)first.run(first.files().sync_all());
      written = first.run(read_tree(&first.files(), meta::kRootInode));
    }
    TRY_ASSIGN(const FileTree tree, sites_.converge());
    if (one_way_ && tree.contains(site::kConflictDirectory))
      complain_("there is a conflict, although only one site writes");
    if (one_way_ && written && tree != *written)
      complain_("replication has changed the tree of the only site that writes");
    if (one_way_ && first.run(first.admin->status()).value().at(0).applied != 0)
      complain_("a replica sends changes of its own");
    TRY_ASSIGN(const std::string point, sites_.await_recovery_point(first, sites_[1]));
    // A successor has the same files, and may take its place during the read.
    const client::SnapshotAdmin snapshots{sites_[1].admin->env, sites_[1].admin->router, sites_[1].files()};
    TRY(sites_[1].run(snapshots.hold(point, true)));
    TRY_ASSIGN(const client::Inode top, sites_[1].run(sites_[1].files().resolve(".snapshots/" + point)));
    TRY_ASSIGN(const FileTree copy, sites_[1].run(read_tree(&sites_[1].files(), top.id)));
    if (copy != tree) complain_("the newest recovery point differs from its source");
    TRY(sites_[1].run(snapshots.hold(point, false)));
    (void)sites_[1].run(users_[1].read_steps());
    std::string kept = ledger_.deleted;
    for (const auto& [path, entry] : tree) {
      kept += entry.content;
      const bool is_loser = path.starts_with(site::kConflictDirectory) &&
                            std::ranges::count(path, '/') == 1 && !path.ends_with(site::kInfoSuffix);
      if (is_loser && !tree.contains(path + site::kInfoSuffix)) complain_(path + " is not listed");
    }
    for (const std::string& line : ledger_.written)
      if (!kept.contains(line)) complain_(line + " is lost, and no conflict has it");
    return verdict_;
  }

  Result<void> restore(Site& site) {
    TRY(lose_all_now(site.cluster));
    site.mount();
    sites_.world().run_for(5s);
    TRY_ASSIGN(const std::vector<site::PairStatus> pairs, site.run(site.admin->status()));
    for (const site::PairStatus& pair : pairs) {
      if (pair.state != "restored" && pair.state != "starting")
        complain_("a restored cluster replicates unasked");
      TRY(site.run(site.admin->set_paused(pair.link, false)));
    }
    return verdict_;
  }

  sim::RandomStream random_;
  const bool one_way_, restores_, refuses_;
  Result<void> verdict_;
  const Complain complain_ = [this](std::string why) {
    if (verdict_) verdict_ = fail(Errc::corrupt, std::move(why));
  };
  SiteUser::Ledger ledger_;
  std::deque<SiteUser> users_;
  runtime::Instant round_ends_{};
  int running_ = 0;
  Sites sites_;
};

}  // namespace

std::string run_sites(u64 seed) {
  const Result<void> done = SiteRun(seed).run();
  return done ? "" : done.error().to_string();
}

}  // namespace claudefs::simulator
