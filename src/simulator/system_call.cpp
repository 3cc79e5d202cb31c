#include "simulator/system_call.h"

#include <fmt/format.h>

namespace claudefs::simulator {

using runtime::Task;

namespace {

constexpr u64 kWholeFileBytes = 16_MiB;
constexpr const char* kCallXattr = "user.note";

constexpr std::array kVerbNames{
    "lookup", "create",  "create_unnamed", "mkdir",    "rmdir",    "unlink",       "rename",    "link",
    "stat",   "chmod",   "truncate",       "getxattr", "setxattr", "removexattr",  "open",      "opendir",
    "read",   "write",   "append",         "punch",    "lock",     "unlock",       "test_lock", "fsync",
    "flush",  "release", "readdir",        "closedir", "sync",     "count_handles"};
static_assert(kVerbNames.size() == static_cast<std::size_t>(CallVerb::count_handles) + 1);

client::Caller caller_of(const SystemCall& request) { return {request.uid, request.uid, {}}; }

client::OpenFlags open_flags_of(const SystemCall& request, client::CallId call) {
  return {.write = request.number != kOpenToRead,
          .truncate = request.number == kOpenTruncated,
          .past_cache = request.number == kOpenPastCache,
          .caller = caller_of(request),
          .call = call};
}

CallReply reply_of(const client::Opened& opened) { return {.inode = opened.inode, .handle = opened.handle}; }
CallReply reply_of(const client::ReadResult& got) {
  return {.bytes = std::string(Buffer::join(got.pieces).text())};
}

Task<Result<CallReply>> perform_on_name(client::FileSystem* files, SystemCall request, client::CallId call) {
  const client::Caller caller = caller_of(request);
  const client::NewNode node{.parent = request.inode,
                             .name = request.name,
                             .mode = static_cast<u16>(request.verb == CallVerb::make_directory ? 0777 : 0666),
                             .caller = caller,
                             .call = call};
  const client::RenameRequest rename{.old_parent = request.inode,
                                     .old_name = request.name,
                                     .new_parent = request.new_parent,
                                     .new_name = request.new_name,
                                     .mode = static_cast<meta::RenameMode>(request.number),
                                     .caller = caller,
                                     .call = call};
  const client::OpenFlags flags{.write = true, .caller = caller, .call = call};
  CallReply out;
  switch (request.verb) {
    case CallVerb::lookup:
      out.inode = co_await files->lookup(node.parent, node.name, caller);
      break;
    case CallVerb::create:
      out = reply_of(co_await files->create_file(node, flags));
      break;
    case CallVerb::create_unnamed:
      out = reply_of(co_await files->create_unnamed(node, flags, true));
      break;
    case CallVerb::make_directory:
      out.inode = co_await files->make_directory(node);
      break;
    case CallVerb::remove_directory:
      co_await files->remove_directory(node.parent, node.name, caller, std::nullopt, call);
      break;
    case CallVerb::unlink:
      co_await files->unlink(node.parent, node.name, caller, InodeId(), std::nullopt, call);
      break;
    default:
      co_await files->rename(rename);
  }
  co_return out;
}

Task<Result<CallReply>> perform_on_inode(client::FileSystem* files, SystemCall request, client::CallId call,
                                         Buffer data) {
  const client::Caller caller = caller_of(request);
  const InodeId inode = request.inode;
  client::AttributeChange change{.handle = request.handle, .caller = caller, .call = call};
  if (request.verb == CallVerb::chmod) change.mode = static_cast<u16>(request.number);
  if (request.verb == CallVerb::truncate) change.size = request.number;
  CallReply out;
  switch (request.verb) {
    case CallVerb::link:
      out.inode = co_await files->link(inode, request.new_parent, request.new_name, caller, call);
      break;
    case CallVerb::stat:
      out.inode = co_await files->get_attributes(inode);
      break;
    case CallVerb::chmod:
    case CallVerb::truncate:
      out.inode = co_await files->set_attributes(inode, change);
      break;
    case CallVerb::get_xattr:
      out.bytes = (co_await files->get_xattr(inode, kCallXattr, caller)).text();
      break;
    case CallVerb::add_xattr:
      co_await files->set_xattr(inode, kCallXattr, data, meta::XattrMode::create, caller, std::nullopt, call);
      break;
    case CallVerb::remove_xattr:
      co_await files->remove_xattr(inode, kCallXattr, caller, call);
      break;
    case CallVerb::open:
      out = reply_of(co_await files->open(inode, open_flags_of(request, call)));
      break;
    default:
      out.handle = co_await files->open_directory(inode, caller, false, call);
  }
  co_return out;
}

Task<Result<CallReply>> list_names(client::FileSystem* files, client::HandleId handle) {
  CallReply out;
  for (u64 cookie = 0;;) {
    const client::DirectoryPage page = co_await files->read_directory(handle, cookie, false);
    if (page.entries.empty()) co_return out;
    for (const client::DirectoryEntry& entry : page.entries) out.names.insert(entry.name);
    cookie = page.entries.back().cookie;
  }
}

Task<Result<CallReply>> perform_on_handle(client::FileSystem* files, SystemCall request, client::CallId call,
                                          Buffer data) {
  const client::HandleId handle = request.handle;
  const client::Lock lock{.owner = handle.value, .exclusive = true};
  const client::AllocateRequest punch{client::AllocateMode::punch_hole, true, request.number, data.size(),
                                      call};
  CallReply out;
  switch (request.verb) {
    case CallVerb::read:
      out = reply_of(co_await files->read(handle, 0, kWholeFileBytes));
      break;
    case CallVerb::write:
    case CallVerb::append:
      co_await files->write(handle, request.number, data, request.verb == CallVerb::append, call);
      break;
    case CallVerb::punch:
      co_await files->allocate(handle, punch);
      break;
    case CallVerb::lock:
      if (!co_await files->set_lock(handle, lock)) co_return fail(Errc::busy, "the file is locked");
      break;
    case CallVerb::unlock:
      co_await files->unlock(handle, lock);
      break;
    case CallVerb::test_lock:
      out.number = (co_await files->test_lock(handle, lock)).has_value();
      break;
    case CallVerb::fsync:
      co_await files->fsync(handle);
      break;
    case CallVerb::flush:
      co_await files->flush(handle);
      co_await files->unlock_all(handle, lock.owner);
      break;
    case CallVerb::release:
      co_await files->release(handle);
      break;
    case CallVerb::list:
      out = co_await list_names(files, handle);
      break;
    case CallVerb::release_directory:
      files->release_directory(handle);
      break;
    case CallVerb::sync:
      co_await files->sync_all();
      break;
    default:
      out.number = files->open_files();
  }
  co_return out;
}

}  // namespace

std::string SystemCall::to_string() const {
  return fmt::format("{}({:#x} '{}', handle {}, {}, {} bytes, to {:#x} '{}')",
                     kVerbNames[static_cast<std::size_t>(verb)], inode, name, handle, number, bytes.size(),
                     new_parent, new_name);
}

std::string CallReply::to_string() const {
  return fmt::format("{:#x} of size {}, handle {}, {}, {} bytes", inode.id, inode.size, handle, number,
                     bytes.size());
}

Task<Result<CallReply>> perform(client::FileSystem* files, SystemCall request, client::CallId call,
                                Buffer data) {
  if (request.verb < CallVerb::link) return perform_on_name(files, std::move(request), call);
  if (request.verb < CallVerb::read)
    return perform_on_inode(files, std::move(request), call, std::move(data));
  return perform_on_handle(files, std::move(request), call, std::move(data));
}

Task<Result<CallReply>> perform_lent(client::Borrower* borrower, SystemCall request, client::CallId call,
                                     Buffer data) {
  const client::Requester by{.uid = request.uid, .call = call};
  const CallVerb verb = request.verb;
  if (verb == CallVerb::open)
    if (const auto opened = borrower->open(by, request.inode, open_flags_of(request, call)))
      co_return reply_of(*opened);
  if (verb == CallVerb::read) {
    const client::Borrower::Read whole{request.handle, 0, kWholeFileBytes};
    if (const auto got = co_await borrower->read(by, request.inode, whole)) co_return reply_of(*got);
  }
  if ((verb == CallVerb::write && borrower->write(by, request.inode, request.handle, request.number, data)) ||
      (verb == CallVerb::flush && borrower->flush(by, request.inode)) ||
      (verb == CallVerb::release && borrower->release(by, request.inode, request.handle)))
    co_return CallReply();
  co_return fail(Errc::not_found);
}

}  // namespace claudefs::simulator
