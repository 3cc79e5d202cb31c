#include "access/nfs/v4/opens.h"

#include "base/mutant.h"

namespace claudefs::access::nfs::v4 {

using runtime::Task;

std::shared_ptr<Open> Opens::find(const Buffer& owner, const AllOpens::File& file) const {
  const auto at = by_owner_.find({file, owner.text()});
  return at == by_owner_.end() ? nullptr : at->second;
}

std::shared_ptr<Open> Opens::add(Open open) {
  auto made = std::make_shared<Open>(std::move(open));
  opens_[made->id.other] = made;
  by_owner_[{made->file(), made->owner.text()}] = made;
  all_.add(made->file(), made->mode);
  readable_->add(made->id, made->file());
  return made;
}

void Opens::change(Open& open, Mode to) {
  all_.remove(open.file(), open.mode);
  open.mode = to;
  all_.add(open.file(), open.mode);
}

std::shared_ptr<Locks> Opens::find_locks(const Buffer& owner, const std::shared_ptr<Open>& open) const {
  const auto at = lockers_.find({open.get(), owner.text()});
  return at == lockers_.end() ? nullptr : at->second;
}

std::shared_ptr<Locks> Opens::add(Locks locks) {
  auto made = std::make_shared<Locks>(std::move(locks));
  locks_[made->id.other] = made;
  lockers_[{made->open.get(), made->owner.text()}] = made;
  all_.count_locks(1);
  return made;
}

void Opens::free(std::shared_ptr<Locks> locks) {
  if (locks_.erase(locks->id.other) == 0) return;
  lockers_.erase({locks->open.get(), locks->owner.text()});
  all_.count_locks(-1);
}

Opens::Found Opens::find(const Stateid& id) const {
  Found out;
  u32 newest = 0;
  if (const auto open = opens_.find(id.other); open != opens_.end()) {
    out.open = open->second;
    newest = out.open->id.sequence;
  } else if (const auto locks = locks_.find(id.other); locks != locks_.end()) {
    out.locks = locks->second;
    out.open = out.locks->open;
    newest = out.locks->id.sequence;
  } else {
    return {Status::bad_stateid, {}, {}};
  }
  // 0 stands for the newest.
  if (id.sequence != 0 && id.sequence != newest)
    return {id.sequence < newest ? Status::old_stateid : Status::bad_stateid, {}, {}};
  return out;
}

std::vector<std::shared_ptr<Locks>> Opens::forget(std::shared_ptr<Open> open) {
  open->closed = true;
  if (opens_.erase(open->id.other) == 0) return {};
  readable_->remove(open->id);
  by_owner_.erase({open->file(), open->owner.text()});
  all_.remove(open->file(), open->mode);
  std::vector<std::shared_ptr<Locks>> out;
  for (auto at = lockers_.lower_bound({open.get(), {}});
       at != lockers_.end() && std::get<0>(at->first) == open.get(); ++at)
    out.push_back(at->second);
  for (const std::shared_ptr<Locks>& locks : out) free(locks);
  return out;
}

bool Opens::excludes_others() const {
  return std::ranges::any_of(locks_, [](const auto& one) { return !one.second->held.empty(); }) ||
         std::ranges::any_of(opens_, [](const auto& one) { return one.second->reserved; });
}

bool Opens::forbids_layout(const AllOpens::File& file) const {
  for (auto at = by_owner_.lower_bound({file, {}}); at != by_owner_.end() && at->second->file() == file;
       ++at) {
    const Open& open = *at->second;
    if (open.mode.denies != 0 || (open.locked && (open.mode.access & kWrite) != 0)) return true;
  }
  return false;
}

Task<Result<bool>> update_reservation(std::shared_ptr<Open> open, bool reclaim) {
  const auto current = [&open] { return open->closed ? Mode() : open->mode; };
  // Another request may change the open while the cluster answers.
  for (;; reclaim = false) {
    const Mode mode = current();
    const client::ShareReservation wanted{open->number, open->identity, static_cast<u8>(mode.access),
                                          static_cast<u8>(mode.denies), reclaim};
    open->reserved |= mode.denies != 0;
    const Result<bool> granted = co_await open->share->files->reserve_share(open->inode, wanted).result();
    if (!granted && granted.error().code == Errc::unsupported) {  // during an upgrade it holds here only
      open->reserved = false;
      co_return true;
    }
    if (!granted || !*granted) co_return granted;
    open->reserved = mode.denies != 0;
    if (current() == mode) co_return true;
  }
}

Task<void> Opens::close_some(std::vector<std::shared_ptr<Open>> opens, detail::LockFate fate) {
  std::vector<std::shared_ptr<Locks>> all;
  for (const std::shared_ptr<Open>& open : opens)
    for (std::shared_ptr<Locks>& each : forget(open)) all.push_back(std::move(each));
  for (const std::shared_ptr<Locks>& locks : all) {
    const Open& open = *locks->open;
    if (locks->held.empty() || CFS_MUTANT(nfs_lock_outlives_owner)) continue;
    if (!co_await detached_.keep(open.share->files, open.inode, locks->number, fate))
      (void)co_await open.share->files->unlock_all(open.use.handle(), locks->number).result();
  }
  for (const std::shared_ptr<Open>& open : opens) {
    if (!open->reserved) continue;
    if (!co_await detached_.keep(open->share->files, open->inode, open->number, fate))
      (void)co_await update_reservation(open).result();
  }
}

Task<void> Opens::close(std::shared_ptr<Open> open) {
  return close_some({std::move(open)}, detail::LockFate::release);
}

Task<void> Opens::close_all(detail::LockFate fate) {
  std::vector<std::shared_ptr<Open>> all;
  for (const auto& [id, open] : opens_) all.push_back(open);
  return close_some(std::move(all), fate);
}

}  // namespace claudefs::access::nfs::v4
