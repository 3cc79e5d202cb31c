// OPEN, CLOSE, and what belongs to them.
#include "access/nfs/detail/byte_range.h"
#include "access/nfs/detail/changes.h"
#include "access/nfs/detail/new_file.h"
#include "access/nfs/v4/compound.h"
#include "base/mutant.h"

namespace claudefs::access::nfs::v4 {
namespace {

enum class How : u32 { unchecked = 0, guarded = 1, exclusive = 2, exclusive_with = 3 };
enum class Claim : u32 {
  name = 0,
  previous = 1,        // before a restart of this server
  delegated = 2,       // by its name; the client has opened it by itself, and gives the delegation back
  file = 4,            // the current one
  delegated_file = 5,  // the same, opened by the client itself
};
constexpr u32 kPosixLocks = 4, kMayNotifyLock = 0x20;
// What a client says of a delegation.
enum Wish : u32 {
  kNothing = 0,
  kForReading = 0x100,
  kForAnything = 0x300,
  kNotWished = 0x400,
  kWishes = 0xff00
};

struct Creation {
  bool wanted = false;
  How how = How::unchecked;
  Values values;
  Verifier verifier{};
  void get_xdr(XdrReader& in) {
    const u32 type = in.number();
    if (type > 1) in.spoil();
    wanted = type == 1;
    if (!wanted) return;
    in.get(how);
    if (how > How::exclusive_with) in.spoil();
    if (how >= How::exclusive) in.get(verifier);
    if (how != How::exclusive) in.get(values);
  }
};
struct OpenArgs {
  u32 sequence = 0;
  u32 access = 0, denies = 0;
  Owner owner;
  Creation creation;
  static auto fields(auto& self) {
    return field_list(self.sequence, self.access, self.denies, self.owner, self.creation);
  }
};

detail::NewFile new_file_of(std::string name, const Creation& creation, const NewAttributes& wanted) {
  const auto how = creation.how == How::exclusive_with ? detail::NewFile::How::exclusive
                                                       : detail::NewFile::How(creation.how);
  return {std::move(name), how, wanted.change, creation.verifier, wanted.umask};
}

Task<Result<void>> check_rights(Compound* c, const Target* file, u32 access) {
  if ((access & kWrite) != 0) co_await c->context.check_writable(*file);
  if (file->inode.type == client::FileType::directory) co_return c->refuse(Status::is_directory);
  if (file->inode.type == client::FileType::symlink) co_return c->refuse(Status::is_symlink);
  if (file->inode.type != client::FileType::regular) co_return c->refuse(Status::wrong_type);
  if ((access & kRead) != 0 && !co_await c->context.may(*file, meta::kMayRead))
    co_await c->context.check(*file, meta::kMayExecute);
  if ((access & kWrite) != 0) co_await c->context.check(*file, meta::kMayWrite);
  co_return Result<void>();
}

// Who has a delegation may have the file open without a word.
Task<Result<void>> end_delegations(Compound* c, const AllOpens::File* file, Mode wanted) {
  if ((wanted.access & kWrite) == 0 && (wanted.denies & kRead) == 0) co_return Result<void>();
  const Delegations& delegations = c->server.clients.delegations();
  // Linux does not give it back before it has the answer to this call.
  if (const DelegationPtr own = delegations.find(c->session->client->id, *file)) {
    begin_recall(c->server, own);
    co_return c->refuse(Status::delay);
  }
  co_await take_back(&c->server, delegations.of(*file));
  co_return Result<void>();
}

Task<Result<std::shared_ptr<Open>>> take_open(Compound* c, Target file, const OpenArgs* args, u32 access) {
  const ClientPtr client = c->session->client;
  const AllOpens::File key{&file.files(), file.inode.id};
  const Mode wanted{access, args->denies};
  detail::OpenFiles::Use use =
      co_await c->context.open.get_for(file.caller, file.files(), file.inode.id, (access & kWrite) != 0);
  co_await end_delegations(c, &key, wanted);
  std::shared_ptr<Open> open;
  // From the last question to the answer nobody else may run: two would not see each other.
  for (;;) {
    open = client->opens.find(args->owner.name, key);
    if (!c->server.clients.opens().is_in_the_way(key, wanted, open == nullptr ? Mode() : open->mode)) break;
    if (!co_await c->server.clients.end_expired()) co_return c->refuse(Status::share_denied);
  }
  if (CFS_MUTANT(nfs_open_waits_after_asking))
    co_await c->context.env.executor().sleep(runtime::Duration(1'000'000));
  if (client->ended) co_return c->refuse(Status::expired);
  if (open != nullptr) {
    if ((wanted.access & kWrite) != 0 && open->use.handle() != use.handle())
      open->read_use = std::exchange(open->use, std::move(use));
    client->opens.change(*open, {open->mode.access | wanted.access, open->mode.denies | wanted.denies});
    ++open->id.sequence;
  } else {
    if (!c->server.clients.opens().has_room()) co_return c->refuse(Status::delay);
    open = client->opens.add(Open{c->server.new_stateid(), Buffer::copy_of(args->owner.name.span()),
                                  file.share, file.inode.id, wanted, std::move(use)});
    open->number = detail::lock_owner(client->id, fmt::format("open {}", c->server.next_stateid));
    open->identity = detail::owner_identity(client->identity, args->owner.name.text());
  }
  co_return open;
}

enum class Opening : u8 { plain, reclaim, truncate };

// Truncates last, so that a refused open does not change the file. An empty file gets a new time, too.
Task<Result<void>> complete_open(Compound* c, Target* file, std::shared_ptr<Open> open, Opening how) {
  if (open->mode.denies != 0 || meta::may_deny(file->inode, open->mode.access)) {
    if (!co_await update_reservation(open, how == Opening::reclaim)) {
      if (how != Opening::reclaim) co_return c->refuse(Status::share_denied);
      c->context.note_refused_reclaim(c->call.peer, open->inode);
      co_return c->refuse(Status::reclaim_bad);
    }
  }
  if (how == Opening::truncate)
    file->inode = co_await detail::change_attributes(c->context, *file, {.size = 0});
  co_return Result<void>();
}

Task<Result<std::shared_ptr<Open>>> open_or_undo(Compound* c, Target* file, const OpenArgs* args, u32 access,
                                                 Opening how) {
  const ClientPtr client = c->session->client;
  const std::shared_ptr<Open> before = client->opens.find(args->owner.name, {&file->files(), file->inode.id});
  const Mode mode_before = before == nullptr ? Mode() : before->mode;
  const std::shared_ptr<Open> taken = co_await take_open(c, *file, args, access);
  const u32 sequence = taken->id.sequence;
  const Result<void> completed = co_await complete_open(c, file, taken, how).result();
  if (completed) co_return taken;
  // The client will not close what it has not got. But another of its calls may have used the open since.
  if (client->opens.find(taken->id).open == taken && taken->id.sequence == sequence) {
    if (sequence == 1) {
      co_await client->opens.close(taken);
    } else if (taken == before) {
      client->opens.change(*taken, mode_before);
      --taken->id.sequence;
      if (taken->reserved) (void)co_await update_reservation(taken).result();
    }
  }
  co_return fail(completed.error());
}

void put_delegation(Compound& c, const DelegationPtr& given, u32 wish) {
  enum Kind : u32 { kNoneGiven = 0, kReadGiven = 1, kNoneBecause = 3 };
  enum Why : u32 { kUnwanted = 0, kOthersInTheWay = 1 };
  if (given != nullptr) {
    c.out.put(u32{kReadGiven});
    c.out.put(given->id);
    c.out.put(false);  // whether it is recalled already
    // An entry that allows nobody anything. So the client asks for each user who opens the file.
    for (int i = 0; i < 3; ++i) c.out.put(u32{0});
    c.out.put(std::string());
  } else if (wish == kNothing) {
    c.out.put(u32{kNoneGiven});
  } else {
    c.out.put(u32{kNoneBecause});
    c.out.put(wish == kNotWished ? u32{kUnwanted} : u32{kOthersInTheWay});
    if (wish != kNotWished) c.out.put(false);  // whether it comes later
  }
}

}  // namespace

Done open(Compound& c) {
  const OpenArgs args = co_await c.read<OpenArgs>();
  const u32 access = args.access & kBoth;
  if (access == 0 || (args.denies & ~u32{kBoth}) != 0) co_return c.refuse(Status::invalid);
  NewAttributes wanted = co_await c.new_attributes(args.creation.values);
  const Claim claim = co_await c.read<Claim>();
  // First a client says that it has asked for all that it had.
  if (claim != Claim::previous && c.session->client->reclaims) co_return c.refuse(Status::grace);
  const bool is_delegated = claim == Claim::delegated || claim == Claim::delegated_file;
  if (is_delegated) {
    const Stateid id = c.real(co_await c.read<Stateid>());
    const Status known = c.server.clients.delegations().find(c.session->client->id, id).status;
    if (known != Status::ok) co_return c.refuse(known);
    if (args.creation.wanted || (access & kWrite) != 0) co_return c.refuse(Status::invalid);
  }
  Change change;
  bool made = false, was_delegated = false;
  Target file;
  if (claim == Claim::name || claim == Claim::delegated) {
    const std::string name = co_await c.read_name();
    const Target directory = co_await c.target();
    if (directory.inode.type != client::FileType::directory) co_return c.refuse(Status::not_directory);
    if (args.creation.wanted) co_await c.context.check_writable(directory);
    co_await c.context.check(directory, meta::kMayExecute);
    file = directory;
    if (args.creation.wanted) {
      std::optional<PosixLists> lists =
          co_await lists_of_new(c, wanted, client::FileType::regular, directory.caller);
      detail::DirectoryChange creation = c.context.change_of(directory);
      co_await creation.begin();
      detail::FileMade found =
          co_await detail::make_file(c.context, directory, new_file_of(name, args.creation, wanted));
      made = found.is_new;
      file.inode = std::move(found.inode);
      if (made && lists) co_await detail::set_lists(file, std::move(*lists));
      change = co_await change_since(directory, creation);
    } else {
      file.inode = co_await directory.files().lookup(directory.inode.id, name, directory.caller);
      change = {false, change_of(directory.inode), change_of(directory.inode)};
    }
    if (made && args.creation.how >= How::exclusive) {
      add(wanted.set, kSetAccessed);
      add(wanted.set, kSetModified);
    }
  } else if (claim == Claim::file || claim == Claim::previous || claim == Claim::delegated_file) {
    if (claim == Claim::previous) {
      // The delegation that the client had. It gets none again: the file may have changed since.
      was_delegated = co_await c.read<u32>() != 0;
      if (!c.session->client->reclaims) co_return c.refuse(Status::no_grace);
    }
    file = co_await c.target();
    // The client believes that the name still leads here. It may lead to another file.
    const AllOpens::File key{&file.files(), file.inode.id};
    if (claim == Claim::file && file.inode.nlink == 0 &&
        c.session->client->opens.find(args.owner.name, key) == nullptr)
      co_return c.refuse(Status::stale);
  } else {
    co_return c.refuse(Status::unsupported);  // no delegation outlives its client
  }
  const bool empties =
      claim == Claim::name && !made && args.creation.how == How::unchecked && wanted.change.size == 0;
  const u32 needed = empties ? access | kWrite : access;
  // Who makes a file may open it whatever its mode.
  if (!made) co_await check_rights(&c, &file, needed);
  const Opening how = empties                    ? Opening::truncate
                      : claim == Claim::previous ? Opening::reclaim
                                                 : Opening::plain;
  const std::shared_ptr<Open> taken = co_await open_or_undo(&c, &file, &args, needed, how);
  taken->was_delegated |= was_delegated;
  const Stateid id = taken->id;
  const u32 wish = args.access & kWishes;
  const bool wants = wish == kNothing || wish == kForReading || wish == kForAnything;
  DelegationPtr given;
  if (wants && !is_delegated) given = co_await delegate(&c, &file, taken);
  c.set_current(file, file.inode);
  c.stateid = id;
  c.out.put(id);
  c.out.put(change);
  c.out.put(kPosixLocks | (c.session->back.is_up() ? kMayNotifyLock : 0));
  c.out.put(made ? wanted.set : Bitmap());
  put_delegation(c, given, wish);
  co_return Result<void>();
}

Done close(Compound& c) {
  co_await c.read<u32>();  // a number that only older versions use
  const Stateid id = c.real(co_await c.read<Stateid>());
  const Opens::Found found = c.session->client->opens.find(id);
  if (found.status != Status::ok) co_return c.refuse(found.status);
  if (found.locks != nullptr) co_return c.refuse(Status::bad_stateid);
  co_await c.session->client->opens.close(found.open);
  c.stateid = {};
  Stateid none;
  none.sequence = ~u32{0};  // the invalid one
  c.out.put(none);
  co_return Result<void>();
}

Done downgrade(Compound& c) {
  const Stateid id = c.real(co_await c.read<Stateid>());
  co_await c.read<u32>();
  const u32 access = co_await c.read<u32>() & kBoth;
  const u32 denies = co_await c.read<u32>();
  const Opens::Found found = c.session->client->opens.find(id);
  if (found.status != Status::ok) co_return c.refuse(found.status);
  Open& open = *found.open;
  if (access == 0 || (access & ~open.mode.access) != 0 || (denies & ~open.mode.denies) != 0)
    co_return c.refuse(Status::invalid);
  c.session->client->opens.change(open, {access, denies});
  if (open.reserved) co_await update_reservation(found.open);
  ++open.id.sequence;
  c.stateid = open.id;
  c.out.put(open.id);
  co_return Result<void>();
}

Done free_stateid(Compound& c) {
  const Stateid id = c.real(co_await c.read<Stateid>());
  Delegations& delegations = c.server.clients.delegations();
  if (const DelegationPtr given = delegations.find(c.session->client->id, id).delegation) {
    if (!given->revoked) co_return c.refuse(Status::locks_held);
    delegations.end(given);
    c.server.clients.forgets_lost(*c.session->client);
    co_return Result<void>();
  }
  Opens& opens = c.session->client->opens;
  const Opens::Found found = opens.find(id);
  if (found.status != Status::ok) co_return c.refuse(found.status);
  if (found.locks == nullptr || !found.locks->held.empty()) co_return c.refuse(Status::locks_held);
  opens.free(found.locks);
  co_return Result<void>();
}

Done test_stateids(Compound& c) {
  const std::vector<Stateid> ids = co_await c.read<std::vector<Stateid>>();
  std::vector<Status> out;
  for (const Stateid& id : ids) {
    Status status = Status::bad_stateid;
    if (!id.is_anonymous() && !id.is_bypass()) status = c.session->client->opens.find(id).status;
    if (status == Status::bad_stateid)
      status = c.server.clients.delegations().find(c.session->client->id, id).status;
    out.push_back(status);
  }
  c.out.put(out);
  co_return Result<void>();
}

}  // namespace claudefs::access::nfs::v4
