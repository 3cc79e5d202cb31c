// If another mount removes a directory while a program here has it open or works in it, it goes on existing
// for that program, as on a local disk.
#include "access/fuse/detail/context.h"
#include "access/fuse/detail/newer.h"

namespace claudefs::access::fuse::detail {
namespace {

// The answer of a local file system in a removed directory: it is empty, and nothing can be made in it.
Errc answer_in_removed(u32 opcode) {
  switch (opcode) {
    case FUSE_LOOKUP:
    case FUSE_MKNOD:
    case FUSE_MKDIR:
    case FUSE_SYMLINK:
    case FUSE_LINK:
    case FUSE_UNLINK:
    case FUSE_RMDIR:
    case FUSE_RENAME:
    case FUSE_RENAME2:
    case FUSE_CREATE:
    case FUSE_READDIR:
    case FUSE_READDIRPLUS:
    case kTmpfile:
      return Errc::not_found;
    case FUSE_GETXATTR:  // the kernel asks for an access control list before anything else
      return Errc::no_data;
    default:
      return Errc::stale;
  }
}

// Without links, and empty. Nothing if the kernel does not hold it.
std::optional<client::Inode> as_removed(const Context& context, InodeId directory) {
  const KernelInode* const known = context.kernel.find(directory);
  const std::optional<Ownership> ownership = context.ownership_of(directory);
  if (!ownership || !known->directory) return std::nullopt;
  client::Inode out;
  out.id = directory;
  out.type = client::FileType::directory;
  out.mode = ownership->mode;
  out.uid = ownership->uid;
  out.gid = ownership->gid;
  out.accessed = known->directory->accessed;
  out.modified = known->directory->modified;
  out.changed = known->directory->changed;
  out.born = known->directory->born;
  return out;
}

}  // namespace

Task<std::optional<client::Inode>> removed_elsewhere(Context& context, InodeId directory) {
  const std::optional<client::Inode> held = as_removed(context, directory);
  if (!held) co_return std::nullopt;
  const Result<client::Inode> now = co_await context.fs.get_attributes(directory).result();
  if (now || now.error().code != Errc::stale) co_return std::nullopt;
  // If the volume is deleted, everything is gone, and the error must say so.
  const Result<client::Inode> root = co_await context.fs.get_attributes(context.fs.volume().root).result();
  if (!root) co_return std::nullopt;
  co_return held;
}

Task<Errc> why_stale(Context& context, Request request) {
  const u32 opcode = request.opcode();
  const Errc answer = answer_in_removed(opcode);
  if (answer == Errc::stale) co_return answer;
  std::optional<client::Inode> removed = co_await removed_elsewhere(context, request.inode);
  if (!removed && (opcode == FUSE_RENAME || opcode == FUSE_RENAME2)) {
    const InodeId other = context.inode_of(opcode == FUSE_RENAME ? request.as<fuse_rename_in>().newdir
                                                                 : request.as<fuse_rename2_in>().newdir);
    removed = co_await removed_elsewhere(context, other);
  }
  co_return removed ? answer : Errc::stale;
}

}  // namespace claudefs::access::fuse::detail
