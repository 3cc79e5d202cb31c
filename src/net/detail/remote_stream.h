// Stands on the main reactor for a stream that has moved to an I/O reactor. System calls, TLS and the
// assembly of frames happen there; only whole frames and batches of buffers cross between the threads.
#pragma once

#include "net/detail/frame_reader.h"
#include "net/detail/tls.h"
#include "runtime/env.h"
#include "runtime/io_reactor.h"

namespace claudefs::net::detail {

// Reads the next bytes that `reader` needs. `tls` is `stream`, or null unless payloads may bypass TLS.
inline runtime::Task<Result<std::size_t>> read_for(FrameReader& reader, runtime::Stream& stream,
                                                   TlsStream* tls) {
  return reader.wants_bypass() ? tls->read_bypassed(reader.space()) : stream.read(reader.space());
}

class RemoteStream final : public runtime::Stream {
 public:
  // `stream` has moved to `reactor`. `reader` has what was read from it so far.
  RemoteStream(runtime::IoReactor& reactor, std::unique_ptr<runtime::Stream> stream, TlsStream* tls,
               std::string peer, FrameReader reader);
  ~RemoteStream() override { close(); }

  struct Received {
    std::vector<Frame> frames;  // none while a frame arrives slowly, so that the peer does not look silent
    u64 bytes = 0;
    u64 reads = 0;
  };
  // Takes the place of read(), whose buffer would belong to another thread.
  runtime::Task<Result<Received>> receive();
  runtime::Task<Result<std::size_t>> read(MutableByteSpan) override { co_return fail(Errc::unsupported); }
  runtime::Task<Result<void>> write(std::vector<Buffer> pieces) override;
  runtime::Task<Result<void>> write_mixed(std::vector<Buffer> pieces, std::vector<BypassedPiece> bypassed);
  void close() override;
  std::string peer() const override { return peer_; }

 private:
  struct Remote {
    std::unique_ptr<runtime::Stream> stream;
    TlsStream* tls;  // as for read_for()
    FrameReader reader;
  };
  static runtime::Task<Result<Received>> read_frames(std::shared_ptr<Remote> remote,
                                                     runtime::Executor* executor);
  static runtime::Task<Result<void>> write_pieces(std::shared_ptr<Remote> remote, std::vector<Buffer> pieces,
                                                  std::vector<BypassedPiece> bypassed);
  static runtime::Task<void> close_stream(std::shared_ptr<Remote> remote);

  runtime::IoReactor& reactor_;
  std::string peer_;
  std::shared_ptr<Remote> remote_;  // null once closed; the last owner is always a task of the reactor
};

}  // namespace claudefs::net::detail
