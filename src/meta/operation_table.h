// The operations of a shard. Each has one row, which its file in ops/ adds: how replicas execute it, and what
// the shard's leader must know of it besides. For a new one, add its struct to meta/operations.h (or, if only
// shards send it, to meta/commands.h), and its code and its row to a file in ops/, which ops/register.cpp
// lists.
#pragma once

#include <map>
#include <memory>

#include "base/type_name.h"
#include "meta/claims.h"
#include "meta/squash.h"
#include "runtime/task.h"

namespace claudefs::meta {

class NamespaceService;

// Kinds from here on belong to the data plane's accounting (ChunkDeltas and what data/ registers).
inline constexpr u16 kFirstDataKind = 0x0200;

// A request to a shard that is led here.
template <class Op>
struct Asked {
  ShardId shard{};
  cluster::RequestId id;
  Op op;        // a squashed session's root is nobody in it
  Buffer body;  // `op` as it came, for a proposal
};
// An operation that is more than one command runs as a coroutine on the leader.
template <class Op>
using Procedure = runtime::Task<Result<Buffer>> (*)(NamespaceService& leader, Asked<Op> asked);

// True if the session may see the inode, since nobody else is writing to it.
using MayShow = std::function<bool(InodeId)>;

// What is special about an operation.
template <class Op>
struct Extras {
  using Reply = typename Op::Reply;
  Procedure<Op> procedure = nullptr;
  // The inodes that an answer shows, in the order in which leases on them are useful. `reply` is nullptr if
  // the answer is not_found.
  std::vector<InodeId> (*shows)(const Op& op, const Reply* reply) = nullptr;
  // The last inode that the answer shows is new, so its maker gets a write lease.
  bool makes_inode = false;
  // The inodes behind names that were changed, according to the answer. They need not be those that were
  // claimed.
  std::vector<InodeId> (*changed)(const Reply& reply) = nullptr;
  // Takes out of the answer what the session may not see now.
  void (*leave_out)(Reply& reply, const MayShow& may_show) = nullptr;
};
// For Extras::shows.
inline constexpr auto shows_inode = [](const auto&, const auto* reply) {
  return reply == nullptr ? std::vector<InodeId>() : std::vector<InodeId>{reply->inode.id};
};

// A request that the leader has decoded, once for all that it does with it.
class DecodedRequest {
 public:
  virtual ~DecodedRequest() = default;
  virtual Claims claims(const ReadContext& state) const = 0;
  // For whom it is asked; none if that does not matter.
  virtual std::vector<const Caller*> callers() const = 0;

  struct Answer {
    Result<Buffer> reply;
    std::vector<InodeId> shown;
  };
  virtual Answer read(const ReadContext& state, const MayShow& may_show) const = 0;  // of a query

  virtual bool has_procedure() const = 0;
  virtual runtime::Task<Result<Buffer>> run_procedure(NamespaceService& leader, ShardId shard,
                                                      cluster::RequestId id, Buffer body) const = 0;
  struct Effect {
    std::vector<InodeId> shown;
    std::vector<InodeId> changed;
    std::vector<InodeId> unlocked;  // somebody may wait for a lock on these
    std::size_t made = 0;           // so many of `shown`, the last ones, are new
  };
  virtual Effect effect_of(const Buffer& reply) const = 0;  // of a command
};

// What an enrolled client may do with an operation (service/client_guard.h).
enum class ClientUse : u8 {
  nothing,  // it is for nodes, or administers the cluster
  open,     // comes before there is a session, or is about none
  read,
  change,  // not for clients that may only read
};

class OperationTable {
 public:
  void open_to_clients(ClientUse use, std::initializer_list<u16> kinds) {
    for (const u16 kind : kinds) client_uses_[kind] = use;
  }
  ClientUse use_by_clients(u16 kind) const {
    const auto found = client_uses_.find(kind);
    return found == client_uses_.end() ? ClientUse::nothing : found->second;
  }
  using Command = std::function<Result<Buffer>(ApplyContext&, const Buffer& body)>;
  using Query = std::function<Result<Buffer>(const ReadContext&, const Buffer& body)>;
  // A kind that is registered twice ends the process.
  void add_command(u16 kind, Command command);
  void add_query(u16 kind, Query query);
  // For a request that no row can describe.
  using Decode = std::function<Result<std::shared_ptr<const DecodedRequest>>(const Buffer& body)>;
  void add_request(u16 kind, Decode decode) { decoders_[kind] = std::move(decode); }
  void forget_command(u16 kind) { commands_.erase(kind); }  // to stand for an older release in tests
  const Command* find_command(u16 kind) const;
  const Query* find_query(u16 kind) const;
  std::string_view name_of(u16 kind) const { return names_.contains(kind) ? names_.at(kind) : "operation"; }
  // nullptr if the leader need not know more of such a request than how it is executed.
  Result<std::shared_ptr<const DecodedRequest>> decode(u16 kind, const Buffer& body) const;

