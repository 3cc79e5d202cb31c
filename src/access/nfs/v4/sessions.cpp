// Who the client is, and its sessions.
#include <algorithm>

#include "access/nfs/v4/compound.h"

namespace claudefs::access::nfs::v4 {
namespace {

enum ExchangeFlag : u32 { kKnowsLayouts = 0x20000, kUpdate = 0x40000000, kConfirmed = 0x80000000 };
constexpr u32 kKnownFlags = 0x40070103;
constexpr u32 kClientNameMost = 1024;
constexpr u32 kRequestMost = (1 << 20) + (16 << 10);
constexpr u32 kKeptMost = 8 << 10;  // in each slot of each session, in memory
constexpr u32 kOperationsMost = 64;
constexpr u32 kSlots = 64;
constexpr u32 kAuthSys = 1, kAuthGss = 6;
constexpr u32 kMessageLeast = 200;  // bytes, with which a client can do anything at all

struct Implementation {
  std::string domain, name;
  Time built;
  static auto fields(auto& self) { return field_list(self.domain, self.name, self.built); }
};
struct Protection {  // how requests that change the client's state are protected
  u32 how = 0;
  void get_xdr(XdrReader& in) {
    in.get(how);
    if (how == 1) {  // operations that must or may come from the same principal
      std::vector<u32> must, may;
      in.get(must);
      in.get(may);
    } else if (how != 0) {
      in.spoil();
    }
  }
};
struct ExchangeId {
  Verifier incarnation{};
  Buffer name;
  u32 flags = 0;
  Protection protection;
  std::vector<Implementation> implementation;
  static auto fields(auto& self) {
    return field_list(self.incarnation, self.name, self.flags, self.protection, self.implementation);
  }
};

struct CallbackSecurity {  // of calls to the client
  std::optional<SystemCredentials> system;
  void get_xdr(XdrReader& in) {
    const u32 flavor = in.number();
    if (flavor == kAuthSys) {
      in.get(system.emplace());
    } else if (flavor == kAuthGss) {
      u32 service = 0;
      Buffer ours, theirs;
      in.get(service);
      in.get(ours);
      in.get(theirs);
    } else if (flavor != 0) {
      in.spoil();
    }
  }
};
struct CreateSession {
  u64 client = 0;
  u32 sequence = 0;
  u32 flags = 0;
  ChannelLimits there, back;
  u32 callback_program = 0;
  std::vector<CallbackSecurity> security;
  static auto fields(auto& self) {
    return field_list(self.client, self.sequence, self.flags, self.there, self.back, self.callback_program,
                      self.security);
  }
};

std::optional<SystemCredentials> caller_of(const std::vector<CallbackSecurity>& choices) {
  for (const CallbackSecurity& one : choices)
    if (one.system) return one.system;
  return std::nullopt;
}

ChannelLimits within(ChannelLimits asked) {
  asked.padding = 0;
  asked.request_most = std::min(asked.request_most, kRequestMost);
  asked.answer_most = std::min(asked.answer_most, kRequestMost);
  asked.kept_most = std::min(asked.kept_most, kKeptMost);
  asked.operations_most = std::min(asked.operations_most, kOperationsMost);
  asked.requests_most = std::clamp(asked.requests_most, 1u, kSlots);
  asked.rdma.reset();
  return asked;
}

}  // namespace

Done exchange_id(Compound& c) {
  const ExchangeId args = co_await c.read<ExchangeId>();
  if (args.name.size() > kClientNameMost || args.implementation.size() > 1)
    co_return c.refuse(Status::bad_xdr);
  if ((args.flags & ~kKnownFlags) != 0) co_return c.refuse(Status::invalid);
  const bool update = (args.flags & kUpdate) != 0;
  const std::string address = detail::AddressUse::host_of(c.call.at);
  const Clients::Introduced known =
      c.server.clients.introduce(args.name, args.incarnation, c.call.who, update, address);
  if (known.status != Status::ok) co_return c.refuse(known.status);
  c.out.put(known.client->id);
  c.out.put(known.client->sequence);
  c.out.put(kKnowsLayouts | (known.client->confirmed ? u32{kConfirmed} : 0));
  c.out.put(u32{0});  // no protection beyond that of the connection
  // Which server this is: each process has sessions of its own. And in which scope: file handles are the same
  // in the whole cluster. Only within one scope do clients ask another server for their locks.
  c.out.put(u64{0});
  // Linux sends the mounts of all addresses with one owner to the first, which may not be the floating one.
  c.out.put(fmt::format("claudefs {:x} {}", c.context.started, address));
  c.out.put(c.context.handles.make({}));
  c.out.put(std::vector<Implementation>{{"claudefs", "claudefs", {}}});
  co_return Result<void>();
}

Done create_session(Compound& c) {
  const CreateSession args = co_await c.read<CreateSession>();
  const ClientPtr client = c.server.clients.find(args.client);
  if (client == nullptr) co_return c.refuse(Status::stale_client);
  if (!client->confirmed && c.context.env.now() - client->heard >= std::chrono::seconds(kLeaseSeconds))
    co_return c.refuse(Status::stale_client);
  if (args.sequence + 1 == client->sequence && !client->created.empty()) {  // it comes again
    for (const Buffer& piece : client->created) c.out.raw(piece.span());
    co_return Result<void>();
  }
  if (args.sequence != client->sequence) co_return c.refuse(Status::sequence_misordered);
  if (client->who.known != c.call.who.known || client->who.uid != c.call.who.uid)
    co_return c.refuse(Status::client_in_use);
  if ((args.flags & ~7u) != 0) co_return c.refuse(Status::invalid);
  for (const ChannelLimits* limits : {&args.there, &args.back})
    if (limits->request_most < kMessageLeast || limits->answer_most < kMessageLeast ||
        limits->operations_most < 2)
      co_return c.refuse(Status::too_small);
  if (!c.server.clients.has_room_for(*client)) co_return c.refuse(Status::no_space);
  ++client->sequence;
  co_await c.server.clients.confirm(client);
  if (client->ended) co_return c.refuse(Status::stale_client);
  client->heard = c.context.env.now();
  const std::shared_ptr<Session> session = c.server.clients.make_session(client, within(args.there));
  constexpr u32 kWithBackChannel = 2;
  if ((args.flags & kWithBackChannel) != 0) {
    session->back.set_caller(args.callback_program, caller_of(args.security), c.minor);
    session->back.bind(c.call.connection);
  }
  XdrWriter answer;
  answer.put(session->id);
  answer.put(args.sequence);
  answer.put(session->back.is_up() ? kWithBackChannel : u32{0});
  answer.put(session->shared->limits());
  answer.put(within(args.back));
  client->created = std::move(answer).finish();
  for (const Buffer& piece : client->created) c.out.raw(piece.span());
  co_return Result<void>();
}

Done destroy_session(Compound& c) {
  const SessionId id = co_await c.read<SessionId>();
  if (c.server.clients.find(id) == nullptr) co_return c.refuse(Status::bad_session);
  c.server.clients.end(id);
  co_return Result<void>();
}

Done destroy_client(Compound& c) {
  const u64 id = co_await c.read<u64>();
  const ClientPtr client = c.server.clients.find(id);
  if (client == nullptr) co_return c.refuse(Status::stale_client);
  if (c.server.clients.holds_anything(*client)) co_return c.refuse(Status::client_busy);
  co_await c.server.clients.end(client);
  co_return Result<void>();
}

Done bind_connection(Compound& c) {
  const SessionId id = co_await c.read<SessionId>();
  const u32 direction = co_await c.read<u32>();
  co_await c.read<bool>();  // whether over RDMA
  const std::shared_ptr<Session> session = c.server.clients.find(id);
  if (session == nullptr) co_return c.refuse(Status::bad_session);
  constexpr u32 kThere = 1, kBack = 2, kEither = 4;  // with kEither a client takes what it gets
  if ((direction & (kThere | kBack)) == 0 || direction > (kThere | kBack | kEither))
    co_return c.refuse(Status::invalid);
  if ((direction & kBack) != 0) session->back.bind(c.call.connection);
  c.out.put(id);
  c.out.put(direction & (kThere | kBack));
  c.out.put(false);
  co_return Result<void>();
}

Done control_back_channel(Compound& c) {
  const u32 program = co_await c.read<u32>();
  const auto security = co_await c.read<std::vector<CallbackSecurity>>();
  c.session->back.set_caller(program, caller_of(security), c.minor);
  co_return Result<void>();
}

Done reclaim_complete(Compound& c) {
  const bool one_file_system = co_await c.read<bool>();
  if (one_file_system && c.handle.empty()) co_return c.refuse(Status::no_file_handle);
  if (one_file_system) co_return Result<void>();
  if (!c.session->client->reclaims) co_return c.refuse(Status::already_complete);
  c.session->client->reclaims = false;
  c.server.clients.reclaim_completed(*c.session->client);
  c.server.clients.forgets_lost(*c.session->client);
  co_return Result<void>();
}

}  // namespace claudefs::access::nfs::v4
