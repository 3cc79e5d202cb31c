#include "client/detail/restore/obstacles.h"

#include "client/detail/snapshots/admin.h"
#include "client/detail/snapshots/same_file.h"
#include "meta/hlc.h"
#include "meta/retention.h"
#include "meta/s3_state.h"
#include "meta/service/trash_eviction.h"
#include "meta/snapshot_space.h"
#include "meta/tenants.h"
#include "runtime/scope.h"

namespace claudefs::client {
namespace {

using meta::QuotaKind;
using meta::QuotaSubject;
using meta::QuotaUse;
using runtime::Task;

// 0: none.
Task<Result<u32>> find_tenant_of(const SnapshotAdmin* admin) {
  for (const meta::TenantVolume& each :
       (co_await admin->router.call(ShardId{0}, meta::ListTenants())).volumes)
    if (each.volume == admin->files.volume().id) co_return each.tenant;
  co_return 0;
}

class RestoreSurvey {
 public:
  explicit RestoreSurvey(const SnapshotAdmin& admin) : admin_(admin), files_(admin.files) {}

  Task<Result<void>> visit(std::string path, Inode wanted, Inode live, InodeId payer) {
    admin_.progress("checking, files", ++seen_, 0);
    const bool is_tree = wanted.type == FileType::directory || live.type == FileType::directory;
    if (live.type == FileType::directory && wanted.type == FileType::directory) payer = live.quota_directory;
    if (meta::is_protected(live)) co_await check_may_stay(path, wanted, live);
    const auto looks = [](const Inode& of) {
      return std::tie(of.type, of.uid, of.gid, of.size, of.modified);
    };
    const bool is_written = is_tree ? wanted.type != live.type : looks(wanted) != looks(live);
    if (is_charged(wanted, names_in_snapshot_, 1)) add(wanted, payer, use_of(wanted), is_written);
    if (is_charged(live, live_names_, live.nlink)) add(live, live.quota_directory, -use_of(live), false);
    if (is_tree) co_await visit_entries(std::move(path), std::move(wanted), std::move(live), payer);
    co_return Result<void>();
  }

  Task<Result<void>> check_quotas() {
    const VolumeId volume = files_.volume().id;
    if (const u32 tenant = co_await find_tenant_of(&admin_))
      demands_[{QuotaKind::tenant, {}, tenant}] = demands_[{QuotaKind::volume, volume, 0}];
    std::map<QuotaSubject, meta::QuotaStateReply> states;
    std::map<QuotaSubject, Demand> sums;
    for (const auto& [first, demand] : demands_)
      for (QuotaSubject subject = first;;) {
        if (!states.contains(subject))
          states[subject] = co_await admin_.router.call(meta::home_of(subject, files_.shard_count()),
                                                        meta::QuotaState(subject));
        sums[subject].growth += demand.growth;
        sums[subject].writes |= demand.writes;
        if (states[subject].within == InodeId{}) break;
        subject = {QuotaKind::directory, volume, states[subject].within.value};
      }
    for (const auto& [subject, demand] : sums) co_await check_quota(subject, states[subject], demand);
    co_return Result<void>();
  }

 private:
  struct Demand {
    QuotaUse growth;
    bool writes = false;  // something is made for it, which needs quota even if the sum does not grow
  };
  static constexpr std::size_t kConcurrentLookups = 32;

  static QuotaUse use_of(const Inode& inode) {
    constexpr u64 kStatBlock = 512;
    return {static_cast<i64>((inode.allocated_bytes + kStatBlock - 1) / kStatBlock * kStatBlock), 1};
  }
  // A file with several names counts at the `nth` of them.
  static bool is_charged(const Inode& inode, std::map<InodeId, u32>& names, u32 nth) {
    if (inode.type == FileType::none) return false;
    return inode.type == FileType::directory || inode.nlink <= 1 || ++names[inode.id] == nth;
  }
  void add(const Inode& inode, InodeId payer, QuotaUse use, bool writes) {
    const auto charge = [&](QuotaKind kind, u64 id) {
      Demand& demand = demands_[{kind, files_.volume().id, id}];
      demand.growth += use;
      demand.writes |= writes;
    };
    charge(QuotaKind::volume, 0);
    charge(QuotaKind::user, inode.uid);
    charge(QuotaKind::group, inode.gid);
    if (payer != InodeId{}) charge(QuotaKind::directory, payer.value);
  }

  Task<Result<void>> check_may_stay(std::string path, Inode wanted, Inode live) {
    const bool is_directory = live.type == FileType::directory;
    if (is_directory && meta::is_s3_state(path)) co_return Result<void>();
    if (!is_directory && co_await is_same_file(&admin_, wanted, live)) co_return Result<void>();
    co_return fail(Errc::not_permitted,
                   fmt::format("/{} would have to change, but is immutable, append-only or retained; see "
                               "`claudefs retention show`",
                               path));
  }

  Task<Result<void>> list_into(std::map<std::string, bool>* names, InodeId directory,
                               std::vector<HandleId>* handles) {
    handles->push_back(co_await files_.open_directory(directory, Caller(), true));
    for (u64 cookie = 0;;) {
      const DirectoryPage page = co_await files_.read_directory(handles->back(), cookie, false);
      if (page.entries.empty()) co_return Result<void>();
      for (const DirectoryEntry& entry : page.entries)
        (*names)[entry.name] |= entry.type == FileType::directory;
      cookie = page.entries.back().cookie;
    }
  }