  template <class Op>
  using Apply = Result<typename Op::Reply> (*)(ApplyContext&, const Op&);
  template <class Op>
  using Read = Result<typename Op::Reply> (*)(const ReadContext&, const Op&);
  template <class Op>
  using Claim = void (*)(ClaimCollector&, const Op&);

  // table.command<Create>(apply_create, claims_change<&Create::parent>). If an operation did not say what it
  // claims, caches of other clients would not be invalidated.
  template <class Op>
  void command(Apply<Op> apply, Claim<Op> claim, Extras<Op> extras = {}) {
    command<Op>(apply, claims_nothing);
    add_row<Op>({nullptr, claim, extras});
  }
  template <class Op>
  void command(Apply<Op> apply, ClaimsNothing, Extras<Op> extras) {
    command<Op>(apply, [](ClaimCollector&, const Op&) {}, extras);
  }
  template <class Op>
  void command(Apply<Op> apply, ClaimsNothing) {
    name_kind(Op::kKind, type_name<Op>());
    add_command(Op::kKind, Execution<ApplyContext>{run_command<Op>, reinterpret_cast<AnyFunction>(apply)});
  }
  template <class Op>
  void query(Read<Op> read, Claim<Op> claim, Extras<Op> extras = {}) {
    query<Op>(read, claims_nothing);
    add_row<Op>({read, claim, extras});
  }
  template <class Op>
  void query(Read<Op> read, ClaimsNothing) {
    name_kind(Op::kKind, type_name<Op>());
    add_query(Op::kKind, Execution<const ReadContext>{run_query<Op>, reinterpret_cast<AnyFunction>(read)});
  }
  // An operation that is no command itself.
  template <class Op>
  void procedure(Procedure<Op> procedure, Claim<Op> claim) {
    add_row<Op>({nullptr, claim, {.procedure = procedure}});
  }
  template <class Op>
  void procedure(Procedure<Op> procedure, ClaimsNothing) {
    this->procedure<Op>(procedure, [](ClaimCollector&, const Op&) {});
  }
  // The data plane's operations are not about inodes.
  template <class Op>
    requires(Op::kKind >= kFirstDataKind)
  void command(Apply<Op> apply) {
    command<Op>(apply, claims_nothing);
  }
  template <class Op>
    requires(Op::kKind >= kFirstDataKind)
  void query(Read<Op> read) {
    query<Op>(read, claims_nothing);
  }

 private:
  template <class Op>
  struct Row {
    Read<Op> read;
    Claim<Op> claim;
    Extras<Op> extras;
  };
  class Decodable : public DecodedRequest {
   public:
    // Returns a new request of the same operation, which the caller owns.
    virtual Decodable* make_another() const = 0;
    virtual Result<void> decode(const Buffer& body) = 0;
  };
  template <class Op>
  class Decoded;

  void name_kind(u16 kind, std::string_view name);
  void check_unregistered(u16 kind) const;
  // All operations share this callable type. A lambda would instantiate std::function for each.
  using AnyFunction = void (*)();
  template <class Context>
  struct Execution {
    Result<Buffer> (*run)(AnyFunction function, Context& context, const Buffer& body);
    AnyFunction function;
    Result<Buffer> operator()(Context& context, const Buffer& body) const {
      return run(function, context, body);
    }
  };

