#include "node/key_service.h"

#include <fmt/format.h>

#include "base/log.h"
#include "base/probe.h"
#include "cluster/address.h"
#include "meta/level.h"
#include "node/node.h"
#include "raft/encrypted_log.h"

namespace claudefs::node {

using namespace std::chrono_literals;
using runtime::Task;

namespace {

constexpr runtime::Duration kKeyCheckInterval = 10min;
constexpr u16 kMethodsEnd = 0x1000;

// Peers and clients must treat a locked node like one that is down.
Task<Result<net::Reply>> refuse_while_locked(net::Request) {
  co_return fail(Errc::unavailable, "the node is locked: run `claudefs unlock`");
}

Task<void> checkpoint_often(Node* node) {
  for (;;) {
    co_await node->env().executor().sleep(2s);
    (void)co_await node->partitions().checkpoint().result();
  }
}

}  // namespace

KeyService::KeyService(Node& node)
    : node_(node),
      keys_(node.env(), node.options().directories, node.options().spec.secret, node.options().keys),
      changing_(node.env().executor()),
      changed_(node.env().executor()) {}

Task<Result<void>> KeyService::unlock(net::Identity identity) {
  const Result<void> unlocked = co_await keys_.unlock().result();
  if (unlocked || unlocked.error().code != Errc::locked) co_return unlocked;
  locked_ = true;
  net::MethodTable methods;
  add_methods(methods);
  for (u16 method = 1; method < kMethodsEnd; ++method)
    if (methods.find(method) == nullptr) methods.add(method, refuse_while_locked, net::Subject::Kind::guest);
  const Options& options = node_.options();
  const cluster::NodeSpec* self = options.spec.find(options.self);
  const std::string address =
      cluster::listen_address(options.listen, self != nullptr ? self->address : keys_.keyring().address);
  const auto server = co_await net::Server::start(node_.env(), address, std::move(identity), methods);
  log::warn("server", "this node is locked: run `claudefs unlock`", {log::kv("address", address)});
  while (locked_ && !(options.keys.is_stopping && options.keys.is_stopping()))
    co_await node_.env().executor().sleep(100ms);
  co_await node_.env().executor().sleep(100ms);  // for the reply
  co_await server->stop();
  if (locked_) co_return fail(Errc::cancelled, "stopped while locked");
  co_return Result<void>();
}

Task<Result<void>> KeyService::prepare(net::Client& client) {
  const Options& options = node_.options();
  if (keys_.uses_retired_secret()) {
    const NodeKeys::Wrapping again{.fallback = keys_.keyring().fallback};
    co_await keys_.wrap(again);
  }
  if (!keys_.is_empty_node() || !options.keys.initial) co_return co_await keys_.repair().result();
  std::vector<Answer> calls;
  for (const cluster::NodeSpec& peer : options.spec.nodes)
    if (peer.id != options.self) calls.push_back(net::call(client, peer.address, GetNodeKeys(), 2s));
  for (const std::string& address : options.spec.others)
    calls.push_back(net::call(client, address, GetNodeKeys(), 2s));
  const auto replies = co_await runtime::join_all(node_.env().executor(), std::move(calls));
  NodeKeys::Wrapping wrapping{.source = *options.keys.initial, .has_plaintext = false};
  bool plaintext = false, encrypted = false;
  for (const auto& reply : replies) {
    plaintext |= reply ? reply->message.version == 0 : reply.error().code == Errc::unsupported;
    encrypted |= reply && reply->message.version != 0;
    wrapping.fallback |= reply && reply->message.source != KeySource::cluster_file &&
                         wrapping.source == KeySource::cluster_file;
  }
  // Such a cluster may still go back to a release without encryption.
  if (plaintext && !encrypted && wrapping.source == KeySource::cluster_file) co_return Result<void>();
  co_return co_await keys_.wrap(wrapping).result();
}

void KeyService::add_methods(net::MethodTable& methods) {
  methods.on<GetNodeKeys>([this](GetNodeKeys request, const net::Request&) { return answer(request); });
  methods.on<ChangeNodeKeys>(
      [this](ChangeNodeKeys request, const net::Request&) { return answer(std::move(request)); });
}

void KeyService::serve(net::MethodTable& methods) {
  add_methods(methods);
  node_.service().add_alert_source([this](std::vector<cluster::Alert>& alerts) {
    if (const NodeKeyStatus now = status(); !now.problem.empty())
      alerts.push_back(
          {"node_keys", fmt::format("node {} {}", now.node, now.problem), !unavailable_.empty()});
  });
}

NodeKeyStatus KeyService::status() const {
  const Keyring& keyring = keys_.keyring();
  NodeKeyStatus out{
      node_.options().self, locked_, keyring.source, keyring.version, keyring.rewritten != keyring.version,
      stale_bytes_,         {}};
  if (!unavailable_.empty())
    out.problem = fmt::format(
        "would fail to unlock its disks at its next start: {}. Fix that, or run `claudefs keys rewrap`",
        unavailable_);
  else if (!stalled_.empty())
    out.problem = "cannot rewrite its metadata under the new key: " + stalled_;
  else if (keyring.fallback)
    out.problem =
        "is protected only by the cluster file, unlike other nodes: run `claudefs keys rewrap --to SOURCE`";
  return out;
}

KeyService::Answer KeyService::answer(GetNodeKeys request) {
  if (request.check && !locked_) co_await check();
  co_return net::TypedReply<NodeKeyStatus>{status(), {}};
}

KeyService::Answer KeyService::answer(ChangeNodeKeys request) {
  co_await change(std::move(request));
  co_return net::TypedReply<NodeKeyStatus>{status(), {}};
}

Task<Result<void>> KeyService::change(ChangeNodeKeys request) {
  using enum ChangeNodeKeys::Action;
  const auto lock = co_await changing_.lock();
  if (request.action > rotate || request.source > KeySource::passphrase)
    co_return fail(Errc::unsupported, "this request needs a newer release");
  if (request.action == unlock) {
    if (locked_) co_await keys_.unlock(request.passphrase);
    locked_ = false;
    co_return Result<void>();
  }
  if (locked_) co_return fail(Errc::locked, "the node is locked: run `claudefs unlock`");
  KeySource source = keys_.keyring().source;
  if (keys_.keyring().version == 0) {
    if (request.action != encrypt)
      co_return fail(Errc::not_configured, "it is not encrypted: run `claudefs keys encrypt`");
    if (node_.format() < 3) co_return fail(Errc::unsupported, meta::kNeedsLevel);
    source = node_.options().keys.initial.value_or(source);
  } else if (request.action == encrypt && !request.source) {
    co_return Result<void>();
  }
  const NodeKeys::Wrapping wrapping{request.source.value_or(source), request.passphrase,
                                    node_.address_of(node_.options().self),
                                    keys_.keyring().fallback && !request.source, request.dry_run};
  Result<void> done;
  if (request.action == rotate) {
    if (!request.dry_run) done = co_await keys_.add_key().result();
  } else if (wrapping.source == KeySource::passphrase && request.passphrase.empty()) {
    done = fail(Errc::invalid_argument, "it has a passphrase: to change that, add --to passphrase");
  } else {
    done = co_await keys_.wrap(wrapping).result();
    if (done && !request.dry_run) unavailable_.clear();
  }
  changed_.notify_all();
  co_return done;
}

Task<void> KeyService::check() {
  const auto lock = co_await changing_.lock();
  Result<void> checked = co_await keys_.repair().result();
  if (checked) checked = co_await keys_.check_source().result();
  unavailable_ = checked ? "" : checked.error().text;
}

Task<void> KeyService::run(store::Kv& kv) {
  runtime::Env& env = node_.env();
  for (;;) {
    if (keys_.keyring().version == 0) {
      co_await changed_.wait();
    } else if (!status().rewriting) {
      if (!co_await changed_.wait_until(env.now() + (unavailable_.empty() ? kKeyCheckInterval : 10s)))
        co_await check();
    } else {
      const Result<void> done = co_await rewrite(kv).result();
      stalled_ = done ? "" : done.error().text;
      if (!done) co_await env.executor().sleep(5s);
    }
  }
}

// After a crash this starts again, and skips the tables that are done.
Task<Result<void>> KeyService::rewrite(store::Kv& kv) {
  runtime::Executor& executor = node_.env().executor();
  {
    const auto lock = co_await changing_.lock();
    co_await keys_.repair();
  }
  const u32 version = keys_.version_in_use();
  stale_bytes_ = kv.disk_bytes() + node_.raft().log_bytes();
  {
    runtime::Scope checkpoints(executor);
    checkpoints.spawn(checkpoint_often(&node_));
    co_await raft::replace_log_files(node_.raft());
  }
  while (auto* files = dynamic_cast<store::Rewritable*>(&kv)) {
    const std::vector<store::KvFile> stale = co_await files->stale_files();
    if (stale.empty()) break;
    stale_bytes_ = 0;
    for (const store::KvFile& file : stale) stale_bytes_ += file.bytes;
    for (const store::KvFile& file : stale) {
      co_await files->rewrite(file.name);
      stale_bytes_ -= file.bytes;
    }
    co_await executor.sleep(1s);
  }
  stale_bytes_ = 0;
  const auto lock = co_await changing_.lock();
  co_await keys_.set_rewritten(version);
  CFS_PROBE(node_files_rewritten, "a node has rewritten its files under a new key");
  log::info("server", "the metadata and the Raft log are encrypted with the newest key",
            {log::kv("version", version)});
  co_return Result<void>();
}

}  // namespace claudefs::node
