// pNFS: tells clients at which gateways they read and write.
#include <algorithm>

#include "access/nfs/v4/compound.h"
#include "access/nfs/v4/layout_types.h"

namespace claudefs::access::nfs::v4 {
namespace {

constexpr u64 kEndOfLayout = ~u64{0};
// The cluster knows size and times of what data servers have written, so clients need not tell them.
constexpr u32 kNoLayoutCommit = 1;
constexpr u32 kLayoutFrame = 100;  // bytes of the answer beside the layout's body

Buffer xdr_of(const auto& value) {
  XdrWriter out;
  out.put(value);
  return std::move(out).finish().front();
}

AllOpens::File key_of(const Target& target) { return {&target.files(), target.inode.id}; }

// The id is that of a layout of the file, or of an open one.
Result<void> check_layout_id(Compound& c, const Target& file, Stateid id, bool write) {
  id = c.real(id);
  Client& client = *c.session->client;
  const Layouts::Held* own = client.layouts.find(key_of(file));
  if (own != nullptr && own->id.other == id.other) {
    if (id.sequence > own->id.sequence) return c.refuse(Status::bad_stateid);
    return {};
  }
  TRY_ASSIGN(const Compound::Right right, c.right_of(id));
  if (right.file != key_of(file)) return c.refuse(Status::bad_stateid);
  if (write && (right.access & kWrite) == 0) return c.refuse(Status::open_mode);
  return {};
}

struct DataUser {
  u32 uid = 0, gid = 0;
};
// For whom a client shall read and write at data servers. They judge it like any other user, but know neither
// what is open here nor more than one group.
Task<Result<std::optional<DataUser>>> find_data_user(Compound* c, Target file, bool write) {
  const Credentials& who = c->call.who;
  std::vector<DataUser> candidates = {{file.inode.uid, file.inode.gid}, {who.uid, who.gid}};
  for (const u32 group : who.groups) candidates.push_back({who.uid, group});
  for (const DataUser& user : candidates) {
    file.caller = file.share->caller_of(true, {user.uid, user.gid, {}});
    const Result<void> allowed =
        co_await c->context.check_content(file, write ? meta::kMayWrite : meta::kMayRead).result();
    if (allowed) co_return std::optional(user);
    if (allowed.error().code != Errc::access_denied) co_return fail(allowed.error());
  }
  co_return std::optional<DataUser>();
}

Buffer body_of(const DataServers::Part& part, const Buffer& handle, DataUser user) {
  DataServer server;
  server.device = DataServers::id_of(part.server);
  server.handles = {handle};
  server.user = fmt::format("{}", user.uid);
  server.group = fmt::format("{}", user.gid);
  return xdr_of(FlexibleFile{0, {Mirror{{std::move(server)}}}, kNoLayoutCommit, 0});
}

// After a failover nobody could recall this gateway's layouts. So they name it by the address that moves.
std::string data_address_for(const Compound& c, const meta::Gateway& server) {
  if (server.address != c.server.data_address || !c.context.addresses.is_floating(c.call.at))
    return server.address;
  const std::string host = detail::AddressUse::host_of(c.call.at);
  return (host.contains(':') ? "[" + host + "]" : host) + ":" + split_address(c.call.at).port;
}

void note_errors(Compound& c, const Target& file, const std::vector<DeviceError>& errors) {
  for (const DeviceError& error : errors) {
    if (error.status == Status::ok) continue;
    c.session->client->layouts.avoid(key_of(file), error.device, error.status, c.context.env.now());
    ++c.server.layout_errors;
  }
}

}  // namespace

Done get_device(Compound& c) {
  const DeviceId id = co_await c.read<DeviceId>();
  const u32 type = co_await c.read<u32>();
  const u32 most = co_await c.read<u32>();
  co_await c.read<Bitmap>();  // which news of it the client wants; there are none
  if (type != kFlexibleFiles) co_return c.refuse(Status::unknown_layout_type);
  const meta::Gateway* server = c.server.data_servers.find(id);
  const auto address = server == nullptr ? std::nullopt : network_address_of(data_address_for(c, *server));
  if (!address) co_return c.refuse(Status::no_entry);
  const Buffer body = xdr_of(Device{{*address}, {DeviceVersion()}});
  if (most != 0 && most < body.size() + 8) {
    c.out.put(static_cast<u32>(body.size() + 8));
    co_return c.refuse(Status::too_small);
  }
  c.out.put(kFlexibleFiles);
  c.out.put(body);
  c.out.put(Bitmap());
  co_return Result<void>();
}

Done get_layout(Compound& c) {
  const GetLayout args = co_await c.read<GetLayout>();
  if (args.type != kFlexibleFiles) co_return c.refuse(Status::unknown_layout_type);
  if (args.use != LayoutFor::reading && args.use != LayoutFor::writing)
    co_return c.refuse(Status::bad_io_mode);
  if (args.length == 0 || args.length < args.length_least ||
      (args.length != kEndOfLayout && args.length > kEndOfLayout - args.offset))
    co_return c.refuse(Status::invalid);
  const bool write = args.use == LayoutFor::writing;
  const Target file = co_await c.target();
  if (write) co_await c.context.check_writable(file);
  if (file.inode.type != client::FileType::regular) co_return c.refuse(Status::wrong_type);
  co_await check_layout_id(c, file, args.id, write);
  Layouts& layouts = c.session->client->layouts;
  const runtime::Instant now = c.context.env.now();
  const auto part = c.server.data_servers.part_of(
      file.inode.id, args.offset, write, [&](const DeviceId& id) { return !layouts.is_avoided(id, now); });
  // Data servers know a removed file no more, and clients do not use Kerberos there.
  if (!part || file.inode.nlink == 0 || !file.share->takes(meta::Security::sys) ||
      layouts.is_avoided(key_of(file), now))
    co_return c.refuse(Status::no_layout);
  if (layouts.is_suspended(now) || c.session->client->opens.forbids_layout(key_of(file)))
    co_return c.refuse(Status::no_layout);
  if (part->length != kEndOfLayout && args.length_least > part->offset + part->length - args.offset)
    co_return c.refuse(Status::no_layout);
  const std::optional<DataUser> user = co_await find_data_user(&c, file, write);
  if (!user) co_return c.refuse(Status::no_layout);
  Layout layout{part->offset, part->length, args.use, kFlexibleFiles, {}};
  const Buffer handle = c.context.handle_of(*file.share, file.inode);
  layout.body = body_of(*part, handle, *user);
  if (args.bytes_most < layout.body.size() + kLayoutFrame) co_return c.refuse(Status::too_small);
  Layouts::Held* held = layouts.find(key_of(file));
  if (held != nullptr)
    ++held->id.sequence;
  else
    held = layouts.add(key_of(file), {c.server.new_stateid(), handle, {}});
  if (held == nullptr) co_return c.refuse(Status::no_layout);
  held->servers.insert(DataServers::id_of(part->server));
  ++c.server.layouts_given;
  c.out.put(true);  // the client returns it when it closes the file
  c.out.put(held->id);
  c.out.put(std::vector{std::move(layout)});
  co_return Result<void>();
}

Done commit_layout(Compound& c) {
  const CommitLayout args = co_await c.read<CommitLayout>();
  if (args.type != kFlexibleFiles) co_return c.refuse(Status::unknown_layout_type);
  if (args.reclaims) co_return c.refuse(Status::no_grace);
  const Target file = co_await c.writable_target();
  co_await check_layout_id(c, file, args.id, true);
  c.out.put(std::optional<u64>());  // the size is what the cluster knows already
  co_return Result<void>();
}

Done return_layout(Compound& c) {
  const ReturnLayout args = co_await c.read<ReturnLayout>();
  if (args.type != kFlexibleFiles) co_return c.refuse(Status::unknown_layout_type);
  if (args.reclaims) co_return c.refuse(Status::no_grace);
  Layouts& layouts = c.session->client->layouts;
  if (args.what != ReturnLayout::What::file) {
    if (args.what == ReturnLayout::What::all)
      layouts.remove_all(nullptr);
    else
      layouts.remove_all(&(co_await c.target()).files());
    c.out.put(std::optional<Stateid>());
    co_return Result<void>();
  }
  const Target file = co_await c.target();
  co_await check_layout_id(c, file, args.id, false);
  XdrReader report(args.report);
  if (const auto errors = read_xdr<std::vector<PlaceError>>(report); errors)
    for (const PlaceError& each : *errors) note_errors(c, file, each.errors);
  Layouts::Held* held = layouts.find(key_of(file));
  std::optional<Stateid> left;
  const bool whole = args.use == LayoutFor::any && args.offset == 0 && args.length == kEndOfLayout;
  if (held != nullptr && whole) {
    layouts.remove(key_of(file));
  } else if (held != nullptr) {
    ++held->id.sequence;
    left = held->id;
  }
  c.out.put(left);
  co_return Result<void>();
}

Done layout_error(Compound& c) {
  const PlaceError args = co_await c.read<PlaceError>();
  const Target file = co_await c.target();
  co_await check_layout_id(c, file, args.id, false);
  note_errors(c, file, args.errors);
  co_return Result<void>();
}

Done layout_statistics(Compound& c) {
  co_await c.read<LayoutStatistics>();  // the data servers count by themselves
  if (c.handle.empty()) co_return c.refuse(Status::no_file_handle);
  co_return Result<void>();
}

}  // namespace claudefs::access::nfs::v4