  template <class Op>
  static Result<Buffer> run_command(AnyFunction apply, ApplyContext& context, const Buffer& body) {
    Op op{};
    TRY(wire::decode_into(wire::Reader(body), op));
    if constexpr (requires { op.caller; }) squash_in(context.request().session, op.caller);
    return encoded(reinterpret_cast<Apply<Op>>(apply)(context, op));
  }
  template <class Op>
  static Result<Buffer> run_query(AnyFunction read, const ReadContext& context, const Buffer& body) {
    Op op{};
    TRY(wire::decode_into(wire::Reader(body), op));
    return encoded(reinterpret_cast<Read<Op>>(read)(context, op));
  }
  template <class Reply>
  static Result<Buffer> encoded(Result<Reply>&& reply) {
    if (!reply) return fail(std::move(reply.error()));
    return wire::encode(*reply);
  }
  template <class Op>
  void add_row(Row<Op> row) {
    name_kind(Op::kKind, type_name<Op>());
    add_decoder(Op::kKind, new Decoded<Op>(row));
  }
  void add_decoder(u16 kind, const Decodable* prototype);  // takes ownership

  std::map<u16, Command> commands_;
  std::map<u16, Query> queries_;
  std::map<u16, Decode> decoders_;
  std::map<u16, std::string_view> names_;  // for traces
  std::map<u16, ClientUse> client_uses_;
};

template <class Op>
class OperationTable::Decoded final : public Decodable {
 public:
  explicit Decoded(const Row<Op>& row) : row_(row) {}

  Decodable* make_another() const override { return new Decoded(row_); }
  Result<void> decode(const Buffer& body) override { return wire::decode_into(wire::Reader(body), op_); }

  Claims claims(const ReadContext& state) const override {
    ClaimCollector out(state);
    row_.claim(out, op_);
    return out.take();
  }
  std::vector<const Caller*> callers() const override {
    std::vector<const Caller*> out;
    if constexpr (requires { op_.caller; }) out.push_back(&op_.caller);
    if constexpr (requires { op_.opener; })
      if (op_.opener) out.push_back(&*op_.opener);
    if constexpr (requires { op_.then; })
      for (const auto& change : op_.then) out.push_back(&change.caller);
    return out;
  }
  Answer read(const ReadContext& state, const MayShow& may_show) const override {
    Result<Reply> reply = row_.read(state, op_);
    Answer out;
    if (reply && row_.extras.leave_out != nullptr) row_.extras.leave_out(*reply, may_show);
    if (row_.extras.shows != nullptr && (reply || reply.error().code == Errc::not_found))
      out.shown = row_.extras.shows(op_, reply ? &*reply : nullptr);
    out.reply = encoded(std::move(reply));
    return out;
  }
  bool has_procedure() const override { return row_.extras.procedure != nullptr; }
  runtime::Task<Result<Buffer>> run_procedure(NamespaceService& leader, ShardId shard, cluster::RequestId id,
                                              Buffer body) const override {
    Asked<Op> asked{shard, id, op_, std::move(body)};
    if constexpr (requires { asked.op.caller; }) squash_in(id.session, asked.op.caller);
    return row_.extras.procedure(leader, std::move(asked));
  }
  Effect effect_of(const Buffer& body) const override {
    if (row_.extras.shows == nullptr && row_.extras.changed == nullptr) return {};
    const Result<Reply> reply = wire::decode<Reply>(body);
    if (!reply) return {};
    Effect out;
    if (row_.extras.shows != nullptr) out.shown = row_.extras.shows(op_, &*reply);
    if (row_.extras.changed != nullptr) out.changed = row_.extras.changed(*reply);
    out.made = row_.extras.makes_inode ? 1 : 0;
    return out;
  }

 private:
  using Reply = typename Op::Reply;
  Row<Op> row_;
  Op op_{};
};

}  // namespace claudefs::meta