  Task<Result<void>> visit_entry(std::string path, const Inode* wanted, const Inode* live, std::string name,
                                 InodeId payer) {
    Inode its_wanted = co_await find_child(&files_, *wanted, name);
    Inode its_live = co_await find_child(&files_, *live, name);
    path = join_volume_path(path, name);
    co_return co_await visit(std::move(path), std::move(its_wanted), std::move(its_live), payer).result();
  }

  Task<Result<void>> visit_entries(std::string path, Inode wanted, Inode live, InodeId payer) {
    std::map<std::string, bool> names;  // true: a directory in either tree
    std::vector<HandleId> handles;      // keep the id of the snapshot's directory valid
    Result<void> done;
    for (const Inode* tree : {&wanted, &live})
      if (done && tree->type == FileType::directory)
        done = co_await list_into(&names, tree->id, &handles).result();
    std::vector<Task<Result<void>>> batch;
    for (auto entry = names.begin(); done && entry != names.end(); ++entry) {
      batch.push_back(visit_entry(path, &wanted, &live, entry->first, payer));
      if (!entry->second && batch.size() < kConcurrentLookups && std::next(entry) != names.end()) continue;
      for (const Result<void>& each : co_await runtime::join_all(
               admin_.env.executor(), std::exchange(batch, std::vector<Task<Result<void>>>())))
        if (!each) done = each;
    }
    for (const HandleId handle : handles) files_.release_directory(handle);
    co_return done;
  }

  // A lower bound of what deleted files give back when the subject needs it.
  Task<Result<QuotaUse>> reclaimable_of(QuotaSubject subject) {
    QuotaUse sum;
    for (u16 shard = 0; shard < files_.shard_count(); ++shard) {
      const meta::EvictableTrash trash =
          co_await admin_.router.call(ShardId{shard}, meta::FindEvictableTrash(subject));
      for (const meta::EvictableTrash::File& file : trash.files) sum += file.use;
      sum += trash.purging;
    }
    co_return sum;
  }

  Task<Result<void>> check_quota(QuotaSubject subject, meta::QuotaStateReply state, Demand demand) {
    const meta::Hlc now = meta::hlc_of(admin_.env.wall_now());
    const auto excess = [&](i64 QuotaUse::* figure, meta::Hlc over_since) -> i64 {
      const i64 hard = state.limits.hard.*figure, soft = state.limits.soft.*figure;
      const bool is_grace_over = soft != 0 && over_since != meta::Hlc{} &&
                                 now >= meta::hlc_after(over_since, state.limits.grace_seconds * 1000);
      const i64 limit = is_grace_over ? soft : hard;
      if (limit == 0 || (!demand.writes && demand.growth.*figure <= 0)) return 0;
      return state.use.*figure + demand.growth.*figure - limit;
    };
    QuotaUse over{excess(&QuotaUse::bytes, state.bytes_over_since),
                  excess(&QuotaUse::inodes, state.inodes_over_since)};
    if (over.bytes > 0 || over.inodes > 0) over += -co_await reclaimable_of(subject);
    if (over.bytes <= 0 && over.inodes <= 0) co_return Result<void>();
    co_return fail(
        Errc::quota_exceeded,
        fmt::format("the result would exceed the quota of {} by {} {}; raise it, or empty the trash",
                    meta::to_string(subject), over.bytes > 0 ? over.bytes : over.inodes,
                    over.bytes > 0 ? "bytes" : "inodes"));
  }

  const SnapshotAdmin& admin_;
  FileSystem& files_;
  std::map<QuotaSubject, Demand> demands_;  // of directories: without those of the quota directories in them
  std::map<InodeId, u32> names_in_snapshot_, live_names_;
  u64 seen_ = 0;
};

}  // namespace

Task<Result<Inode>> find_child(FileSystem* files, Inode directory, std::string name) {
  if (directory.type != FileType::directory) co_return Inode();
  Result<Inode> found = co_await files->lookup(directory.id, std::move(name)).result();
  const bool is_hidden = found && is_in_snapshot(found->id) && !is_in_snapshot(directory.id);
  co_return is_hidden || (!found && found.error().code == Errc::not_found) ? Inode() : found;
}

Task<Result<void>> check_restorable(const SnapshotAdmin* admin, std::string path, Inode wanted, Inode live,
                                    InodeId payer) {
  RestoreSurvey survey(*admin);
  co_await survey.visit(std::move(path), std::move(wanted), std::move(live), payer);
  co_return co_await survey.check_quotas().result();
}

Task<Result<void>> check_snapshot_space(const SnapshotAdmin* admin) {
  const u32 tenant = co_await find_tenant_of(admin);
  if (tenant == 0) co_return Result<void>();
  auto all = co_await admin->router.call(ShardId{0}, meta::ListSnapshotSpace()).result();
  if (!all && all.error().code == Errc::unsupported) co_return Result<void>();  // a release without limits
  const meta::TenantSnapshotSpace space = (co_await std::move(all)).tenants[tenant];
  if (space.limit == 0 || space.bytes < space.limit) co_return Result<void>();
  co_return fail(
      Errc::not_permitted,
      "no snapshot can keep the present state, because the tenant's snapshots have reached their "
      "space limit; delete some, or raise it with `claudefs tenant set TENANT --snapshot-bytes SIZE`");
}

}  // namespace claudefs::client
