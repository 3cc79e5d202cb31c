#include <sys/sysmacros.h>

#include "access/nfs/detail/new_file.h"
#include "access/nfs/v3/verbs.h"

namespace claudefs::access::nfs::v3 {
namespace {

client::NewNode node_of(const Target& directory, std::string name, const NewAttributes& attributes,
                        u32 default_mode = 0600) {
  client::NewNode node;
  node.parent = directory.inode.id;
  node.name = std::move(name);
  node.mode = static_cast<u16>(attributes.mode.value_or(default_mode) & 07777);
  node.caller = directory.caller;
  return node;
}

Task<BeforeAndAfter> directory_changed(SharePtr share, const detail::DirectoryChange& change) {
  const detail::DirectoryChange::Outcome seen = co_await change.finish();
  BeforeAndAfter out;
  if (seen.before)
    out.before = Before{attributes_of(*seen.before).size, time_of(seen.before->modified),
                        time_of(seen.before->changed)};
  if (seen.after) out.after = attributes_of(Target{share, *seen.after, {}});
  co_return out;
}

Told tell_new(Context* context, const detail::DirectoryChange& change, Target directory, client::Inode made) {
  XdrWriter out = success();
  out.put(std::optional(context->handle_of(*directory.share, made)));
  const BeforeAndAfter of_directory = co_await directory_changed(directory.share, change);
  out.put(attributes_of(Target{directory.share, std::move(made), {}}));
  out.put(of_directory);
  co_return out;
}

Told tell_changed(SharePtr share, const detail::DirectoryChange& change) {
  XdrWriter out = success();
  out.put(co_await directory_changed(share, change));
  co_return out;
}

}  // namespace

Told lookup(Context& context, Asked<OfPlace> asked) {
  const Target& directory = asked.target;
  if (directory.inode.type != client::FileType::directory) co_return fail(Errc::not_directory);
  co_await context.check(directory, meta::kMayExecute);
  const std::string& name = asked.args.place.name;
  client::Inode found;
  if (name == "." || (name == ".." && directory.is_top()))  // nothing above an export can be reached
    found = directory.inode;
  else if (name == "..") {
    const InodeId above =
        directory.inode.parent == InodeId{} ? directory.reads().root() : directory.inode.parent;
    found = co_await directory.reads().get_attributes(above);
  } else
    found = co_await directory.reads().lookup(directory.inode.id, name, directory.caller);
  XdrWriter out = success();
  out.put(context.handle_of(*directory.share, found));
  out.put(attributes_of(Target{directory.share, std::move(found), {}}));
  out.put(attributes_of(directory));
  co_return out;
}

Told create(Context& context, Asked<Create> asked) {
  co_await context.check_writable(asked.target);
  detail::NewFile file;
  file.name = std::move(asked.args.place.name);
  file.how = static_cast<detail::NewFile::How>(asked.args.how);
  file.attributes = change_of(asked.args.attributes);
  file.verifier = asked.args.verifier;
  const client::AttributeChange only_size{.size = file.attributes.size};
  detail::DirectoryChange change = context.change_of(asked.target);
  co_await change.begin();
  detail::FileMade made = co_await detail::make_file(context, asked.target, std::move(file));
  if (made.inode.type != client::FileType::regular) co_return fail(Errc::exists);
  if (!made.is_new && only_size.size) {
    const Target there{asked.target.share, made.inode, asked.target.caller};
    // This call opens the file, so the mode counts for the owner, too. But a repeated call must find the
    // empty file that it has made, whatever its mode.
    if (there.inode.size != only_size.size) co_await context.check(there, meta::kMayWrite);
    co_await context.check_shares(there, asked.call, meta::kShareWrite);
    made.inode = co_await detail::change_attributes(context, there, only_size);
  }
  co_return co_await tell_new(&context, change, std::move(asked.target), std::move(made.inode)).result();
}

Told make_directory(Context& context, Asked<MakeDirectory> asked) {
  co_await context.check_writable(asked.target);
  detail::DirectoryChange change = context.change_of(asked.target);
  co_await change.begin();
  client::Inode made = co_await asked.target.files().make_directory(
      node_of(asked.target, asked.args.place.name, asked.args.attributes, 0700));
  made = co_await detail::complete(context, asked.target, std::move(made), change_of(asked.args.attributes));
  co_return co_await tell_new(&context, change, std::move(asked.target), std::move(made)).result();
}

Told make_link(Context& context, Asked<MakeLink> asked) {
  co_await context.check_writable(asked.target);
  client::NewNode node = node_of(asked.target, asked.args.place.name, asked.args.attributes);
  node.type = client::FileType::symlink;
  node.mode = 0777;
  node.target = std::move(asked.args.target);
  detail::DirectoryChange change = context.change_of(asked.target);
  co_await change.begin();
  client::Inode made = co_await asked.target.files().make_node(std::move(node));
  made = co_await detail::complete(context, asked.target, std::move(made), change_of(asked.args.attributes));
  co_return co_await tell_new(&context, change, std::move(asked.target), std::move(made)).result();
}

Told make_node(Context& context, Asked<MakeNode> asked) {
  co_await context.check_writable(asked.target);
  client::NewNode node = node_of(asked.target, asked.args.place.name, asked.args.attributes);
  node.rdev = gnu_dev_makedev(asked.args.device.major, asked.args.device.minor);
  node.type = detail::file_type_of(asked.args.type);
  switch (node.type) {
    case client::FileType::none:
    case client::FileType::regular:
    case client::FileType::directory:
    case client::FileType::symlink:
      co_return fail(Errc::no_data, "MKNOD makes devices, sockets and pipes only");
    default:
      break;
  }
  detail::DirectoryChange change = context.change_of(asked.target);
  co_await change.begin();
  client::Inode made = co_await asked.target.files().make_node(std::move(node));
  made = co_await detail::complete(context, asked.target, std::move(made), change_of(asked.args.attributes));
  co_return co_await tell_new(&context, change, std::move(asked.target), std::move(made)).result();
}

Told remove(Context& context, Asked<OfPlace> asked) {
  co_await context.check_writable(asked.target);
  detail::DirectoryChange change = context.change_of(asked.target);
  co_await change.begin();
  const InodeId directory = asked.target.inode.id;
  co_await asked.target.files().unlink(directory, std::move(asked.args.place.name), asked.target.caller);
  co_return co_await tell_changed(asked.target.share, change).result();
}

Told remove_directory(Context& context, Asked<OfPlace> asked) {
  co_await context.check_writable(asked.target);
  detail::DirectoryChange change = context.change_of(asked.target);
  co_await change.begin();
  const InodeId directory = asked.target.inode.id;
  co_await asked.target.files().remove_directory(directory, std::move(asked.args.place.name),
                                                 asked.target.caller);
  co_return co_await tell_changed(asked.target.share, change).result();
}

Told rename(Context& context, Asked<Rename> asked) {
  co_await context.check_writable(asked.target);
  const Target to = co_await context.find(asked.args.to.directory, asked.call);
  if (to.share->files != asked.target.share->files) co_return fail(Errc::cross_device);
  co_await context.check_writable(to);
  client::RenameRequest rename;
  rename.old_parent = asked.target.inode.id;
  rename.old_name = std::move(asked.args.from.name);
  rename.new_parent = to.inode.id;
  rename.new_name = std::move(asked.args.to.name);
  rename.caller = asked.target.caller;
  detail::DirectoryChange change = context.change_of(asked.target);
  co_await change.begin();
  std::optional<detail::DirectoryChange> other;
  if (to.inode.id != asked.target.inode.id)
    co_await other.emplace(context.directory_changes, to.files(), to.inode.id).begin();
  co_await asked.target.files().rename(std::move(rename));
  XdrWriter out = success();
  out.put(co_await directory_changed(asked.target.share, change));
  auto& of_target = other ? *other : change;
  out.put(co_await directory_changed(to.share, of_target));
  co_return out;
}

Told link(Context& context, Asked<Link> asked) {
  co_await context.check_writable(asked.target);
  const Target to = co_await context.find(asked.args.place.directory, asked.call);
  if (to.share->files != asked.target.share->files) co_return fail(Errc::cross_device);
  co_await context.check_writable(to);
  detail::DirectoryChange change = context.change_of(to);
  co_await change.begin();
  const client::Inode linked = co_await to.files().link(asked.target.inode.id, to.inode.id,
                                                        std::move(asked.args.place.name), to.caller);
  XdrWriter out = success();
  out.put(attributes_of(Target{to.share, linked, {}}));
  out.put(co_await directory_changed(to.share, change));
  co_return out;
}

}  // namespace claudefs::access::nfs::v3
