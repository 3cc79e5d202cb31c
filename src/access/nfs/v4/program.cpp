#include "access/nfs/v4/program.h"

#include <algorithm>

namespace claudefs::access::nfs::v4 {
namespace {

constexpr u32 kNull = 0, kCompound = 1;
constexpr u32 kTagMost = 1024;
constexpr std::size_t kRequestHead = 100;  // bytes of an RPC call before its operations, about
constexpr std::size_t kAnswerHead = 44;    // bytes before the results, and of the next result's own head
constexpr std::size_t kShortAnswer = 200;  // of one operation that changes something, at most

enum Since : u32 { kFirstMinor = 1, kSecondMinor = 2 };
struct Row {
  Op op;
  Operation run;
  u32 minor = kFirstMinor;
  void (*skip)(XdrReader&) = nullptr;  // its arguments; only if any reactor may run it
};
template <class... Arguments>
constexpr Row on_any_reactor(Op op, Operation run) {
  return {op, run, kFirstMinor, []([[maybe_unused]] XdrReader& in) { ((void)read_xdr<Arguments>(in), ...); }};
}
constexpr Row kOperations[] = {
    on_any_reactor<u32>(Op::access, access),
    {Op::close, close},
    {Op::commit, commit},
    {Op::create, create},
    on_any_reactor<Bitmap>(Op::get_attributes, get_attributes),
    on_any_reactor<>(Op::get_handle, get_handle),
    {Op::link, link},
    {Op::lock, lock},
    {Op::test_lock, test_lock},
    {Op::unlock, unlock},
    {Op::delegation_return, return_delegation},
    on_any_reactor<Buffer>(Op::lookup, lookup),
    {Op::lookup_parent, lookup_parent},
    {Op::differs, differs},
    {Op::open, open},
    {Op::downgrade, downgrade},
    on_any_reactor<Buffer>(Op::put_handle, put_handle),
    {Op::put_public, put_root},
    {Op::put_root, put_root},
    on_any_reactor<Stateid, u64, u32>(Op::read, read),
    {Op::read_directory, read_directory},
    {Op::read_link, read_link},
    {Op::remove, remove},
    {Op::rename, rename},
    {Op::restore_handle, restore_handle},
    {Op::save_handle, save_handle},
    {Op::security, security},
    {Op::set_attributes, set_attributes},
    {Op::is_same, is_same},
    {Op::write, write},
    {Op::control_back_channel, control_back_channel},
    {Op::bind_connection, bind_connection},
    {Op::exchange_id, exchange_id},
    {Op::create_session, create_session},
    {Op::destroy_session, destroy_session},
    {Op::free_stateid, free_stateid},
    {Op::get_device, get_device},
    {Op::commit_layout, commit_layout},
    {Op::get_layout, get_layout},
    {Op::return_layout, return_layout},
    {Op::security_of_handle, security_of_handle},
    {Op::test_stateids, test_stateids},
    {Op::destroy_client, destroy_client},
    {Op::reclaim_complete, reclaim_complete},
    {Op::allocate, allocate, kSecondMinor},
    {Op::copy, copy, kSecondMinor},
    {Op::deallocate, deallocate, kSecondMinor},
    {Op::layout_error, layout_error, kSecondMinor},
    {Op::layout_statistics, layout_statistics, kSecondMinor},
    {Op::seek, seek, kSecondMinor},
    {Op::clone, clone, kSecondMinor},
    {Op::get_xattr, get_xattr, kSecondMinor},
    {Op::set_xattr, set_xattr, kSecondMinor},
    {Op::list_xattrs, list_xattrs, kSecondMinor},
    {Op::remove_xattr, remove_xattr, kSecondMinor},
};
const Row* find_operation(u32 number, u32 minor) {
  const Row* row = std::ranges::find(kOperations, static_cast<Op>(number), &Row::op);
  return row == std::end(kOperations) || row->minor > minor ? nullptr : row;
}

// These make or end what a request needs otherwise: a session.
bool needs_no_session(Op op) {
  switch (op) {
    case Op::exchange_id:
    case Op::create_session:
    case Op::destroy_session:
    case Op::destroy_client:
    case Op::bind_connection:
      return true;
    default:
      return false;
  }
}

bool changes_something(Op op) {
  switch (op) {
    case Op::create:
    case Op::link:
    case Op::lock:
    case Op::unlock:
    case Op::open:
    case Op::remove:
    case Op::rename:
    case Op::set_attributes:
    case Op::write:
    case Op::allocate:
    case Op::deallocate:
    case Op::copy:
    case Op::clone:
    case Op::set_xattr:
    case Op::remove_xattr:
      return true;
    default:
      return false;
  }
}

client::OperationClass class_of(Op op) {
  using Class = client::OperationClass;
  constexpr std::pair<Op, Class> kClasses[] = {{Op::get_attributes, Class::stat},
                                               {Op::lookup, Class::stat},
                                               {Op::access, Class::stat},
                                               {Op::open, Class::open},
                                               {Op::create, Class::create},
                                               {Op::link, Class::create},
                                               {Op::remove, Class::remove},
                                               {Op::rename, Class::rename},
                                               {Op::read_directory, Class::readdir},
                                               {Op::read, Class::read},
                                               {Op::write, Class::write},
                                               {Op::commit, Class::sync},
                                               {Op::set_attributes, Class::setattr}};
  for (const auto& [each, kind] : kClasses)
    if (each == op) return kind;
  return Class::other;
}

bool is_operation(u32 number) { return number >= 3 && number <= 75; }

// The main reactor's part of SEQUENCE: renews the client's lease and the session's loan. Returns the flags.
u32 renew(const Clients& clients, Session& session, const std::string& at, runtime::Instant now) {
  constexpr u32 kDelegationsRevoked = 0x40, kBackChannelMissed = 0x200;
  Client& client = *session.client;
  client.heard = now;
  client.at = at;
  const u32 flags = (session.back.is_missed() ? kBackChannelMissed : u32{0}) |
                    (clients.delegations().has_revoked(client.id) ? kDelegationsRevoked : u32{0});
  if (flags == 0 && !clients.relies_on_lost(client))
    session.shared->lend(at, now);
  else
    session.shared->end_loan();
  return flags;
}

// The answer of one operation: number, status, result.
void put_result(XdrWriter& all, u32 op, Status status, XdrWriter result) {
  all.put(op);
  all.put(status);
  // Only these tell something when they fail.
  const bool tells = status == Status::ok || status == Status::denied ||
                     (status == Status::too_small && op == static_cast<u32>(Op::get_device));
  if (tells) all.append(std::move(result));
  if (!tells && op == static_cast<u32>(Op::set_attributes)) all.put(Bitmap());
}

}  // namespace

// What SEQUENCE has said of the request, and what has happened since.
struct Nfs4::Begun {
  std::optional<Buffer> again;  // the answer that it got before
  SequenceArgs args;
  std::size_t request = 0;  // bytes
  bool needs_main = false;
  std::vector<std::pair<const client::FileSystem*, client::OperationSample>> samples;
  // Whether an answer of that size can be sent and, if it must be, kept.
  Status check_size(const SharedSession* session, std::size_t size) const {
    if (session == nullptr) return Status::ok;
    if (size > session->limits().answer_most) return Status::reply_too_big;
    return args.keep && size > session->limits().kept_most ? Status::reply_too_big_to_keep : Status::ok;
  }
};

struct Nfs4::Head {
  std::string tag;
  u32 minor = 0;
  u32 count = 0;
  static auto fields(auto& self) { return field_list(self.tag, self.minor, self.count); }
};

Task<void> Nfs4::look_after() {
  // Who may read what is another question now.
  if (std::exchange(exports_seen_, server_.context.exports.version()) != server_.context.exports.version())
    for (const DelegationPtr& given : server_.clients.delegations().all()) begin_recall(server_, given);
  co_await server_.clients.end_silent();
}

Task<void> Nfs4::stop() {
  server_.ends = true;
  for (client::FileSystem* files : server_.promising) files->set_promises(nullptr);
  server_.clients.forget_all();
  co_await server_.scope.join();
}

bool Nfs4::suits_further_reactor(const Call& call) const {
  if (call.program != number() || call.version != version() || call.procedure != kCompound) return false;
  XdrReader in(call.arguments);
  const std::optional<Head> head = read_xdr<Head>(in);
  // SEQUENCE alone asks for the flags.
  if (!head || head->count < 2 || in.number() != static_cast<u32>(Op::sequence)) return false;
  const std::optional<SequenceArgs> args = read_xdr<SequenceArgs>(in);
  for (u32 i = 1; i < head->count; ++i) {
    const Row* const row = find_operation(in.number(), head->minor);
    if (row == nullptr || row->skip == nullptr) return false;
    row->skip(in);
  }
  return args && in.ok() &&
         sessions_of_main_->find_lent(args->session, call.at, server_.context.env.now()) != nullptr;
}

Task<Answer> Nfs4::answer(Call call) {
  if (call.procedure == kNull) co_return Answer{};
  if (call.procedure != kCompound) co_return Answer{Accepted::no_procedure, {}};
  XdrReader in(std::exchange(call.arguments, {}));
  std::optional<Head> head = read_xdr<Head>(in);
  if (!head || head->tag.size() > kTagMost) co_return Answer{Accepted::bad_arguments, {}};
  if (head->minor == 0 || head->minor > 2) {
    XdrWriter out;
    out.put(Status::minor_version);
    out.put(head->tag);
    out.put(u32{0});
    co_return Answer{Accepted::success, std::move(out).finish()};
  }
  co_return co_await run(std::move(call), std::move(*head), in.rest());
}

Task<void> Nfs4::dismiss(std::set<std::string> addresses) {
  for (ClientPtr& client : server_.clients.all())
    if (!client->ended && addresses.contains(detail::AddressUse::host_of(client->at)))
      co_await server_.clients.end(std::move(client), detail::LockFate::detach);
}

// Has the cluster ended what the client had locked, and does it not know that yet?
bool Nfs4::has_lost_locks(const Client& client) const {
  return client.ended || std::ranges::any_of(sessions_lost_, [&](const auto& known) {
           return known.first->lease_stats().sessions_lost != known.second &&
                  client.opens.has_any_in(*known.first);
         });
}

Task<void> Nfs4::follow_lost_sessions() {
  std::vector<ClientPtr> concerned;
  for (const SharePtr& share : server_.context.exports.all()) {
    const u64 now = share->files->lease_stats().sessions_lost;
    const auto before = sessions_lost_.try_emplace(share->files, now).first;
    if (std::exchange(before->second, now) == now) continue;
    for (ClientPtr& client : server_.clients.all())
      if (client->opens.has_any_in(*share->files)) concerned.push_back(std::move(client));
  }
  if (concerned.empty()) co_return;
  for (ClientPtr& client : concerned)
    if (!client->ended) co_await server_.clients.end(std::move(client), detail::LockFate::detach);
  // Files on which a lost session held locks cannot be used through the handles of that time.
  co_await server_.context.open.close_idle(true);
}

// The first operation says which request of which session this is.
Status Nfs4::begin(Compound& c, u32 op, u32 count, Begun& out) {
  if (op != static_cast<u32>(Op::sequence)) {
    if (!needs_no_session(static_cast<Op>(op)))
      return is_operation(op) ? Status::not_in_session : Status::illegal_operation;
    return count == 1 ? Status::ok : Status::not_only_operation;
  }
  const Result<SequenceArgs> args = c.read<SequenceArgs>();
  if (!args) return Status::bad_xdr;
  const runtime::Instant now = c.context.env.now();
  std::shared_ptr<Session> session;
  std::shared_ptr<SharedSession> shared;
  u32 flags = 0;
  if (c.is_further()) {
    shared = sessions_of_main_->find_lent(args->session, c.call.at, now);
    out.needs_main = shared == nullptr;
  } else if (session = server_.clients.find(args->session); session != nullptr) {
    shared = session->shared;
    flags = renew(server_.clients, *session, c.call.at, now);
  }
  if (shared == nullptr) return Status::bad_session;
  SharedSession::Taken taken = shared->take_slot(*args, count, out.request);
  out.again = std::move(taken.again);
  if (taken.status != Status::ok || out.again) return taken.status;
  out.args = *args;
  const u32 highest = shared->limits().requests_most - 1;
  c.session = std::move(session);
  c.shared_session = std::move(shared);
  c.out.put(args->session);
  c.out.put(args->sequence);
  c.out.put(args->slot);
  c.out.put(highest);
  c.out.put(highest);
  c.out.put(flags);
  return Status::ok;
}

// `answered`: the bytes of the results before it.
Task<Status> Nfs4::run_operation(Compound* c, u32 op, Begun* begun, std::size_t answered) {
  const Row* const known = find_operation(op, c->minor);
  if (known == nullptr)
    co_return is_operation(op) && (c->minor >= 2 || op <= 58) ? Status::unsupported
                                                              : Status::illegal_operation;
  if (changes_something(known->op)) {
    const Status fits = begun->check_size(c->shared_session.get(), kAnswerHead + answered + kShortAnswer);
    if (fits != Status::ok) co_return fits;
  }
  const runtime::Instant began = c->context.env.now();
  Result<void> done;
  if (c->is_further() && known->skip == nullptr)
    done = client::needs_main();
  else
    done = co_await known->run(*c).result();
  const Status status = c->status_of(done);
  client::OperationSample sample = std::exchange(c->sample, {});
  sample.operation = class_of(known->op);
  sample.latency = c->context.env.now() - began;
  if (c->sampled != nullptr) begun->samples.emplace_back(std::exchange(c->sampled, nullptr), sample);
  if (c->is_further() && !done)
    begun->needs_main = done.error().code == client::kNeedsMain || status == Status::io;
  // It comes again, and hears that it must begin anew.
  if (status == Status::io && c->session != nullptr && has_lost_locks(*c->session->client))
    co_return Status::delay;
  co_return status;
}

Task<Answer> Nfs4::run(Call call, Head head, Buffer operations_) {
  Compound c(server_, std::move(call), std::move(operations_));
  c.minor = head.minor;
  XdrWriter results;
  Status status = Status::ok;
  u32 done = 0;
  Begun begun;
  begun.request = c.in.left() + kRequestHead;
  for (; done < head.count && status == Status::ok; ++done) {
    u32 op = c.in.number();
    if (!c.in.ok()) {
      status = Status::bad_xdr;
      break;
    }
    const bool is_sequence = op == static_cast<u32>(Op::sequence);
    if (done == 0) {
      status = begin(c, op, head.count, begun);
      if (begun.again) co_return Answer{Accepted::success, std::vector(1, std::move(*begun.again))};
    } else if (is_sequence) {
      status = Status::sequence_position;
    } else if (needs_no_session(static_cast<Op>(op)) && op != static_cast<u32>(Op::destroy_session) &&
               op != static_cast<u32>(Op::destroy_client) && c.session == nullptr) {
      status = Status::not_only_operation;
    }
    if (status == Status::ok && !is_sequence) status = co_await run_operation(&c, op, &begun, results.size());
    // What changes something has a short answer, which was seen to fit before.
    const std::size_t size = kAnswerHead + results.size() + c.out.size();
    if (status == Status::ok) status = begun.check_size(c.shared_session.get(), size);
    if (status == Status::illegal_operation) op = static_cast<u32>(Op::illegal);
    put_result(results, op, status, std::exchange(c.out, {}));
  }
  const runtime::Instant now = c.context.env.now();
  SharedSession* const session = c.shared_session.get();
  // Only now: the attributes must be from before any revocation.
  if (begun.needs_main || (c.is_further() && session != nullptr && session->loan_was_ended())) {
    if (session != nullptr) session->give_back(begun.args, now);
    co_return Answer{Accepted::no_procedure, {}};
  }
  for (const auto& [files, sample] : begun.samples) c.context.volumes.record(*files, sample);
  XdrWriter out;
  out.put(status);
  out.put(head.tag);
  out.put(done);
  out.append(std::move(results));
  const std::size_t size = out.size();
  Answer answer{Accepted::success, std::move(out).finish()};
  if (c.session != nullptr) c.session->client->heard = now;
  if (session != nullptr) {
    // A client says which answers it must not miss. The short ones cost little.
    // Copied, because a piece of a chunk holds the memory of all of it.
    std::optional<Buffer> kept;
    if (size <= (begun.args.keep ? session->limits().kept_most : kShortAnswer))
      kept = Buffer::copy_of(Buffer::join(answer.body).span());
    session->finish(begun.args, std::move(kept), now);
  }
  co_return answer;
}

}  // namespace claudefs::access::nfs::v4
