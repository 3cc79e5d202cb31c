// No route takes or returns a key or a passphrase, or changes what a node needs in order to start.
#include "app/api/api.h"
#include "app/manage/key_admin.h"

namespace claudefs::app::api {
namespace {

// Needs no quorum, so it shows locked nodes. Pages poll it, so it does not make nodes call their KMS.
web::Reply list_node_keys(Context* context, web::Call call) {
  std::vector<std::string> addresses;
  for (const cluster::NodeView& known : context->router.map().nodes) addresses.push_back(known.address);
  if (addresses.empty()) addresses = addresses_of(context->spec);
  std::vector<runtime::Task<Result<net::TypedReply<node::NodeKeyStatus>>>> calls;
  calls.reserve(addresses.size());
  for (const std::string& address : addresses)
    calls.push_back(net::call(context->rpc, address, node::GetNodeKeys{}, std::chrono::seconds(5)));
  const auto replies = co_await runtime::join_all(context->env.executor(), std::move(calls));
  web::Json items = web::Json::array();
  for (const auto& reply : replies) {
    KeyAdmin::Reply row{addresses[items.size()], {}};
    if (reply)
      row.status = reply->message;
    else
      row.status = fail(reply.error());
    items.push_back(node_keys_json(row));
  }
  co_return web::page_of(call, std::move(items));
}

web::Reply get_data_keys(Context* context, web::Call) {
  co_await context->router.refresh();
  const data::DataKeyStatus status = co_await data::data_key_status(context->env, context->router);
  co_return data_keys_json(status);
}

using KeyChange = runtime::Task<Result<void>> (KeyAdmin::*)();

// KeyAdmin has its own connections, which require TLS.
web::Reply post_key_change(Context* context, std::shared_ptr<bool> running, KeyChange change, web::Call) {
  if (std::exchange(*running, true))
    co_return fail(Errc::busy, "keys are being changed: wait until that ends");
  KeyAdmin keys(context->env, context->spec);
  Result<void> done = co_await keys.find_nodes().result();
  keys.cluster.router->set_give_up_after(std::chrono::seconds(30));
  if (done) done = co_await std::invoke(change, keys).result();
  co_await keys.cluster.rpc->stop();
  *running = false;
  if (!done && done.error().code == Errc::not_configured) co_return fail(Errc::conflict, done.error().text);
  co_await done;
  co_return web::Json::object();
}

}  // namespace

std::vector<web::Route> key_routes(Context* context) {
  using std::bind_front;
  using web::Role;
  const auto running = std::make_shared<bool>(false);
  return {
      {"GET", "/keys/nodes", Role::admin, bind_front(list_node_keys, context)},
      {"GET", "/keys/data", Role::admin, bind_front(get_data_keys, context)},
      {"POST", "/keys/rotate", Role::admin, bind_front(post_key_change, context, running, &KeyAdmin::rotate)},
      {"POST", "/keys/reencrypt", Role::admin,
       bind_front(post_key_change, context, running, &KeyAdmin::reencrypt)},
  };
}

}  // namespace claudefs::app::api
