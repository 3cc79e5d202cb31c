#include "runtime/detail/ofi_endpoint.h"

#include <rdma/fi_cm.h>
#include <rdma/fi_errno.h>
#include <rdma/fi_rma.h>

#include <algorithm>
#include <array>

#include "base/log.h"
#include "runtime/detail/ofi_address.h"

namespace claudefs::runtime::detail {

Result<void> OfiEndpoint::open_queues(const fi_info& info) {
  const bool connected = context_.provider.connected;
  // EFA aborts the process if it has an error to report and no event queue.
  TRY_ASSIGN(handles_->events, open_ofi_events(domain().fabric(), connected ? FI_WAIT_FD : FI_WAIT_NONE));
  const auto open_completions = [&](fi_wait_obj wait) {
    fi_cq_attr attributes{.size = 2 * info.tx_attr->size, .format = FI_CQ_FORMAT_CONTEXT, .wait_obj = wait};
    return open_ofi<fid_cq>("open a completion queue", [&](auto** out) {
      return fi_cq_open(domain().handle(), &attributes, out, nullptr);
    });
  };
  Result<OfiPtr<fid_cq>> completions = open_completions(FI_WAIT_FD);
  can_wait_ = completions.has_value();
  if (!can_wait_ && !connected) completions = open_completions(FI_WAIT_NONE);  // older releases of EFA
  TRY_ASSIGN(handles_->completions, std::move(completions));
  if (connected) return {};
  fi_av_attr attributes{.type = FI_AV_TABLE, .count = shared_ ? 0U : 1U};  // 0: the provider's default
  TRY_ASSIGN(handles_->addresses, open_ofi<fid_av>("open an address vector", [&](auto** out) {
               return fi_av_open(domain().handle(), &attributes, out, nullptr);
             }));
  return {};
}

Result<void> OfiEndpoint::open(std::shared_ptr<OfiDomain> domain, fi_info& info) {
  Handles& handles = *handles_;
  handles.domain = std::move(domain);
  TRY(open_queues(info));
  TRY_ASSIGN(handles.endpoint, open_ofi<fid_ep>("open an endpoint", [&](auto** out) {
               return fi_endpoint(handles.domain->handle(), &info, out, nullptr);
             }));
  const auto bind = [&](fid& to, u64 flags) {
    return check_ofi(fi_ep_bind(handle(), &to, flags), "bind an endpoint");
  };
  TRY(bind(handles.events->fid, 0));
  TRY(bind(handles.completions->fid, FI_TRANSMIT | FI_RECV));
  if (handles.addresses) TRY(bind(handles.addresses->fid, 0));
  return check_ofi(fi_enable(handle()), "enable an endpoint");
}

void OfiEndpoint::start() {
  connected_ = !context_.provider.connected;
  watchers_.emplace(context_.loop);
  watchers_->spawn(context_.provider.connected ? watch(&handles_->events->fid) : poll());
  // Software providers serve the peer's transfers while this queue is read.
  if (can_wait_) watchers_->spawn(watch(&handles_->completions->fid));
}

void OfiEndpoint::close(const std::string& reason) {
  if (std::exchange(closed_, true)) return;
  if (context_.provider.connected) {
    if (connected_) (void)fi_shutdown(handle(), 0);
    handles_->endpoint.reset();
  }
  changed_.notify_all();
  for (FabricLink* link : links_) link->close(reason);
  context_.closing.spawn(finish_closing(shared_from_this()));
}

void OfiEndpoint::link_closed(const std::string& reason) {
  if (used_by_ != Users::listener && std::ranges::all_of(links_, &FabricLink::is_closed)) close(reason);
}

// EFA and CXI wait in fi_close() for outstanding packets, which takes seconds with a dead peer.
Task<void> OfiEndpoint::finish_closing(std::shared_ptr<OfiEndpoint> self) {
  co_await self->context_.loop.yield();  // a watcher may be the caller
  self->watchers_.reset();
  while (self->users_ != 0) co_await self->changed_.wait();
  co_await self->context_.workers.run([&] { self->close_handles(); });
}

// Closing an endpoint discards its operations, and stops the peer's. Only then may their buffers go.
void OfiEndpoint::close_handles() {
  if (!handles_) return;
  watchers_.reset();
  if (handles_->endpoint && domain().binds_memory()) {
    domain().drop_idle();
    for (const auto& [context, memory] : handles_->exposed) memory->revoke();
    for (const auto& [context, transfer] : handles_->posted) transfer->memory->revoke();
  }
  fid_ep* const endpoint = handles_->endpoint.release();
  if (const auto done = check_ofi(endpoint ? fi_close(&endpoint->fid) : 0, "close an endpoint"); !done) {
    log::warn("rdma", "RDMA buffers stay allocated: " + done.error().text);
    [[maybe_unused]] const Handles* const leaked = handles_.release();
  }
  handles_.reset();
}

Task<void> OfiEndpoint::wait_until_connected() {
  while (!connected_ && !closed_) co_await changed_.wait();
}

// Links may name the same address, as after a peer's restart. Not all providers count insertions.
Result<OfiPeer> OfiEndpoint::add_peer(const std::string& address) {
  std::erase_if(peers_, [&](const auto& entry) {
    fi_addr_t index = *entry.second;
    return entry.second.use_count() == 1 && fi_av_remove(handles_->addresses.get(), &index, 1, 0) == 0;
  });
  TRY_ASSIGN(const sockaddr_storage parsed, parse_ofi_address(context_.provider, address));
  fi_addr_t index = FI_ADDR_NOTAVAIL;
  const std::string bytes(reinterpret_cast<const char*>(&parsed), sizeof parsed);
  if (const auto at = peers_.find(bytes); at != peers_.end()) return at->second;
  const int inserted = fi_av_insert(handles_->addresses.get(), &parsed, 1, &index, 0, nullptr);
  TRY(check_ofi(inserted == 0 ? -FI_EADDRNOTAVAIL : inserted, "insert the peer's RDMA address"));
  return peers_[bytes] = std::make_shared<const fi_addr_t>(index);
}

void OfiEndpoint::keep_exposed(std::unique_ptr<OfiRegistration> memory) {
  const void* const id = memory.get();
  handles_->exposed[id] = std::move(memory);
  work_arrived_.notify_all();
}

std::unique_ptr<OfiRegistration> OfiEndpoint::take_exposed(const OfiRegistration* memory) {
  const auto entry = handles_->exposed.extract(memory);
  CFS_CHECK(!entry.empty());
  return std::move(entry.mapped());
}

Result<bool> OfiEndpoint::post(const std::shared_ptr<OfiTransfer>& transfer, std::size_t bytes,
                               RemoteBuffer remote, u64 direction) {
  CFS_CHECK(!closed_ && bytes <= transfer->memory->buffer().size());
  const iovec here{transfer->memory->buffer().data(), bytes};
  const fi_rma_iov there{remote.address, bytes, remote.key};
  void* descriptor = fi_mr_desc(transfer->memory->handle());
  const fi_msg_rma message{.msg_iov = &here,
                           .desc = &descriptor,
                           .iov_count = 1,
                           .addr = transfer->peer ? *transfer->peer : 0,
                           .rma_iov = &there,
                           .rma_iov_count = 1,
                           .context = transfer.get()};
  // The reply follows on another connection, so a write must have arrived, and not only left. verbs ignores
  // the flag, but on InfiniBand and RoCE a write completes only when the peer's card has acknowledged it.
  const ssize_t status = direction == FI_READ
                             ? fi_readmsg(handle(), &message, FI_COMPLETION)
                             : fi_writemsg(handle(), &message, FI_COMPLETION | FI_DELIVERY_COMPLETE);
  if (status == -FI_EAGAIN) {
    drain();  // the provider may be setting up its path to the peer
    return false;
  }
  TRY(check_ofi(status, "start an RDMA transfer"));
  handles_->posted[transfer.get()] = transfer;
  work_arrived_.notify_all();
  return true;
}

void OfiEndpoint::abandon(OfiTransfer& transfer) {
  transfer.waiter = nullptr;
  abandoned_bytes_ += transfer.memory->buffer().size();
  if (++abandoned_ > kMaxAbandoned || abandoned_bytes_ > kMaxAbandonedBytes)
    close("the node reopened its endpoint, because too many transfers to lost peers never ended");
}

void OfiEndpoint::abandon_exposed(u64 bytes) {
  abandoned_bytes_ += bytes;
  if (++abandoned_ > kMaxAbandoned || abandoned_bytes_ > kMaxAbandonedExposedBytes)
    close("the caller reopened its endpoint, because too many transfers to lost nodes never ended");
}

Task<void> OfiEndpoint::watch(fid* queue) {
  for (drain(); !closed_; drain()) {
    const Result<void> woken = co_await wait_for_ofi(&context_.loop, &domain().fabric(), queue);
    if (!woken) close(woken.error().text);
  }
}

// Connectionless providers retransmit only while their queue is read, and may miss a wake-up (fi_cxi(7)).
Task<void> OfiEndpoint::poll() {
  const Duration interval = can_wait_ ? Duration(5ms) : Duration(50us);
  for (drain(); !closed_; drain()) {
    if (handles_->exposed.size() + handles_->posted.size() == abandoned_)
      (void)co_await work_arrived_.wait_until(context_.loop.now() + 1s);
    else
      co_await context_.loop.sleep(interval);
  }
}

void OfiEndpoint::drain() {
  if (closed_) return;
  Result<void> fine = drain_events();
  if (fine || shared_) fine = drain_completions();
  if (!fine) close(fine.error().text);
}

Result<void> OfiEndpoint::drain_events() {
  for (;;) {
    TRY_ASSIGN(const std::optional<OfiEvent> event, read_ofi_event(*handles_->events));
    if (!event) return {};
    if (!context_.provider.connected) continue;
    if (event->kind == FI_SHUTDOWN) return fail(Errc::connection_lost, "the peer closed the RDMA connection");
    connected_ |= event->kind == FI_CONNECTED;
    changed_.notify_all();
  }
}

Result<void> OfiEndpoint::drain_completions() {
  fid_cq* const queue = handles_->completions.get();
  std::array<fi_cq_entry, kOfiQueueDepth> entries{};
  const ssize_t count = fi_cq_read(queue, entries.data(), entries.size());
  if (count == -FI_EAGAIN) return {};
  if (fi_cq_err_entry error{}; count == -FI_EAVAIL && fi_cq_readerr(queue, &error, 0) > 0)
    return complete(error.op_context,
                    check_ofi(error.err != 0 ? -std::abs(error.err) : count, "RDMA transfer"));
  TRY(check_ofi(count, "RDMA transfer"));
  for (const fi_cq_entry& entry : std::span(entries).first(static_cast<std::size_t>(count)))
    TRY(complete(entry.op_context, {}));
  return {};
}

// Returns the errors that end the endpoint.
Result<void> OfiEndpoint::complete(const void* context, Result<void> outcome) {
  if (!outcome && !shared_) return outcome;
  const auto entry = handles_->posted.extract(context);
  if (entry.empty()) return {};
  OfiTransfer& transfer = *entry.mapped();
  transfer.outcome = std::move(outcome);
  if (transfer.waiter != nullptr) {
    transfer.waiter->notify_all();
  } else {
    --abandoned_;
    abandoned_bytes_ -= transfer.memory->buffer().size();
  }
  return {};
}

}  // namespace claudefs::runtime::detail
