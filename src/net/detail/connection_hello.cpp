#include <fmt/format.h>

#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"
#include "net/detail/connection.h"

namespace claudefs::net::detail {

using runtime::Task;
using namespace std::chrono_literals;

namespace {
constexpr runtime::Duration kHelloLimit = 5s;
constexpr std::size_t kHelloBytesMax = 4096;
constexpr unsigned kMaxPeerReactors = 1024;  // bounds our memory; more would run no partition anyway

// Takes the place of a stream that was handed over.
struct DivertedStream final : runtime::Stream {
  Task<Result<std::size_t>> read(MutableByteSpan) override { co_return fail(Errc::connection_lost); }
  Task<Result<void>> write(std::vector<Buffer>) override { co_return fail(Errc::connection_lost); }
  void close() override {}
  std::string peer() const override { return "another site"; }
};
}  // namespace

Task<Result<void>> Connection::exchange_hellos(Dialled dialled) {
  if (side_ == Side::server) terms_.local_address = stream_->local();
  terms_.bulk = dialled.bulk;
  terms_.partition = dialled.partition;
  arm_watch(kHelloLimit);
  reader_.set_limit(kHelloBytesMax);
  auto step = side_ == Side::client ? hello_as_client(dialled) : hello_as_server();
  Result<void> done = co_await std::move(step).result();
  if (watch_.armed_) executor_.disarm(watch_);
  if (state_ == State::closed) co_return fail(why_);  // because of the time limit, or by the owner
  if (!done) {
    ++context_->stats.connections_refused;
    close(done.error());
  }
  co_return done;
}

Task<Result<Greeted>> Connection::greet(Dialled dialled) {
  co_await exchange_hellos(dialled);
  co_return Greeted{std::exchange(stream_, std::make_unique<DivertedStream>()), terms_, std::move(reader_),
                    nullptr};
}

void Connection::resume(Terms terms, FrameReader reader) {
  terms_ = std::move(terms);
  reader_ = std::move(reader);
  begin();
}

Task<Result<void>> Connection::open(Dialled dialled) {
  co_await exchange_hellos(dialled);
  begin();
  co_return Result<void>();
}

void Connection::begin() {
  reader_.set_limit(context_->limits.frame_bytes_max);
  state_ = State::open;
  ++context_->stats.connections_made;
  ++context_->stats.connections_open;
  if (terms_.bypass != nullptr) reader_.accept_bypass(terms_.bypass->enable_bypass());
  // TLS authenticates every byte. Older peers, which offer no bypass, know that only for bulk connections.
  if (terms_.uses_tls && (terms_.bulk || terms_.bypass != nullptr)) {
    reader_.skip_content_crc();
    queue_.skip_content_crc();
  }
  io_.spawn(write_loop());
  io_.spawn(read_loop());
}

// With TLS, the certificates have proved who both sides are. Then the hello only agrees on versions.
Task<Result<void>> Connection::hello_as_client(Dialled dialled) {
  const Identity& self = context_->self;
  if (dialled.tls) co_await begin_tls({});
  const Hello mine = make_hello();
  co_await write_hello(kClientHello, wire::encode(mine));
  const Frame frame = co_await read_hello(kServerHello);
  const Hello theirs = co_await wire::decode<Hello>(frame.body);
  co_await check_hello(theirs, self, stream_->peer());
  co_await check_release(theirs);
  if (!dialled.tls && theirs.tls && mine.tls)
    co_return fail(Errc::connection_lost, stream_->peer() + ": the first try was cut off; it is made again");
  if (!dialled.tls && !same_proof(theirs.proof, make_proof(Side::server, self.secret, mine, theirs))) {
    co_await refuse(wrong_secret(stream_->peer()).error());
    co_return wrong_secret(stream_->peer());
  }
  if (dialled.expected != NodeId{} && theirs.node != dialled.expected && !CFS_MUTANT(net_speaks_to_anybody)) {
    CFS_PROBE(net_wrong_node_answered, "another node than the expected one answers at an address");
    const Error wrong = not_the_one(stream_->peer(), theirs.node, dialled.expected);
    co_await refuse(wrong);
    co_return fail(wrong);
  }
  co_await check_peer(theirs);
  if (!dialled.tls)
    co_await write_hello(kClientProof,
                         wire::encode(ClientProof{make_proof(Side::client, self.secret, mine, theirs)}));
  terms_.peer = theirs.node;
  co_return check_birth(theirs);
}

Task<Result<void>> Connection::hello_as_server() {
  const Identity& self = context_->self;
  bool tls = false;
  if (context_->speaks_tls()) tls = co_await comes_with_tls();
  if (tls) co_await begin_tls(reader_.take_unread());
  const Frame first = co_await read_hello(kClientHello);
  const Hello theirs = co_await wire::decode<Hello>(first.body);
  Result<void> fits = check_release(theirs);
  if (fits && !tls && context_->speaks_tls() && !context_->speaks_plain())
    fits = fail(Errc::wrong_version, "this cluster speaks TLS only; install its release on that machine");
  if (fits) fits = check_hello(theirs, self, "the dialling side");
  if (!fits) {
    co_await refuse(fits.error());
    co_return fits;
  }
  co_await check_peer(theirs);
  Hello mine = make_hello();
  if (!tls) mine.proof = make_proof(Side::server, self.secret, theirs, mine);
  co_await write_hello(kServerHello, wire::encode(mine));
  if (!tls) {
    const Frame second = co_await read_hello(kClientProof);
    const ClientProof claimed = co_await wire::decode<ClientProof>(second.body);
    if (!same_proof(claimed.proof, make_proof(Side::client, self.secret, theirs, mine))) {
      co_await refuse(wrong_secret("the dialling side").error());
      co_return wrong_secret(stream_->peer());
    }
  }
  terms_.peer = theirs.node;
  co_return check_birth(theirs);
}

Hello Connection::make_hello() {
  const Identity& self = context_->self;
  terms_.said_birth = context_->birth();
  Hello out{.cluster = self.cluster,
            .node = self.node,
            .reads = self.reads,
            .tls = context_->speaks_tls(),
            .birth = terms_.said_birth,
            .release = CLAUDEFS_VERSION,
            .bulk = terms_.bulk || side_ == Side::server,
            .bypass = terms_.bypass != nullptr,
            .client_level = self.client_level};
  if (side_ == Side::client) {
    if (terms_.partition) out.partition = terms_.partition->value;
  } else if (context_->dispatcher) {
    const ServerGroup& group = *context_->dispatcher->group();
    out.reactors = static_cast<u16>(group.count());
    out.addresses = context_->extra_addresses;
    out.crowded = group.connection_count() >= group.crowded_from;
  }
  context_->env.random().fill_secret(out.challenge);
  return out;
}

// This comes last: the peer has proved who it is, and both sides have heard both births. A client of another
// birth goes by itself.
Result<void> Connection::check_birth(const Hello& theirs) {
  if (theirs.node == NodeId{} || CFS_MUTANT(net_birth_ignored)) return {};
  const Identity& self = context_->self;
  Birth none = Birth::none;
  context_->first_birth->compare_exchange_strong(none, theirs.birth);
  terms_.peer_birth = theirs.birth;
  if (!conflict(context_->birth(), theirs.birth)) return {};
  if (self.met_stranger) self.met_stranger(theirs.node);
  return fail(Errc::wrong_node, other_birth_text(fmt::format("node {}", theirs.node), theirs.birth,
                                                 context_->birth(), self.node != NodeId{}));
}

Result<void> Connection::check_welcome() const {
  if (!terms_.uses_tls && context_->speaks_tls() && !context_->speaks_plain())
    return fail(Errc::wrong_version, "the cluster requires TLS now");
  TRY(check_format(terms_.peer, terms_.peer_reads, context_->self));
  TRY(check_client_level(terms_.peer, terms_.peer_client_level, context_->self));
  const Birth own = context_->birth();
  if (own == terms_.said_birth || own == terms_.peer_birth || CFS_MUTANT(net_birth_after_hello_ignored))
    return {};
  return fail(Errc::connection_lost,
              "this process has joined the cluster since the hello, and says it again");
}

// Looks at the first bytes: a TLS record of a handshake begins with 22, a frame with 'C'.
Task<Result<bool>> Connection::comes_with_tls() {
  constexpr std::byte kHandshakeRecord{22};
  const MutableByteSpan into = reader_.space();
  const std::size_t got = co_await stream_->read(into);
  if (got == 0) co_return fail(Errc::connection_lost, stream_->peer() + ": closed before it said anything");
  context_->stats.bytes_received += got;
  reader_.filled(got);
  if (into.front() == kLinkFirstByte && context_->accept_link) {
    context_->accept_link(std::exchange(stream_, std::make_unique<DivertedStream>()), reader_.take_unread());
    close({Errc::connection_lost, "handed over"});
    co_return fail(why_);
  }
  co_return into.front() == kHandshakeRecord;
}

Task<Result<void>> Connection::begin_tls(Buffer received) {
  const std::shared_ptr<const TlsSettings> settings = co_await Result(context_->tls);
  auto tls = std::make_unique<TlsStream>(std::move(stream_), settings, side_, std::move(received));
  TlsStream& begun = *tls;
  begun.set_lean(is_lean_);
  stream_ = std::move(tls);
  terms_.uses_tls = true;
  // A handshake takes milliseconds, and the main reactor makes all those of a node.
  runtime::Env& env = context_->env;
  runtime::Offload* const workers = runtime::offloads_copies(env.network()) ? &env.offload() : nullptr;
  CertificateFacts peer = co_await begun.shake_hands(env.wall_now(), workers);
  terms_.subject = std::make_shared<const Subject>(std::move(peer.subject));
  terms_.certificate_ends = peer.validity.until;
  if (begun.supports_bypass()) terms_.bypass = &begun;
  terms_.uses_next_authority = begun.uses_next_authority();
  Result<void> believed = check_certificate();
  if (!believed) co_await refuse(believed.error());
  co_return believed;
}

Result<void> Connection::check_certificate() const {
  if (terms_.subject->kind != Subject::Kind::client) return {};
  const bool is_revoked = context_->self.is_revoked && context_->self.is_revoked(*terms_.subject);
  if (!is_revoked && context_->env.wall_now() <= terms_.certificate_ends) return {};
  return fail(Errc::access_denied, fmt::format("the certificate of {} {}", name_of(*terms_.subject),
                                               is_revoked ? "was revoked" : "has ended"));
}

void Connection::update_rights() {
  if (terms_.subject->kind != Subject::Kind::client) return;
  const ClientRights& rights = *context_->rights.get();
  const auto current = rights.find(terms_.subject->client);
  if (current == rights.end() || current->second == terms_.subject->rights) return;
  Subject changed = *terms_.subject;
  changed.rights = current->second;
  terms_.subject = std::make_shared<const Subject>(std::move(changed));
}

Task<Result<void>> Connection::check_peer(Hello theirs) {
  // Terminals show this text.
  terms_.peer_release = theirs.release.substr(0, theirs.release.find_first_not_of("0123456789."));
  terms_.peer_reads = theirs.reads;
  terms_.peer_client_level = theirs.client_level;
  if (!theirs.bypass) terms_.bypass = nullptr;
  if (side_ == Side::client) {
    terms_.peer_reactors = std::clamp<unsigned>(theirs.reactors, 1, kMaxPeerReactors);
    terms_.peer_is_crowded = theirs.crowded;
    terms_.peer_addresses = theirs.addresses;
  } else {
    terms_.bulk = theirs.bulk;
    if (theirs.partition) terms_.partition = Partition{static_cast<u8>(*theirs.partition % kPartitions)};
  }
  if (!terms_.subject)
    terms_.subject = std::make_shared<const Subject>(
        Subject{theirs.node == NodeId{} ? Subject::Kind::admin : Subject::Kind::node, theirs.node, 0, {}});
  Result<void> fits = check_format(theirs.node, theirs.reads, context_->self);
  if (fits) fits = check_client_level(theirs.node, theirs.client_level, context_->self);
  if (theirs.node != terms_.subject->node)
    fits =
        fail(Errc::access_denied, fmt::format("{} says that it is node {}, and its certificate is that of {}",
                                              stream_->peer(), theirs.node, name_of(*terms_.subject)));
  if (!fits) co_await refuse(fits.error());
  co_return fits;
}

Task<Result<Frame>> Connection::read_hello(u16 step) {
  std::optional<Frame> frame = co_await reader_.next();
  while (!frame) {
    const std::size_t got = co_await stream_->read(reader_.space());
    if (got == 0) co_return fail(Errc::connection_lost, stream_->peer() + ": closed during the hello");
    context_->stats.bytes_received += got;
    reader_.filled(got);
    frame = co_await reader_.next();
  }
  ++context_->stats.frames_received;
  if (frame->header.type == FrameType::error) {
    WireError told = co_await wire::decode<WireError>(frame->body);
    co_return fail(told.code, fmt::format("{} refuses: {}", stream_->peer(), told.text));
  }
  if (frame->header.type != FrameType::hello || frame->header.method != step)
    co_return fail(Errc::corrupt, stream_->peer() + ": does not say hello as it should");
  co_return std::move(*frame);
}

Task<Result<void>> Connection::write_hello(u16 step, Buffer body) {
  queue_.push({.type = FrameType::hello, .method = step}, body, {});
  std::vector<Buffer> pieces = queue_.take();
  ++context_->stats.frames_sent;
  context_->stats.bytes_sent += queue_.taken_bytes();
  queue_.written();
  co_await stream_->write(std::move(pieces));
  co_return Result<void>();
}

// Tells the peer the reason before the connection closes. Best effort.
Task<void> Connection::refuse(Error why) {
  const Buffer body = wire::encode(WireError{why.code, why.text});
  queue_.push({.type = FrameType::error}, body, {});
  std::vector<Buffer> pieces = queue_.take();
  queue_.written();
  (void)co_await stream_->write(std::move(pieces));
}

}  // namespace claudefs::net::detail
