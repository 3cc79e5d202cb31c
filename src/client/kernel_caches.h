// What a kernel caches of this file system, and how to make it forget that. An access protocol implements
// this interface; the client library calls it when it gives back a lease.
#pragma once

#include <optional>
#include <string>

#include "base/ids.h"
#include "client/types.h"
#include "runtime/env.h"
#include "runtime/task.h"

namespace claudefs::client {

inline constexpr runtime::Duration kNameTrusted = std::chrono::seconds(1);  // the max timeout of a name
// Linux starts a timeout when it gets the reply, and rounds it up to clock ticks of up to 10 ms.
inline constexpr runtime::Duration kJiffyRounding = std::chrono::milliseconds(20);

// What the kernel's permission checks use of an inode.
struct Ownership {
  u32 uid = 0;
  u32 gid = 0;
  u16 mode = 0;
  static Ownership of(const Inode& inode) { return {inode.uid, inode.gid, inode.mode}; }
  bool operator==(const Ownership&) const = default;
};

// Why the kernel wants a file's attributes.
enum class AttributesFor : u8 {
  status,  // stat or a permission check
  read,
  change,  // Linux applies the reply to a change even if it has newer attributes
  lookup,  // it may hold the directory's lock
};

// What decides whether Linux applies the permissions in a reply.
struct AttributeRequest {
  runtime::Instant arrived = runtime::Instant::never();  // the default means now
  std::optional<Ownership> last_given{};                 // in a reply of any kind
};

// What Linux does with the size in a reply.
enum class SizeReply : u8 {
  first,          // it makes the inode from it
  if_newest,      // it ignores it if anything has changed since the request
  unconditional,  // it applies it whenever the caller runs again, even over a newer one
};

enum class Refresh : u8 {
  applied,      // the kernel was seen to have the new attributes
  ignored,      // concurrent changes made it ignore each reply, or the attempt was cut short
  unavailable,  // this process cannot reach the file through its own mount
};

class KernelCaches {
 public:
  virtual ~KernelCaches() = default;
  // Takes effect before later replies and catch_up(): the kernel's next use of the attributes asks us.
  virtual void forget_attributes(InodeId inode) = 0;
  // The same for all that a dead process has given to the kernel.
  virtual runtime::Task<void> forget_all_attributes() { co_return; }
  // Drops the pages. Dirty ones come as writes before this ends. May wait for requests under way for this
  // inode.
  virtual runtime::Task<void> forget_content(InodeId inode) = 0;
  // The same for the pages with these bytes. A `length` of 0 means up to the end. More may be dropped.
  virtual runtime::Task<void> forget_range(InodeId inode, u64 /*offset*/, u64 /*length*/) {
    return forget_content(inode);
  }
  // Raises the file's size to `size` if it is smaller, and changes no page. May wait like forget_content().
  virtual runtime::Task<void> extend(InodeId, u64 /*size*/) { co_return; }
  // Makes the kernel request the attributes, which is the only way to lower its size or to change the mode
  // and owner. It gets `current` unless newer ones are known. May wait like forget_content().
  virtual runtime::Task<Refresh> refresh(Inode /*current*/) { co_return Refresh::unavailable; }
  // Waits until the calls that hold the inode's lock have ended, such as a cached write. So the caller must
  // not delay any request of theirs. Does nothing where refresh() is unavailable; false if that is temporary.
  virtual runtime::Task<bool> wait_for_writes(InodeId, u32 /*generation*/) { co_return true; }
  // After this the kernel's next use of the name asks us. May wait for requests under way in the directory.
  virtual runtime::Task<void> forget_name(InodeId parent, std::string name) = 0;
  // Where several reactors reply, a notification waits for their replies, and later replies wait for it. This
  // waits until the kernel has all that came before.
  virtual runtime::Task<void> catch_up() { co_return; }
};

}  // namespace claudefs::client
