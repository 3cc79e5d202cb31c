// Takes layouts back that name gateways which are gone. A client that waits for one of these hears so at
// once.
#include "access/nfs/v4/compound.h"
#include "access/nfs/v4/layout_types.h"
#include "base/log.h"

namespace claudefs::access::nfs::v4 {
namespace {

XdrWriter recall_of(const Layouts::Held& held) {
  constexpr u32 kOfFile = 1;
  XdrWriter out;
  out.put(kFlexibleFiles);
  out.put(LayoutFor::any);
  out.put(true);  // the client shall not wait for what it has asked there
  out.put(kOfFile);
  out.put(held.handle);
  out.put(u64{0});
  out.put(~u64{0});
  out.put(held.id);
  return out;
}

Task<void> recall_from(Server* server, ClientPtr client, std::vector<AllOpens::File> files) {
  for (const AllOpens::File& file : files) {
    const std::shared_ptr<Session> session = server->clients.find_called(*client);
    Layouts::Held* held = client->layouts.find(file);
    if (session == nullptr) co_return;
    if (held == nullptr) continue;  // returned meanwhile
    const u32 sequence = ++held->id.sequence;
    const Result<Status> said =
        co_await session->back.ask(CallbackOp::recall_layout, recall_of(*held)).result();
    held = client->layouts.find(file);
    if (held == nullptr) continue;
    if (said && *said == Status::no_matching_layout) {
      client->layouts.remove(file);
    } else if (said && *said == Status::ok) {
      held->servers.clear();
    } else {
      if (held->id.sequence == sequence) --held->id.sequence;  // the next round asks again
      if (!said) co_return;
    }
  }
}

}  // namespace

Task<void> recall_lost_layouts(Server& server) {
  if (std::exchange(server.recalling, true)) co_return;
  std::vector<Task<void>> recalls;
  for (const ClientPtr& client : server.clients.all()) {
    const runtime::Instant now = server.context.env.now();
    if (const meta::Gateway* other = client->layouts.suspend_if_unreachable(server.data_servers, now))
      log::warn("nfs", "a client cannot reach a data server; set its --address, or use --pnfs off",
                {log::kv("client", client->name.text()), log::kv("server", other->address)});
    std::vector<AllOpens::File> files =
        client->layouts.to_recall(server.data_servers, [&](const AllOpens::File& file) {
          return client->layouts.is_suspended(now) || client->opens.forbids_layout(file);
        });
    if (!files.empty()) recalls.push_back(recall_from(&server, client, std::move(files)));
  }
  co_await runtime::join_all(server.context.env.executor(), std::move(recalls));
  server.recalling = false;
}

}  // namespace claudefs::access::nfs::v4
