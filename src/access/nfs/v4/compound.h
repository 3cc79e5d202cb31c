// One request of NFS 4: operations that work on a current file one after the other, until one fails.
#pragma once

#include "access/nfs/detail/changes.h"
#include "access/nfs/v4/attributes.h"
#include "access/nfs/v4/clients.h"
#include "access/nfs/v4/top.h"
#include "access/nfs/v4/types.h"

namespace claudefs::access::nfs::v4 {

using detail::Context;
using detail::Target;
using runtime::Task;

struct Server {
  explicit Server(Context& context_)
      : context(context_),
        clients(context_.env, context_.detached),
        top(context_.exports),
        scope(context_.env.executor()) {}
  Context& context;
  Clients clients;
  Top top;
  u64 next_stateid = 1;
  Stateid new_stateid();
  DataServers data_servers;
  std::string data_address;  // of this gateway among them
  u64 lock_waiters = 0;
  bool recalling = false;  // layouts
  u64 layouts_given = 0;
  u64 layout_errors = 0;                    // that clients have told
  std::set<client::FileSystem*> promising;  // that know whom to ask before a file changes
  bool ends = false;                        // and gives no delegations any more
  u64 delegations_recalled = 0;
  u64 changes_shown = 0;  // to clients that may rely on lost delegations
  runtime::Scope scope;   // of calls to clients
};

class Compound {
 public:
  Compound(Server& server_, Call call_, Buffer operations)
      : server(server_), context(server_.context), call(std::move(call_)), in(std::move(operations)) {}

  Server& server;
  Context& context;
  const Call call;
  XdrReader in;   // arguments of this operation and the next ones
  XdrWriter out;  // results of this operation
  u32 minor = 1;
  // After SEQUENCE. A further reactor has only the shared part, and a `server` without clients.
  std::shared_ptr<Session> session;
  std::shared_ptr<SharedSession> shared_session;
  std::optional<Target> just_found;  // by PUTFH on a further reactor, for the next use of the current file
  Buffer handle, saved;              // current and saved file
  Stateid stateid, saved_stateid;    // current
  // Of this operation, if it has used a file.
  const client::FileSystem* sampled = nullptr;
  client::OperationSample sample;

  bool is_further() const { return context.proxy_of != nullptr; }
  // Ends the operation with this status.
  [[nodiscard]] std::unexpected<Error> refuse(Status status) {
    refused_ = status;
    return fail(Errc::cancelled);
  }
  // Reads arguments. Errors: bad_xdr
  template <class T>
  Result<T> read() {
    T value{};
    in.get(value);
    if (!in.ok()) return refuse(Status::bad_xdr);
    return value;
  }
  Status status_of(const Result<void>& done) {
    if (done) return Status::ok;
    const Status refused = std::exchange(refused_, Status::ok);
    return refused != Status::ok ? refused : v4::status_of(done.error().code);
  }

  // The current file. Errors: no_file_handle, those of Context::find
  Task<Result<Target>> target();
  Task<Result<Target>> target_of(Buffer file);
  // The same, for an operation that changes something. Errors: read_only
  Task<Result<Target>> writable_target();
  // A name as RFC 8881 allows it. Errors: invalid, bad_name, name_too_long
  Result<std::string> read_name();
  // Attributes that the client wants to set, with numbers for the users and groups that it names. Errors:
  // bad_owner, delay, those of read_new()
  Task<Result<NewAttributes>> new_attributes(Values values);
  void set_current(const Target& of, const client::Inode& inode) {
    handle = context.handle_of(*of.share, inode);
    stateid = {};
  }
  // What the id of an open file, of locks or of a delegation lets the client do. Errors: those of the id.
  struct Right {
    AllOpens::File file;
    u32 access = 0;
  };
  Result<Right> right_of(const Stateid& id);
  // For I/O under this stateid. Errors: locked, if a share reservation denies it.
  Task<Result<void>> check_shares(const Target& file, Stateid id, u8 access);
  // Replaces the special "current" one.
  Stateid real(const Stateid& id) const { return id.is_current() ? stateid : id; }

 private:
  Status refused_ = Status::ok;
};

// An operation reads its arguments from `in`, and writes what comes behind the status of a success to `out`.
using Done = Task<Result<void>>;
using Operation = Done (*)(Compound&);

Done exchange_id(Compound& c);
Done create_session(Compound& c);
Done destroy_session(Compound& c);
Done destroy_client(Compound& c);
Done bind_connection(Compound& c);
Done control_back_channel(Compound& c);
Done reclaim_complete(Compound& c);
Done security(Compound& c);
Done security_of_handle(Compound& c);

Done put_handle(Compound& c);
Done put_root(Compound& c);
Done get_handle(Compound& c);
Done save_handle(Compound& c);
Done restore_handle(Compound& c);
Done lookup(Compound& c);
Done lookup_parent(Compound& c);
Done create(Compound& c);
Done remove(Compound& c);
Done rename(Compound& c);
Done link(Compound& c);
Done read_directory(Compound& c);
Done read_link(Compound& c);

Done get_attributes(Compound& c);
Done set_attributes(Compound& c);
Done access(Compound& c);
Done is_same(Compound& c);
Done differs(Compound& c);

Done open(Compound& c);
Done close(Compound& c);
Done downgrade(Compound& c);
Done return_delegation(Compound& c);
Done free_stateid(Compound& c);
Done test_stateids(Compound& c);
Done lock(Compound& c);
Done test_lock(Compound& c);
Done unlock(Compound& c);

Done read(Compound& c);
Done write(Compound& c);
Done commit(Compound& c);
Done allocate(Compound& c);
Done deallocate(Compound& c);
Done seek(Compound& c);
Done clone(Compound& c);
Done copy(Compound& c);

Done get_device(Compound& c);
Done get_layout(Compound& c);
Done commit_layout(Compound& c);
Done return_layout(Compound& c);
Done layout_error(Compound& c);
Done layout_statistics(Compound& c);

Done get_xattr(Compound& c);
Done set_xattr(Compound& c);
Done list_xattrs(Compound& c);
Done remove_xattr(Compound& c);

// Clients leave gateways that are gone. `server` outlives it.
Task<void> recall_lost_layouts(Server& server);

// Gives the client of an OPEN a delegation for reading, if it may have one.
Task<DelegationPtr> delegate(Compound* c, const Target* file, std::shared_ptr<Open> open);
void begin_recall(Server& server, const DelegationPtr& given);
// Returns when their clients have given them back, or lost them.
Task<void> take_back(Server* server, std::vector<DelegationPtr> all);

// Shared by several operations.
Values describe(const Compound& c, const Target& target, const Bitmap& wanted,
                std::optional<client::FileSystemUsage> usage = {}, PosixLists lists = {});
// The lists that a client wants a new file to have, if it does. They are set after it was made: until then
// the mode in `wanted` lets nobody else in. Errors: attribute_unsupported, bad_owner
Result<std::optional<PosixLists>> lists_of_new(Compound& c, NewAttributes& wanted, client::FileType type,
                                               const client::Caller& maker);
Task<Change> change_since(const Target& file);  // never atomic
Task<Change> change_since(const Target& directory, const detail::DirectoryChange& change);

}  // namespace claudefs::access::nfs::v4
