// From the kernel to the current site.
#include <sys/stat.h>

#include <cerrno>

#include "access/fuse/detail/failover/proxy.h"
#include "access/fuse/smb_ioctl.h"
#include "base/log.h"

namespace claudefs::access::fuse::detail::failover {

void Proxy::take(const Buffer& packet) {
  fuse_in_header header{};
  Result<Request> request = parse_request(packet, header);
  if (!request) {
    log::warn("fuse", "malformed request from the kernel",
              {log::kv("opcode", header.opcode), log::kv("error", request.error().to_string())});
    return scope_.spawn(answer(header.unique, EINVAL));
  }
  switch (header.opcode) {
    case FUSE_INTERRUPT:
      return interrupt(*request);
    case FUSE_NOTIFY_REPLY:
      return current().session->submit(std::move(*request));
    case FUSE_FORGET:
      return forget(current(), nodes_.forget(header.nodeid, request->as<fuse_forget_in>().nlookup));
    case FUSE_BATCH_FORGET:
      for (Buffer rest = request->data; rest.size() >= sizeof(fuse_forget_one);
           rest = rest.slice(sizeof(fuse_forget_one))) {
        const auto one = load<fuse_forget_one>(rest);
        forget(current(), nodes_.forget(one.nodeid, one.nlookup));
      }
      return;
    case FUSE_RELEASE:
    case FUSE_RELEASEDIR:
      if (const auto found = handles_.find(request->as<fuse_release_in>().fh); found != handles_.end())
        return scope_.spawn(release(found->second, header.unique));
      return scope_.spawn(answer(header.unique, ESTALE));
    case FUSE_IOCTL:
      if (request->as<fuse_ioctl_in>().cmd == CLAUDEFS_IOC_VOLUME_ID)  // each site has its own
        return scope_.spawn(answer(header.unique, ENOTTY));
      return scope_.spawn(serve(std::move(*request)));
    case FUSE_INIT:
      init_ = request->fixed;
      [[fallthrough]];
    default:
      return scope_.spawn(serve(std::move(*request)));
  }
}

// Returns nothing if an id is unknown.
std::optional<Call> Proxy::make_call(Request request) const {
  Call call;
  const IdOffsets offsets = id_offsets(request);
  const auto handle_at = [&](std::size_t offset) {
    const auto found = handles_.find(load<u64>(request.fixed, offset));
    return found == handles_.end() ? nullptr : found->second;
  };
  call.node = nodes_.find(std::max<u64>(request.header.nodeid, FUSE_ROOT_ID));  // INIT has none
  if (offsets.second_node) call.second_node = nodes_.find(load<u64>(request.fixed, *offsets.second_node));
  if (offsets.handle) call.handle = handle_at(*offsets.handle);
  if (offsets.source_handle) call.source_handle = handle_at(*offsets.source_handle);
  if (!call.node || (offsets.second_node && !call.second_node) || (offsets.handle && !call.handle) ||
      (offsets.source_handle && !call.source_handle))
    return std::nullopt;
  call.request = std::move(request);
  return call;
}

Task<void> Proxy::serve(Request request) {
  const u64 unique = request.header.unique;
  std::optional<Call> call = make_call(std::move(request));
  if (!call) co_return co_await answer(unique, ESTALE);
  kernel_calls_[unique] = &*call;
  int error = kMoved;
  while (error == kMoved && !call->is_answered) {
    const u64 moves = stats_.moves;
    error = co_await prepare(*call);
    if (moves != stats_.moves) error = kMoved;
    if (error != 0 || call->is_answered) continue;
    error = co_await forward(*call);
    // The other site may have applied it, or may still do so. A retry could apply it twice.
    if (error == kMoved && changes_of(call->request) != Changes::nothing) error = EIO;
  }
  kernel_calls_.erase(unique);
  if (call->is_answered) co_return;
  if (call->request.opcode() == FUSE_FLUSH && !call->handle->is_dirty()) error = 0;  // nothing was lost
  co_await answer(unique, error);
}

Task<int> Proxy::prepare(Call& call) {
  int error = 0;
  if (call.node->site.id == 0) error = co_await bind(call.node);
  if (error == 0 && call.second_node) error = co_await bind(call.second_node);
  if (error == 0 && call.handle && call.handle->site_id == 0) error = co_await reopen(call.handle);
  if (error == 0 && call.source_handle) error = co_await reopen(call.source_handle);
  if (error != 0) co_return error;
  const u32 opcode = call.request.opcode();
  if (opcode == FUSE_READDIR || opcode == FUSE_READDIRPLUS) {
    if (call.request.as<fuse_read_in>().offset == 0) call.handle->has_foreign_offsets = false;
    if (call.handle->has_foreign_offsets) co_return ESTALE;
  }
  co_return opcode == FUSE_SETLKW&& call.is_interrupted ? EINTR : 0;
}

Task<int> Proxy::forward(Call& call) {
  Request request = call.request;
  const IdOffsets offsets = id_offsets(request);
  request.header.nodeid = call.node->site.id;
  if (offsets.handle || offsets.second_node) request.fixed = Buffer::copy_of(request.fixed.span());
  if (offsets.second_node) store(request.fixed, *offsets.second_node, call.second_node->site.id);
  if (offsets.handle) store(request.fixed, *offsets.handle, call.handle->site_id);
  if (offsets.source_handle) store(request.fixed, *offsets.source_handle, call.source_handle->site_id);
  return exchange(current(), call, std::move(request));
}

// `request` has the ids of the site.
Task<int> Proxy::exchange(Site& site, Call& call, Request request) {
  if (closed_.is_set()) co_return ENOTCONN;  // the clients are stopping
  runtime::Event done(env_.executor());
  call.done = &done;
  call.number = request.header.unique = ++last_call_;
  site.calls[call.number] = &call;
  site.session->submit(std::move(request));
  co_await done.wait();
  co_return call.error;
}

// Repeats what a program was allowed before. Only a mount that cannot act as root needs its identity.
Task<int> Proxy::call_as(Request request, u32 uid, u32 gid, HandlePtr handle) {
  if (current().files->options().squash_root || options_.speaks_for) {
    request.header.uid = uid;
    request.header.gid = gid;
  }
  std::optional<Call> call = make_call(std::move(request));
  if (!call) co_return ESTALE;
  if (call->node->site.id == 0) co_return kMoved;
  call->handle = std::move(handle);
  co_return co_await forward(*call);
}

void Proxy::post(Site& site, Request request) {
  request.header.unique = ++last_call_;
  if (!closed_.is_set()) site.session->submit(std::move(request));
}

void Proxy::interrupt(const Request& request) {
  const auto found = kernel_calls_.find(request.as<fuse_interrupt_in>().unique);
  if (found == kernel_calls_.end()) return scope_.spawn(answer(request.header.unique, EAGAIN));
  Call& call = *found->second;
  call.is_interrupted = true;
  if (call.done != nullptr) interrupt(current(), call.number);
}

void Proxy::interrupt(Site& site, u64 number) {
  post(site, make_request(FUSE_INTERRUPT, 0, to_buffer(fuse_interrupt_in{number})));
}

void Proxy::forget(Site& site, const Node::Binding& binding) {
  if (binding.id != 0)
    post(site, make_request(FUSE_FORGET, binding.id, to_buffer(fuse_forget_in{binding.lookups})));
}

Task<void> Proxy::release(HandlePtr handle, u64 unique) {
  const runtime::Mutex::Guard guard = co_await handle->busy.lock();
  const NodePtr node = handle->node;
  if (handle->site_id != 0) {
    Call call{.node = node, .handle = handle};
    call.request = make_handle_request(node->type == S_IFDIR ? FUSE_RELEASEDIR : FUSE_RELEASE, node->site.id,
                                       std::exchange(handle->site_id, 0));
    co_await exchange(current(), call, call.request);
  }
  handles_.erase(handle->id);
  std::erase_if(node->locks, [&](const HeldLock& lock) { return lock.handle == handle->id; });
  if (--node->handles != 0 && handle->is_dirty()) scope_.spawn(refresh_version(node));
  co_await answer(unique, 0);
}

// A Session does this for the calls that it has. These still wait for their nodes to be bound.
Task<void> Proxy::watch_killed_callers() {
  while (!co_await closed_.wait_until(env_.now() + options_.interrupt_after))
    for (const auto& [unique, call] : kernel_calls_) {
      const u32 thread = call->request.header.pid;
      if (call->done != nullptr || call->is_answered || thread == 0 || !options_.is_being_killed(thread))
        continue;
      call->is_answered = true;
      scope_.spawn(answer(unique, EINTR));
    }
}

}  // namespace claudefs::access::fuse::detail::failover
