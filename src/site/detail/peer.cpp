#include "site/detail/peer.h"

#include <fmt/format.h>

#include "base/log.h"
#include "runtime/periodic.h"

namespace claudefs::site {
namespace {

constexpr std::size_t kMaxPeerTasks = 1024;
constexpr char kIfLost[] =
    "; databases that ran there can be damaged here, so if that site is lost, run `claudefs site promote "
    "--from-recovery-point`";

}  // namespace

Peer::Peer(Replica& replica, u64 link, Pair pair)
    : replica_(replica), state_{link}, scope_(replica.env.executor()) {
  configure(std::move(pair));
  replica_.pairs[link] = &state_;
  for (const u16 method : {Unpair::kMethod, Pull::kMethod, ListPieces::kMethod, ReadPieces::kMethod,
                           ListFiles::kMethod, Checksum::kMethod, GetBacklog::kMethod, AskUnfinished::kMethod,
                           OfferPoint::kMethod, ListPointRows::kMethod, ListPointWindows::kMethod})
    methods_.add(method, std::bind_front(&Peer::serve, this));
  methods_.add(kKeepAliveMethod, [](net::Request) -> Task<Result<net::Reply>> { co_return net::Reply(); });
  scope_.spawn(run());
}

void Peer::configure(Pair pair) {
  state_.traffic->bandwidth = pair.bandwidth;
  state_.traffic->paused = pair.paused;
  state_.pair = std::move(pair);
}

// The work ends with the peer, and not with its caller: a cut link interrupts no command.
Task<Result<Buffer>> Peer::in_scope(Task<Result<Buffer>> work, runtime::Duration timeout) {
  const Answer answer = std::make_shared<Answer::element_type>(replica_.env.executor());
  const auto produce = [](Task<Result<Buffer>> task, Answer into) -> Task<void> {
    into->set(co_await std::move(task));
  };
  const auto consume = [](Answer from, runtime::Instant deadline) -> Task<Result<Buffer>> {
    co_return (co_await from->wait_until(deadline))
        .value_or(fail(Errc::timed_out, "the replication agent is busy"));
  };
  const auto at_end = [answer](auto*) {
    answer->set(fail(Errc::unavailable, "the replication agent restarts"));
  };
  scope_.spawn(produce(std::move(work), Answer(answer.get(), at_end)));
  return consume(answer, replica_.env.now() + timeout);
}

Task<Result<net::Reply>> Peer::serve(net::Request request) {
  if (request.method != Unpair::kMethod)
    co_return pack_reply(co_await in_scope(sender_.serve(request.method, request.body, true), 10min));
  co_await remove_pair(&replica_.router, state_.link);
  log::warn("site", "the other site has unpaired",
            {log::kv("volume", replica_.volume.name), log::kv("site", state_.pair.peer_name)});
  co_return pack_reply(wire::encode(meta::Nothing{}));
}

Task<Result<Buffer>> Peer::ask(AskSite request) {
  return in_scope(request.remote ? state_.remote.call_raw(request.method, request.body)
                                 : sender_.serve(request.method, request.body, false),
                  50s);
}

Task<Result<Buffer>> Peer::measure() {
  outgoing_ = co_await sender_.progress();
  (void)co_await points_.find_newest().result();
  (void)co_await replica_.count_conflicts().result();
  const Progress incoming = co_await state_.remote.call(GetBacklog());
  co_return wire::encode(incoming);
}

Task<Result<Buffer>> Peer::refresh() { return in_scope(measure(), 1500ms); }

// The new connection replaces the old one only when it has proved the secret.
Task<Result<void>> Peer::connect(StreamPtr stream) {
  state_.remote.link =
      co_await net::Link::open(&replica_.env, metered(replica_.env, std::move(stream), state_.traffic),
                               state_.pair.secret, &methods_, state_.pair.initiates);
  why_disconnected_ = "the connection was lost";
  log::info("site", "connected",
            {log::kv("volume", replica_.volume.name), log::kv("site", state_.pair.peer_name)});
  co_return Result<void>();
}

Task<void> Peer::attend(StreamPtr stream) {
  const Verdict verdict = is_restored()                                 ? Verdict::restored
                          : stored_ && scope_.running() < kMaxPeerTasks ? Verdict::accepted
                                                                        : Verdict::unavailable;
  if (co_await send_verdict(stream.get(), verdict) && verdict == Verdict::accepted)
    (void)co_await connect(std::move(stream));
}

Task<void> Peer::keep_dialling() {
  runtime::Backoff backoff(250ms, 1s, 110);
  for (std::size_t attempt = 0;; co_await replica_.env.executor().sleep(backoff.next())) {
    if (state_.remote.is_open()) {
      attempt = 0;
      backoff.reset();
    }
    if (state_.remote.is_open() || state_.pair.addresses.empty() || is_restored()) continue;
    const std::string address = state_.pair.addresses[attempt++ % state_.pair.addresses.size()];
    const Preamble preamble{state_.pair.initiates ? Role::initiator : Role::acceptor, state_.link};
    Result<StreamPtr> stream = co_await dial(&replica_.env, address, preamble);
    Result<void> connected = stream ? Result<void>() : fail(stream.error());
    if (stream) connected = co_await connect(std::move(*stream));
    if (!connected) why_disconnected_ = printable(fmt::format("{}: {}", address, connected.error().text));
  }
}

// On a slow link the other site's pings wait behind its data, and it would take this one for dead.
Task<void> Peer::keep_alive() {
  for (;;) {
    const u64 sent = state_.traffic->sent;
    co_await replica_.env.executor().sleep(1s);
    if (state_.remote.is_open() && state_.traffic->sent == sent)
      (void)co_await state_.remote.link->call(kKeepAliveMethod, Buffer(), Buffer(), 100ms);
  }
}

Task<Result<void>> Peer::maintain() {
  co_await receiver_.transfers.maintain();
  if (const PairState::Cursors cursors = state_.cursors; cursors != stored_) {
    const meta::StoreRecords store{{{cursors_id(), wire::encode_text(cursors)}}};
    co_await replica_.command(replica_.shard_of(cursors_id()), store);
    stored_ = cursors;
  }
  const auto learn = [&](Pair& pair) {
    if (pair.birth == 0) pair.birth = replica_.node.birth();
    learn_addresses(pair, state_.addresses);
  };
  const auto update = [&](Catalog& catalog) {
    if (catalog.pairs.contains(state_.link)) learn(catalog.pairs.at(state_.link));
    return Result<void>();
  };
  Pair learned = state_.pair;
  learn(learned);
  if (learned != state_.pair) co_await update_catalog(&replica_.router, update);
  co_await sender_.maintain();
  co_return Result<void>();
}

Task<void> Peer::run() {
  const std::set<ObjectId> wanted{cursors_id()};
  const auto rows = co_await replica_.query<meta::ReadRecords>(wanted);
  if (!rows) {
    replica_.failure = rows.error();
    co_return;
  }
  stored_ = state_.cursors = parse_value<PairState::Cursors>(rows->at(cursors_id()));
  scope_.spawn(keep_dialling());
  scope_.spawn(keep_alive());
  scope_.spawn(receiver_.run());
  scope_.spawn(points_.run());
  for (u64 round = 0;; ++round) {
    runtime::report_outcome("site_maintenance", co_await maintain());
    if (round % 5 == 0) outgoing_ = (co_await sender_.progress()).value_or(outgoing_);
    co_await replica_.env.executor().sleep(3s);
  }
}

void Peer::describe(PairStatus& status) const {
  status.incoming = receiver_.progress();
  status.outgoing = outgoing_;
  status.waiting.incoming = receiver_.oldest_waiting();
  if (outgoing_.pending != 0) status.waiting.outgoing = sender_.oldest_waiting();
  status.bytes_to_fetch = receiver_.transfers.bytes_left();
  status.sent_bytes = state_.traffic->sent;
  status.received_bytes = state_.traffic->received;
  status.applied = receiver_.applied;
  status.recovery = points_.status();
  const bool is_current = receiver_.has_pulled && status.incoming.pending + outgoing_.pending == 0;
  std::tie(status.state, status.problem) = [&]() -> std::pair<std::string, std::string> {
    if (is_restored())
      return {
          "restored",
          "this cluster was restored from a backup; unless it is a rehearsal, run `claudefs site resume`"};
    if (state_.pair.paused && receiver_.is_applying) return {"paused", kPausing};
    if (state_.pair.paused) return {"paused", "paused; `claudefs site resume` continues"};
    if (!state_.remote.is_open())
      return {"disconnected", "disconnected: " + why_disconnected_ + (state_.points.newest ? kIfLost : "")};
    if (status.incoming.error == kPausedThere) return {"paused_there", kPausedThere};
    if (!status.incoming.error.empty())
      return {"error", "cannot apply changes here: " + status.incoming.error};
    if (!outgoing_.error.empty())
      return {"error", "the other site cannot apply changes, and says: " + outgoing_.error};
    return {is_current ? "in_sync" : "syncing", ""};
  }();
}

}  // namespace claudefs::site
