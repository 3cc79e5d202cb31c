#include <sys/stat.h>

#include "access/fuse/detail/credentials.h"
#include "access/fuse/verbs/verbs.h"

namespace claudefs::access::fuse::verbs {
namespace {

client::FileType type_of(u32 mode) {
  switch (mode & S_IFMT) {
    case 0:
    case S_IFREG:
      return client::FileType::regular;
    case S_IFIFO:
      return client::FileType::fifo;
    case S_IFSOCK:
      return client::FileType::socket;
    case S_IFCHR:
      return client::FileType::character_device;
    case S_IFBLK:
      return client::FileType::block_device;
    default:
      return client::FileType::none;
  }
}

Task<Result<Reply>> create_node(Context& context, const Request& request, client::NewNode node, u32 mode) {
  const bool is_directory = node.type == client::FileType::directory;
  auto step = is_directory ? context.fs.make_directory(node) : context.fs.make_node(node);
  client::Inode inode = co_await std::move(step);
  inode = co_await assign_to_creator(context, request, std::move(inode), mode);
  co_return entry_reply(context, node.parent, node.name, inode);
}

}  // namespace

Task<Result<Reply>> mknod(Context& context, Request request) {
  const auto in = request.as<fuse_mknod_in>();
  const client::FileType type = type_of(in.mode);
  if (type == client::FileType::none)
    co_return fail(Errc::invalid_argument, "mknod: not a type that can be made");
  client::NewNode node = new_node_of(context, request, in.mode, in.umask);
  node.type = type;
  node.rdev = in.rdev;
  co_return co_await create_node(context, request, std::move(node), in.mode);
}

Task<Result<Reply>> mkdir(Context& context, Request request) {
  const auto in = request.as<fuse_mkdir_in>();
  client::NewNode node = new_node_of(context, request, in.mode, in.umask);
  node.type = client::FileType::directory;
  node.thread = request.header.pid;
  co_return co_await create_node(context, request, std::move(node), in.mode);
}

Task<Result<Reply>> symlink(Context& context, Request request) {
  client::NewNode node = new_node_of(context, request, 0777, 0);
  node.type = client::FileType::symlink;
  node.target = std::move(request.names[1]);
  co_return co_await create_node(context, request, std::move(node), 0777);
}

Task<Result<Reply>> readlink(Context& context, Request request) {
  std::string target = co_await context.fs.read_link(request.node());
  Reply reply;
  reply.pieces.push_back(Buffer::adopt(std::move(target)));
  co_return reply;
}

Task<Result<Reply>> link(Context& context, Request request) {
  const InodeId target = context.inode_of(request.as<fuse_link_in>().oldnodeid);
  const client::Caller caller = caller_of(context, request);
  const client::Inode inode =
      co_await context.fs.link(target, request.node(), request.names[0], caller, request.call());
  co_return entry_reply(context, request.node(), request.names[0],
                        co_await update_kernel(context, inode, AttributesFor::touch));
}

}  // namespace claudefs::access::fuse::verbs
