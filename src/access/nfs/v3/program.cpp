#include "access/nfs/v3/program.h"

#include <array>

#include "access/nfs/v3/verbs.h"

namespace claudefs::access::nfs::v3 {
namespace {

using detail::Context;

// What a failure tells: for each handle the attributes of what it leads to, and of what the call would have
// changed also those before.
struct Mention {
  Buffer handle;
  bool is_changed;
};
using Mentions = std::vector<Mention>;

template <class Args>
const Buffer& first_handle(const Args& args) {
  if constexpr (requires { args.place.directory; } && !requires { args.file; })
    return args.place.directory;
  else if constexpr (requires { args.from.directory; })
    return args.from.directory;
  else if constexpr (requires { args.directory; })
    return args.directory;
  else
    return args.file;
}
enum class Tells : u8 { nothing, attributes, changes };
template <class Args>
Mentions mentions_of(const Args& args, Tells tells) {
  if (tells == Tells::nothing) return {};
  if constexpr (std::is_same_v<Args, Rename>)
    return {{args.from.directory, true}, {args.to.directory, true}};
  else if constexpr (std::is_same_v<Args, Link>)
    return {{args.file, false}, {args.place.directory, true}};
  else
    return {{first_handle(args), tells == Tells::changes}};
}

Task<XdrWriter> tell_failure(const Context* context, const Call* call, Errc code, Mentions mentions) {
  XdrWriter out;
  out.put(status_of(code));
  for (const Mention& mention : mentions) {
    const Result<Target> now = co_await context->find(mention.handle, *call).result();
    if (mention.is_changed) out.put(std::optional<Before>());
    out.put(now ? attributes_of(*now) : std::nullopt);
  }
  co_return out;
}

template <class Args, class... Of>
constexpr bool kIsOneOf = (std::is_same_v<Args, Of> || ...);

template <class Args, Told (*verb)(Context&, Asked<Args>)>
constexpr client::OperationClass class_of() {
  using Class = client::OperationClass;
  if constexpr (kIsOneOf<Args, OfPlace>) return verb == lookup ? Class::stat : Class::remove;
  if (kIsOneOf<Args, OfFile, Access>) return Class::stat;
  if (kIsOneOf<Args, Create, MakeDirectory, MakeLink, MakeNode, Link>) return Class::create;
  if (kIsOneOf<Args, ReadDirectory, ReadDirectoryPlus>) return Class::readdir;
  if (kIsOneOf<Args, Rename>) return Class::rename;
  if (kIsOneOf<Args, Read>) return Class::read;
  if (kIsOneOf<Args, Write>) return Class::write;
  if (kIsOneOf<Args, Commit>) return Class::sync;
  return kIsOneOf<Args, SetAttributes> ? Class::setattr : Class::other;
}

template <class Args>
u64 bytes_of(const Args& args, u64 file_size) {
  if constexpr (kIsOneOf<Args, Read>)
    return std::min<u64>(args.count, file_size - std::min(file_size, args.offset));
  if constexpr (kIsOneOf<Args, Write>) return std::min<u64>(args.count, args.data.size());
  return 0;
}

bool is_for_main(const Context& context, const Result<XdrWriter>& done) {
  return context.proxy_of && !done && done.error().code == client::kNeedsMain;
}

template <class Args, Told (*verb)(Context&, Asked<Args>)>
Task<Result<XdrWriter>> run(Context* context, Args args, Call call) {
  const runtime::Instant began = context->env.now();
  Target target = co_await context->find(first_handle(args), call);
  const client::FileSystem* const files = target.reads().identity();
  const u32 uid = target.caller.uid;
  const u64 bytes = bytes_of(args, target.inode.size);
  Result<XdrWriter> done =
      co_await verb(*context, {std::move(args), std::move(target), std::move(call)}).result();
  if (is_for_main(*context, done)) co_return done;
  context->volumes.record(*files,
                          {class_of<Args, verb>(), uid, done ? bytes : 0, context->env.now() - began});
  co_return done;
}

template <class Args, Told (*verb)(Context&, Asked<Args>), Tells tells>
Task<Answer> procedure(Context* context, Call call) {
  XdrReader in(std::exchange(call.arguments, {}));
  std::optional<Args> args = read_xdr<Args>(in);
  if (!args) co_return Answer{Accepted::bad_arguments, {}};
  const Mentions mentions = mentions_of(*args, tells);
  const Buffer handle = first_handle(*args);
  Result<XdrWriter> done = co_await run<Args, verb>(context, std::move(*args), call).result();
  if (is_for_main(*context, done)) co_return Answer{Accepted::no_procedure, {}};
  if (!done && done.error().code == Errc::access_denied && context->is_too_weak(handle, call))
    co_return Answer{Accepted::too_weak, {}};
  if (!done) done = co_await tell_failure(context, &call, done.error().code, mentions);
  co_return Answer{Accepted::success, std::move(*done).finish()};
}

Task<Answer> nothing(Context*, Call) { co_return Answer{}; }

struct Row {
  Task<Answer> (*run)(Context*, Call);
  bool once = false;      // it must not happen again when the call comes again
  bool anywhere = false;  // on any reactor
};
constexpr bool kOnce = true, kAnywhere = true;
constexpr std::array kProcedures = {
    Row{nothing},
    Row{procedure<OfFile, get_attributes, Tells::nothing>, !kOnce, kAnywhere},
    Row{procedure<SetAttributes, set_attributes, Tells::changes>, kOnce},
    Row{procedure<OfPlace, lookup, Tells::attributes>, !kOnce, kAnywhere},
    Row{procedure<Access, access, Tells::attributes>, !kOnce, kAnywhere},
    Row{procedure<OfFile, read_link, Tells::attributes>},
    Row{procedure<Read, read, Tells::attributes>, !kOnce, kAnywhere},
    Row{procedure<Write, write, Tells::changes>},
    Row{procedure<Create, create, Tells::changes>, kOnce},
    Row{procedure<MakeDirectory, make_directory, Tells::changes>, kOnce},
    Row{procedure<MakeLink, make_link, Tells::changes>, kOnce},
    Row{procedure<MakeNode, make_node, Tells::changes>, kOnce},
    Row{procedure<OfPlace, remove, Tells::changes>, kOnce},
    Row{procedure<OfPlace, remove_directory, Tells::changes>, kOnce},
    Row{procedure<Rename, rename, Tells::changes>, kOnce},
    Row{procedure<Link, link, Tells::changes>, kOnce},
    Row{procedure<ReadDirectory, read_directory, Tells::attributes>},
    Row{procedure<ReadDirectoryPlus, read_directory_plus, Tells::attributes>},
    Row{procedure<OfFile, space, Tells::attributes>},
    Row{procedure<OfFile, limits, Tells::attributes>},
    Row{procedure<OfFile, path_limits, Tells::attributes>},
    Row{procedure<Commit, commit, Tells::changes>},
};

}  // namespace

bool Nfs3::suits_further_reactor(const Call& call) {
  return call.program == kNumber && call.version == 3 && call.procedure < kProcedures.size() &&
         kProcedures[call.procedure].anywhere;
}

Task<Answer> Nfs3::answer(Call call) {
  if (call.procedure >= kProcedures.size()) co_return Answer{Accepted::no_procedure, {}};
  const Row& row = kProcedures[call.procedure];
  if (!row.once) co_return co_await row.run(&context_, std::move(call));
  co_return co_await replays_.once(call, [&] { return row.run(&context_, call); });
}

}  // namespace claudefs::access::nfs::v3
