#include "data/detail/holder/strip_server.h"

#include "base/probe.h"
#include "runtime/reactors.h"

namespace claudefs::data {
namespace {

runtime::Task<Result<net::Reply>> payload_of(runtime::Task<Result<net::TypedReply<net::Empty>>> answer) {
  net::TypedReply<net::Empty> reply = co_await std::move(answer);
  co_return net::Reply{{}, std::move(reply.payload)};
}

}  // namespace

StripServer::StripServer(Parts parts)
    : parts_(parts), reader_(store::StripReader::create(parts.env, parts.shards)) {
  parts.methods.on<ShardWrite>(std::bind_front(&StripServer::write, this), net::Subject::Kind::client);
  parts.methods.on<ShardRead>(std::bind_front(&StripServer::read, this), net::Subject::Kind::client);
}

// This frame keeps the bytes, so that they are also freed on this reactor.
StripServer::Answer StripServer::write(ShardWrite message, net::Request request) {
  store::PreparedStrip strip = co_await prepare_shard_write(message, request);
  strip.writer = &runtime::reactors_of(parts_.env).own();
  co_await reader_->warm(message.key);
  const net::MethodTable::Handler commit = [&main = parts_.main, message, strip](net::Request arrived) {
    return payload_of(main.write_prepared(message, std::move(arrived), strip));
  };
  co_await parts_.dispatcher.forward(0, std::move(request), commit);
  co_return net::TypedReply<net::Empty>();
}

StripServer::Answer StripServer::read(ShardRead message, net::Request request) {
  if (request.peer == NodeId{}) parts_.throttle.note_foreground();
  const ReadRange read_here = [this, message](u32 offset, u32 length) {
    return reader_->read(message.key, offset, length, !message.skip_checksums);
  };
  if (Result<Buffer> bytes = co_await read_shard_ranges(&parts_.env, read_here, message).result())
    co_return net::TypedReply<net::Empty>{{}, std::move(*bytes)};
  CFS_PROBE(data_read_repeated_by_owner,
            "a strip read fails on a further reactor, and the main one repeats it");
  const net::MethodTable::Handler repeat = [&main = parts_.main, message](net::Request arrived) {
    return payload_of(main.shard_read(message, std::move(arrived)));
  };
  net::Reply reply = co_await parts_.dispatcher.forward(0, std::move(request), repeat);
  co_return net::TypedReply<net::Empty>{{}, std::move(reply.payload)};
}

}  // namespace claudefs::data
