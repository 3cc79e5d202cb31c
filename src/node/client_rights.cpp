#include "node/client_rights.h"

#include "meta/clients.h"
#include "net/server_control.h"
#include "runtime/rounds.h"

namespace claudefs::node {
namespace {

using namespace std::chrono_literals;
using runtime::Task;

// It lies behind the rows of all shards: docs/formats/metadata.md.
constexpr const char* kClientRightsKey = "\xff\xffr";

struct ClientRightsRow {
  net::ClientRights rights;
  static auto fields(auto& self) { return field_list(self.rights); }
};

Task<Result<void>> refresh_client_rights(meta::ShardService& service, store::Kv& kv, net::Server& server) {
  ClientRightsRow row;
  meta::ListClients ask;
  for (bool end = false; !end;) {
    const meta::ListClients::Reply page = co_await service.call_op(ShardId{0}, ask);
    for (const meta::EnrolledClient& client : page.clients) {
      row.rights[client.id] = client.rights;
      ask.after = client.id;
    }
    end = page.end;
  }
  if (row.rights.empty()) co_return Result<void>();
  net::override_rights(server, row.rights);
  store::KvBatch batch;
  batch.put(kClientRightsKey, wire::encode_text(row));
  co_await kv.write(batch);
  co_return co_await kv.flush().result();
}

}  // namespace

Result<void> restore_client_rights(const store::Kv& kv, net::Server& server) {
  TRY_ASSIGN(const std::optional<std::string> stored, kv.get(kClientRightsKey));
  if (!stored) return {};
  TRY_ASSIGN(ClientRightsRow row, wire::decode<ClientRightsRow>(as_bytes(*stored)));
  net::override_rights(server, std::move(row.rights));
  return {};
}

Task<void> follow_client_rights(Node& node, const cluster::NodeList& nodes, store::Kv& kv,
                                net::Server& server) {
  for (u64 followed = 0;; co_await runtime::sleep_until_round(node.env().executor(), 500ms)) {
    const u64 epoch = nodes.map().epoch;
    if (epoch == followed || node.format() < 3) continue;
    if (co_await refresh_client_rights(node.service(), kv, server).result()) followed = epoch;
  }
}

}  // namespace claudefs::node
