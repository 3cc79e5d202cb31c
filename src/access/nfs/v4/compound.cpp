#include "access/nfs/v4/compound.h"

#include "base/log.h"

#include <cstring>

#include "base/mutant.h"

namespace claudefs::access::nfs::v4 {

Stateid Server::new_stateid() {
  Stateid out{1, {}};
  const u64 number = next_stateid++;
  // Ids of an earlier process must not be taken for ours.
  const u32 process = static_cast<u32>(context.started >> 32) | 1;
  std::memcpy(out.other.data(), &process, sizeof(process));
  std::memcpy(out.other.data() + sizeof(process), &number, sizeof(number));
  return out;
}

Task<Result<Target>> Compound::target_of(Buffer file) {
  if (file.empty()) co_return refuse(Status::no_file_handle);
  if (Top::path_of(file))
    co_return refuse(Status::read_only);  // there are exports below it, and nothing else
  std::optional<Target> known = std::exchange(just_found, std::nullopt);
  CFS_CHECK(!known || file == handle);
  Result<Target> found = known ? std::move(*known) : Target();
  if (!known) found = co_await context.find(file, call).result();
  if (!found && found.error().code == Errc::access_denied && context.is_too_weak(file, call))
    co_return refuse(Status::wrong_security);
  if (found) {
    sampled = found->reads().identity();
    sample.uid = found->caller.uid;
  }
  co_return found;
}

Result<Compound::Right> Compound::right_of(const Stateid& id) {
  if (is_further()) {
    const std::optional<AllOpens::File> file = shared_session->stateids().find(id);
    if (!file) return client::needs_main();
    return Right{*file, kRead};
  }
  const Opens::Found found = session->client->opens.find(id);
  if (found.status == Status::ok) return Right{found.open->file(), found.open->mode.access};
  if (found.status != Status::bad_stateid) return refuse(found.status);
  const Delegations::Found given = server.clients.delegations().find(session->client->id, id);
  if (given.status != Status::ok) return refuse(given.status);
  return Right{given.delegation->file(), kRead};
}

Task<Result<Target>> Compound::target() { return target_of(handle); }

Task<Result<Target>> Compound::writable_target() {
  Target out = co_await target();
  co_await context.check_writable(out);
  co_return out;
}

Result<std::string> Compound::read_name() {
  TRY_ASSIGN(std::string name, read<std::string>());
  if (name.empty()) return refuse(Status::invalid);
  if (name.size() > 255) return refuse(Status::name_too_long);
  if (name == "." || name == ".." || name.find('/') != std::string::npos ||
      name.find('\0') != std::string::npos)
    return refuse(Status::bad_name);
  return name;
}

Values describe(const Compound& c, const Target& target, const Bitmap& wanted,
                std::optional<client::FileSystemUsage> usage, PosixLists lists) {
  Described of{target.inode, {}, target.share->volume.value, usage, std::move(lists)};
  if (has(wanted, kHandle)) of.handle = c.context.handle_of(*target.share, target.inode);
  const bool is_file = target.inode.type == client::FileType::regular;
  if (is_file && c.session != nullptr && c.server.clients.relies_on_lost(*c.session->client) &&
      !CFS_MUTANT(nfs_delegation_hides_change))
    of.change_plus = ++c.server.changes_shown;
  return describe(of, wanted);
}

Task<Change> change_since(const Target& file) {
  const Result<client::Inode> now = co_await file.files().get_attributes(file.inode.id).result();
  co_return Change{false, change_of(file.inode), change_of(now.value_or(file.inode))};
}

Task<Change> change_since(const Target& directory, const detail::DirectoryChange& change) {
  const detail::DirectoryChange::Outcome seen = co_await change.finish();
  co_return Change{seen.before.has_value(), change_of(seen.before.value_or(directory.inode)),
                   change_of(seen.after.value_or(directory.inode))};
}

Task<Result<void>> Compound::check_shares(const Target& file, Stateid id, u8 access) {
  if (!meta::may_deny(file.inode, access) || (id.is_bypass() && access == kRead)) co_return Result<void>();
  if (is_further()) co_return client::needs_main();
  // The cluster has recorded the access of an open that denies something, and keeps conflicts out.
  const std::shared_ptr<Open> open = session->client->opens.find(id).open;
  if (open != nullptr && open->reserved && open->inode == file.inode.id) co_return Result<void>();
  if (co_await context.shares_allow(file, access)) co_return Result<void>();
  co_return refuse(Status::locked);
}

static Task<Result<u32>> number_of(Compound* c, std::string name, bool is_group) {
  if (const std::optional<u32> id = id_of(name)) co_return *id;
  const Result<std::optional<u32>> found =
      co_await c->context.owners.find(std::move(name), is_group).result();
  if (!found) {
    log::warn("nfs", "a user cannot be looked up", {log::kv("error", found.error().text)});
    co_return c->refuse(Status::delay);
  }
  if (!*found) co_return c->refuse(Status::bad_owner);
  co_return **found;
}

Task<Result<NewAttributes>> Compound::new_attributes(Values values) {
  std::expected<NewAttributes, Status> out = read_new(values);
  if (!out) co_return refuse(out.error());
  if (out->owner) out->change.uid = co_await number_of(this, *out->owner, false);
  if (out->group) out->change.gid = co_await number_of(this, *out->group, true);
  if (!out->acl) co_return std::move(*out);
  for (AclEntry& entry : *out->acl)
    if (entry.who != kAclOwner && entry.who != kAclGroup && entry.who != kAclEveryone)
      entry.who = name_of(co_await number_of(this, entry.who, (entry.flags & AclEntry::kNamesGroup) != 0));
  co_return std::move(*out);
}

}  // namespace claudefs::access::nfs::v4
