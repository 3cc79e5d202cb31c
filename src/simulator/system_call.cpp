#include "simulator/system_call.h"

#include <fmt/format.h>

namespace claudefs::simulator {

using runtime::Task;

namespace {

constexpr u64 kWholeFileBytes = 16_MiB;
constexpr const char* kCallXattr = "user.note";

constexpr std::array kVerbNames{"lookup",    "create",    "create_unnamed",
                                "mkdir",     "rmdir",     "unlink",
                                "rename",    "link",      "stat",
                                "chmod",     "truncate",  "getxattr",
                                "setxattr",  "removexattr", "open",
                                "opendir",   "read",      "write",
                                "append",    "punch",     "lock",
                                "unlock",    "test_lock", "fsync",
                                "flush",     "release",   "readdir",
                                "closedir",  "sync",      "count_handles"};
static_assert(kVerbNames.size() == static_cast<std::size_t>(Verb::count_handles) + 1);

client::Caller caller_of(const SystemCall& request) { return {request.uid, request.uid, {}}; }

client::OpenFlags open_flags_of(const SystemCall& request, client::CallId call) {
  return {.write = request.number != kOpenToRead,
          .truncate = request.number == kOpenTruncated,
          .past_cache = request.number == kOpenPastCache,
          .caller = caller_of(request),
          .call = call};
}

CallReply reply_of(const client::Opened& opened) { return {.inode = opened.inode, .handle = opened.handle}; }
CallReply reply_of(const client::ReadResult& got) { return {.bytes = std::string(Buffer::join(got.pieces).text())}; }

Task<Result<CallReply>> perform_on_name(client::FileSystem* files, SystemCall request, client::CallId call) {
  const client::Caller caller = caller_of(request);
  const client::NewNode node{.parent = request.inode,
                             .name = request.name,
                             .mode = static_cast<u16>(request.verb == Verb::make_directory ? 0777 : 0666),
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
    case Verb::lookup: out.inode = co_await files->lookup(node.parent, node.name, caller); break;
    case Verb::create: out = reply_of(co_await files->create_file(node, flags)); break;
    case Verb::create_unnamed: out = reply_of(co_await files->create_unnamed(node, flags, true)); break;
    case Verb::make_directory: out.inode = co_await files->make_directory(node); break;
    case Verb::remove_directory:
      co_await files->remove_directory(node.parent, node.name, caller, std::nullopt, call);
      break;
    case Verb::unlink: co_await files->unlink(node.parent, node.name, caller, InodeId(), std::nullopt, call); break;
    default: co_await files->rename(rename);
  }
  co_return out;
}

Task<Result<CallReply>> perform_on_inode(client::FileSystem* files, SystemCall request, client::CallId call,
                                         Buffer data) {
  const client::Caller caller = caller_of(request);
  const InodeId inode = request.inode;
  client::AttributeChange change{.handle = request.handle, .caller = caller, .call = call};
  if (request.verb == Verb::chmod) change.mode = static_cast<u16>(request.number);
  if (request.verb == Verb::truncate) change.size = request.number;
  CallReply out;
  switch (request.verb) {
    case Verb::link: out.inode = co_await files->link(inode, request.new_parent, request.new_name, caller, call); break;
    case Verb::stat: out.inode = co_await files->get_attributes(inode); break;
    case Verb::chmod:
    case Verb::truncate: out.inode = co_await files->set_attributes(inode, change); break;
    case Verb::get_xattr: out.bytes = (co_await files->get_xattr(inode, kCallXattr, caller)).text(); break;
    case Verb::add_xattr:
      co_await files->set_xattr(inode, kCallXattr, data, meta::XattrMode::create, caller, std::nullopt, call);
      break;
    case Verb::remove_xattr: co_await files->remove_xattr(inode, kCallXattr, caller, call); break;
    case Verb::open: out = reply_of(co_await files->open(inode, open_flags_of(request, call))); break;
    default: out.handle = co_await files->open_directory(inode, caller, false, call);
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
  const client::AllocateRequest punch{client::AllocateMode::punch_hole, true, request.number, data.size(), call};
  CallReply out;
  switch (request.verb) {
    case Verb::read: out = reply_of(co_await files->read(handle, 0, kWholeFileBytes)); break;
    case Verb::write:
    case Verb::append:
      co_await files->write(handle, request.number, data, request.verb == Verb::append, false, call);
      break;
    case Verb::punch: co_await files->allocate(handle, punch); break;
    case Verb::lock:
      if (!co_await files->set_lock(handle, lock)) co_return fail(Errc::busy, "the file is locked");
      break;
    case Verb::unlock: co_await files->unlock(handle, lock); break;
    case Verb::test_lock: out.number = (co_await files->test_lock(handle, lock)).has_value(); break;
    case Verb::fsync: co_await files->fsync(handle); break;
    case Verb::flush:
      co_await files->flush(handle);
      co_await files->unlock_all(handle, lock.owner);
      break;
    case Verb::release: co_await files->release(handle); break;
    case Verb::list: out = co_await list_names(files, handle); break;
    case Verb::release_directory: files->release_directory(handle); break;
    case Verb::sync: co_await files->sync_all(); break;
    default: out.number = files->open_files();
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

Task<Result<CallReply>> perform(client::FileSystem* files, SystemCall request, client::CallId call, Buffer data) {
  if (request.verb < Verb::link) return perform_on_name(files, std::move(request), call);
  if (request.verb < Verb::read) return perform_on_inode(files, std::move(request), call, std::move(data));
  return perform_on_handle(files, std::move(request), call, std::move(data));
}

Task<Result<CallReply>> perform_lent(client::Borrower* borrower, SystemCall request, client::CallId call,
                                     Buffer data) {
  const client::Requester by{.uid = request.uid, .call = call};
  const Verb verb = request.verb;
  if (verb == Verb::open)
    if (const auto opened = borrower->open(by, request.inode, open_flags_of(request, call)))
      co_return reply_of(*opened);
  if (verb == Verb::read) {
    const client::Borrower::Read whole{request.handle, 0, kWholeFileBytes};
    if (const auto got = co_await borrower->read(by, request.inode, whole)) co_return reply_of(*got);
  }
  if ((verb == Verb::write && borrower->write(by, request.inode, request.handle, request.number, data)) ||
      (verb == Verb::flush && borrower->flush(by, request.inode)) ||
      (verb == Verb::release && borrower->release(by, request.inode, request.handle)))
    co_return CallReply();
  co_return fail(Errc::not_found);
}

}  // namespace claudefs::simulator
