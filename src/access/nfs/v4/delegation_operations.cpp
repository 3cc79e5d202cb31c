// Who gets a delegation with OPEN, and DELEGRETURN.
#include "access/nfs/v4/compound.h"

namespace claudefs::access::nfs::v4 {
namespace {

// A file that changes often is not worth it, and one that was just recalled has just changed.
constexpr i64 kUnchangedFor = 5;  // seconds

bool may_delegate(const Compound& c, const Target& file, const Open& open) {
  const Client& client = *c.session->client;
  const Delegations& known = c.server.clients.delegations();
  const runtime::Instant now = c.context.env.now();
  if (c.server.ends || client.ended || open.closed || client.no_delegations_until > now) return false;
  if (c.server.clients.relies_on_lost(client)) return false;
  if (c.server.clients.find_called(client) == nullptr) return false;
  if (known.find(client.id, open.file()) != nullptr || !known.has_room_for(client.id)) return false;
  if (file.files().audits_opens()) return false;  // the client would open it without telling
  if (c.context.open.is_written(file.files(), file.inode.id)) return false;
  // As if the client opened it, and let nobody else write.
  if (c.server.clients.opens().is_in_the_way(open.file(), {kRead, kWrite}, open.mode)) return false;
  const i64 seconds = c.context.env.wall_now().ns / 1'000'000'000;
  return file.inode.changed.seconds + kUnchangedFor <= seconds;
}

}  // namespace

Task<DelegationPtr> delegate(Compound* c, const Target* file, std::shared_ptr<Open> open) {
  if (!may_delegate(*c, *file, *open)) co_return nullptr;
  client::FileSystem& files = file->files();
  Result<detail::OpenFiles::Use> use = co_await c->context.open.get(files, file->inode.id, false).result();
  if (!use || !may_delegate(*c, *file, *open)) co_return nullptr;
  Server& server = c->server;
  if (server.promising.insert(&files).second)
    files.set_promises([&server, &files](InodeId inode) {
      return take_back(&server, server.clients.delegations().of(AllOpens::File{&files, inode}));
    });
  if (!files.promise(file->inode.id)) co_return nullptr;
  const auto made = std::make_shared<Delegation>(c->context.env.executor(), std::move(*use));
  made->id = server.new_stateid();
  made->client = c->session->client;
  made->share = file->share;
  made->inode = file->inode.id;
  made->handle = c->context.handle_of(*file->share, file->inode);
  Delegations& delegations = server.clients.delegations();
  delegations.add(made);
  // The client will lock it for reading without a question. From here on nobody else locks it for writing
  // without one.
  const auto locked = co_await files.test_lock(made->use.handle(), client::Lock()).result();
  if (!locked || *locked || made->recalled || made->over.is_set() || open->closed) {
    delegations.end(made);
    co_return nullptr;
  }
  made->told = true;
  co_return made;
}

Done return_delegation(Compound& c) {
  const Stateid id = c.real(co_await c.read<Stateid>());
  if (c.handle.empty()) co_return c.refuse(Status::no_file_handle);
  Delegations& delegations = c.server.clients.delegations();
  const Delegations::Found found = delegations.find(c.session->client->id, id);
  if (found.status != Status::ok) co_return c.refuse(found.status);
  delegations.end(found.delegation);
  co_return Result<void>();
}

}  // namespace claudefs::access::nfs::v4
