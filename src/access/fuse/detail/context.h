// What every handler needs: the file system, the options, and what the kernel holds.
#pragma once

#include <map>

#include "access/fuse/detail/caller_cache.h"
#include "access/fuse/detail/direct_appends.h"
#include "access/fuse/detail/directory_nodes.h"
#include "access/fuse/detail/moved_directories.h"
#include "access/fuse/detail/name_trust.h"
#include "access/fuse/detail/node_ids.h"
#include "access/fuse/detail/passthrough/open_modes.h"
#include "access/fuse/detail/rename_races.h"
#include "access/fuse/detail/renamed_dentries.h"
#include "access/fuse/detail/reply.h"
#include "access/fuse/detail/request.h"
#include "access/fuse/detail/revalidations.h"
#include "access/fuse/detail/rollbacks.h"
#include "access/fuse/kernel/cache.h"
#include "access/fuse/kernel/directory_places.h"
#include "access/fuse/session.h"
#include "runtime/scope.h"

namespace claudefs::access::fuse::detail {

using runtime::Task;

struct Context {
  runtime::Env& env;
  client::FileSystem& fs;
  SessionOptions options;
  KernelCache& kernel;
  CallerCache callers;
  DirectoryPlaces places;
  // The kernel gives the root of every mount the number 1.
  InodeId inode_of(u64 node) const { return node == FUSE_ROOT_ID ? fs.volume().root : inode_of_node(node); }
  u64 node_of(InodeId inode) const {
    if (inode == fs.volume().root) return FUSE_ROOT_ID;
    if (DirectoryNodes::may_have_successor(inode)) return directories.node_of(inode);
    return passthrough ? passthrough->node_of(inode) : inode.value;
  }
  // Requests that wait for a lock, by their number. An interrupt ends the wait.
  std::map<u64, class LockRequest*> lock_waits;
  NameTrust name_trust{};
  bool maps_direct_descriptors = false;  // as agreed with the kernel
  DirectAppends direct_appends{env};
  Rollbacks rollbacks{fs.caching(), kernel, options.records.get()};
  MovedDirectories moved{env, options, places};
  DirectoryNodes directories{options.records.get()};
  DentryTable dentries{};
  RenameRaces rename_races{env, dentries, options.kernel_checks_permissions};
  RenamedDentries renamed{env, fs, dentries, places};
  Revalidations revalidations{options, places, dentries};
  // A thread's request was refused with ESTALE for an inode's new permissions.
  struct PermissionRetry {
    u32 voidings = 0;               // KernelInode's, at that time
    bool was_revalidation = false;  // then Linux repeats the lookup without checking again
  };
  std::map<std::pair<InodeId, u32>, PermissionRetry> permission_retries{};
  std::unique_ptr<OpenModes> passthrough{};  // null unless it was requested
  u64 random_id = env.random().next();       // tells this process from those of other mounts
  // The kernel holds the directory, and perhaps not in `parent`.
  bool may_be_elsewhere(InodeId directory, InodeId parent) const {
    const std::optional<Place> known = places.of(directory);
    return known ? known->parent != parent : kernel.lookups_of(directory) != 0;
  }
  std::optional<Ownership> ownership_of(InodeId inode) const {
    const KernelInode* const known = kernel.find(inode);
    return known != nullptr ? known->permissions.last_given() : std::nullopt;
  }
  // Linux lets a squashed user search any directory, and asks for no name that it has cached.
  bool must_check_lookups_in(InodeId directory) const;
  bool doubts_permissions(InodeId inode) const {
    const KernelInode* const known = kernel.find(inode);
    return known != nullptr && known->permissions.are_in_doubt();
  }
};
class LockRequest final : public client::LockWait {
 public:
  LockRequest(Context& context, u64 unique) : context_(context), unique_(unique) {
    context_.lock_waits[unique_] = this;
  }
  ~LockRequest() override { context_.lock_waits.erase(unique_); }
  LockRequest(const LockRequest&) = delete;
  LockRequest& operator=(const LockRequest&) = delete;
  bool cancelled() const override { return cancelled_; }
  void cancel() { cancelled_ = true; }

 private:
  Context& context_;
  u64 unique_;
  bool cancelled_ = false;
};

// A handler runs to its end on the session's Scope. `context` outlives it.
using Handler = Task<Result<Reply>> (*)(Context& context, Request request);
// Returns null for opcodes that are answered ENOSYS.
Handler find_handler(u32 opcode);

// If another mount has removed a directory that the kernel still holds, returns its last attributes. Else
// nothing.
Task<std::optional<client::Inode>> removed_elsewhere(Context& context, InodeId directory);

// Call it with current attributes. If the kernel holds a predecessor of this directory, retires its node.
void retire_predecessor(Context& context, const client::Inode& directory);
// Whether a directory of the request may have a successor that the mount has not yet seen.
bool may_be_replaced(const Context& context, const Request& request);
Task<Result<void>> retire_if_replaced(Context& context, const Request& request);
// The error for a request about a retired directory, which must not reach the successor. Else Errc::ok.
Errc error_if_retired(const Context& context, const Request& request);

// The error to answer instead of "stale": in a removed directory there is just nothing.
Task<Errc> why_stale(Context& context, Request request);

// Shared pieces of answers.
fuse_attr attributes_of(const client::Inode& inode);
// The attributes for a reply.
struct Shown {
  Shown(client::Inode attributes, bool cacheable = true)  // implicit
      : inode(std::move(attributes)), may_cache(cacheable) {}
  client::Inode inode;
  bool may_cache;
};
// For an inode that the kernel may have: KernelCache::before_reply.
Task<Shown> update_kernel(Context& context, client::Inode inode, AttributesFor purpose);
// Whether an open with these flags of open(2) gets FOPEN_DIRECT_IO.
bool opens_direct(const Context& context, u32 flags, bool is_being_written);
// Answers for the name in `parent`. `inode` may lack some of the attributes.
fuse_entry_out entry_of(Context& context, InodeId parent, const std::string& name, const Shown& shown);
fuse_attr_out attr_out_of(const Context& context, const Shown& shown);
// The same with given timeouts. These and the next three also serve further reactors.
fuse_entry_out entry_of(u64 node, const client::Inode& inode, runtime::Duration name_valid,
                        runtime::Duration attributes_valid);
fuse_attr_out attr_out_of(const client::Inode& inode, runtime::Duration valid);
std::vector<Buffer> reply_packet(u64 unique, int error, std::vector<Buffer> pieces);
inline bool fills_pages(const fuse_read_in& in) { return (in.read_flags & FUSE_READ_LOCKOWNER) == 0; }
bool is_plain_write(const fuse_write_in& in);  // it only has to be buffered where it says
Reply entry_reply(Context& context, InodeId parent, const std::string& name, const Shown& shown);
// The answer that there is no such name, if the kernel may keep that.
std::optional<Reply> absent_reply(const Context& context, InodeId parent, const std::string& name);
Reply attributes_reply(const Context& context, const Shown& shown);
client::Caller caller_of(Context& context, const Request& request);

// Records what the kernel will have once it gets the reply.
void record_reply(Context& context, const Request& request, const Reply& reply);
void forget_lookups(Context& context, InodeId inode, u64 count);
void forget_node(Context& context, u64 node, u64 count);

}  // namespace claudefs::access::fuse::detail
