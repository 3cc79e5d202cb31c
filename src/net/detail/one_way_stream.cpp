#include "net/one_way_stream.h"

#include "net/detail/peer.h"

namespace claudefs::net {

runtime::Task<Result<OneWayStream>> OneWayStream::open(Client* client, std::string address,
                                                       runtime::IoReactor* reactor) {
  const std::shared_ptr<detail::Peer> peer = detail::find_peer(*client, address);
  const std::shared_ptr<detail::Connection> main = peer ? peer->open_to({}) : nullptr;
  if (!main) co_return fail(Errc::unavailable);
  std::unique_ptr<runtime::Stream> stream = co_await detail::Peer::dial_stream(peer, main);
  if (!stream->move_to(*reactor)) co_return fail(Errc::unsupported);
  co_return OneWayStream(std::move(stream));
}

runtime::Task<Result<void>> OneWayStream::send(u16 method, const Buffer& body) {
  detail::SendQueue frame;
  frame.push({.type = FrameType::request, .method = method}, body, {});
  return stream_->write(frame.take());
}

runtime::Task<void> OneWayStream::wait_until_closed() {
  for (std::array<std::byte, kFrameHeaderBytes> ignored{};;) {
    const Result<std::size_t> got = co_await stream_->read(ignored);
    if (!got || *got == 0) co_return;
  }
}

}  // namespace claudefs::net
