// The procedures of NFS version 3, in files by what they are about. program.cpp has their table.
#pragma once

#include "access/nfs/detail/changes.h"
#include "access/nfs/detail/context.h"
#include "access/nfs/v3/types.h"

namespace claudefs::access::nfs::v3 {

using detail::Context;
using detail::Target;
using runtime::Task;

template <class Args>
struct Asked {
  Args args;
  Target target;  // of the first handle in `args`
  Call call;      // its arguments are in `args`
};
// The answer of a procedure that has done its work; what it tells comes behind this.
inline XdrWriter success() {
  XdrWriter out;
  out.put(Status::ok);
  return out;
}
using Told = Task<Result<XdrWriter>>;

// The attributes as they are now; nothing if they cannot be had.
Task<std::optional<Attributes>> attributes_now(SharePtr share, InodeId inode);
inline std::optional<Attributes> attributes_of(const Target& target) {
  Attributes out = attributes_of(target.inode);
  out.file_system = target.share->volume.value;
  return out;
}
// Without the attributes from before, so clients look again.
Task<BeforeAndAfter> changed(const SharePtr& share, InodeId inode);
client::AttributeChange change_of(const NewAttributes& to);

Told get_attributes(Context& context, Asked<OfFile> asked);
Told set_attributes(Context& context, Asked<SetAttributes> asked);
Told access(Context& context, Asked<Access> asked);
Told read_link(Context& context, Asked<OfFile> asked);

Told lookup(Context& context, Asked<OfPlace> asked);
Told create(Context& context, Asked<Create> asked);
Told make_directory(Context& context, Asked<MakeDirectory> asked);
Told make_link(Context& context, Asked<MakeLink> asked);
Told make_node(Context& context, Asked<MakeNode> asked);
Told remove(Context& context, Asked<OfPlace> asked);
Told remove_directory(Context& context, Asked<OfPlace> asked);
Told rename(Context& context, Asked<Rename> asked);
Told link(Context& context, Asked<Link> asked);

Told read(Context& context, Asked<Read> asked);
Told write(Context& context, Asked<Write> asked);
Told commit(Context& context, Asked<Commit> asked);

Told read_directory(Context& context, Asked<ReadDirectory> asked);
Told read_directory_plus(Context& context, Asked<ReadDirectoryPlus> asked);

Told space(Context& context, Asked<OfFile> asked);
Told limits(Context& context, Asked<OfFile> asked);
Told path_limits(Context& context, Asked<OfFile> asked);

}  // namespace claudefs::access::nfs::v3
