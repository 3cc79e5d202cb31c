#include "net/detail/remote_stream.h"

namespace claudefs::net::detail {

using runtime::Task;

RemoteStream::RemoteStream(runtime::IoReactor& reactor, std::unique_ptr<runtime::Stream> stream,
                           TlsStream* tls, std::string peer, FrameReader reader)
    : reactor_(reactor),
      peer_(std::move(peer)),
      remote_(new Remote{std::move(stream), tls, std::move(reader)}) {}

Task<Result<RemoteStream::Received>> RemoteStream::receive() {
  if (!remote_) co_return fail(Errc::connection_lost, "closed on this side");
  co_return co_await reactor_.run(read_frames(remote_, &reactor_.executor())).result();
}

Task<Result<void>> RemoteStream::write(std::vector<Buffer> pieces) {
  return write_mixed(std::move(pieces), {});
}

Task<Result<void>> RemoteStream::write_mixed(std::vector<Buffer> pieces,
                                             std::vector<BypassedPiece> bypassed) {
  if (!remote_) co_return fail(Errc::connection_lost, "closed on this side");
  co_return co_await reactor_.run(write_pieces(remote_, std::move(pieces), std::move(bypassed))).result();
}

void RemoteStream::close() {
  if (remote_) reactor_.spawn(close_stream(std::exchange(remote_, nullptr)));
}

Task<Result<RemoteStream::Received>> RemoteStream::read_frames(std::shared_ptr<Remote> remote,
                                                               runtime::Executor* executor) {
  const runtime::Instant report_at = executor->now() + std::chrono::milliseconds(200);
  for (Received out;;) {
    std::optional<Frame> frame = co_await remote->reader.next();
    if (frame) {
      out.frames.push_back(std::move(*frame));
      continue;
    }
    if (!out.frames.empty() || (out.bytes != 0 && executor->now() >= report_at)) co_return out;
    const std::size_t got = co_await read_for(remote->reader, *remote->stream, remote->tls);
    if (got == 0) co_return fail(Errc::connection_lost, "closed by the peer");
    remote->reader.filled(got);
    out.bytes += got;
    ++out.reads;
  }
}

Task<Result<void>> RemoteStream::write_pieces(std::shared_ptr<Remote> remote, std::vector<Buffer> pieces,
                                              std::vector<BypassedPiece> bypassed) {
  if (bypassed.empty()) co_return co_await remote->stream->write(std::move(pieces)).result();
  co_return co_await remote->tls->write_mixed(std::move(pieces), std::move(bypassed)).result();
}

Task<void> RemoteStream::close_stream(std::shared_ptr<Remote> remote) { co_return remote->stream->close(); }

}  // namespace claudefs::net::detail
