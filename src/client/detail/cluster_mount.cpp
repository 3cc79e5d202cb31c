#include "client/cluster_mount.h"

#include <fmt/format.h>

#include "data/chunk_reactors.h"

namespace claudefs::client {

using namespace std::chrono_literals;

ClusterMount::ClusterMount(runtime::Env& env, Settings settings)
    : env_(env), settings_(std::move(settings)) {}
ClusterMount::~ClusterMount() { disconnect(); }

// In this order: the calls of each must end before the next goes.
void ClusterMount::disconnect() {
  files_.reset();
  chunks_.reset();
  if (links_) std::exchange(links_, nullptr)->close();
  router_.reset();
  rpc_.reset();
}

net::Stats ClusterMount::rpc_stats() const { return links_ ? links_->stats() : rpc_->stats(); }

runtime::Task<Result<void>> ClusterMount::find_cluster() {
  const runtime::Instant deadline = env_.now() + settings_.connect_within;
  for (;;) {
    Result<void> known = co_await router_->refresh().result();
    if (known) co_return known;
    const Errc code = known.error().code;
    if (code == Errc::wrong_cluster || code == Errc::wrong_version || code == Errc::access_denied)
      co_return known;
    if (env_.now() > deadline)
      co_return fail(
          Errc::unavailable,
          fmt::format("the cluster does not answer ({}); are its nodes running?", known.error().text));
    co_await env_.executor().sleep(200ms);
  }
}

runtime::Task<Result<void>> ClusterMount::start() {
  disconnect();  // a start may have failed
  pushes_ = {};
  rpc_ = net::Client::create(env_, settings_.identity, &pushes_);
  router_ = cluster::Router::create(env_, *rpc_, settings_.seeds, settings_.routing);
  co_await find_cluster();
  // The inode IDs of open files may belong to other files now.
  if (net::conflict(settings_.session_birth, rpc_->birth()))
    co_return fail(
        Errc::wrong_cluster,
        "the cluster was restored or recreated after this mount was made: unmount and mount again");
  links_ = cluster::Links::create(env_, *rpc_, *router_, settings_.routing);
  ChunkIoFactory keep = [this](SessionId session, codec::DomainKey key) {
    session_ = session;
    chunks_ = data::create_spread_chunk_io({env_, *rpc_, *router_, session, key}, settings_.chunks, links_);
    return chunks_;
  };
  FileSystem::Parts parts{env_, *router_, keep, rpc_.get(), &pushes_, links_};
  files_ = FileSystem::create(parts, settings_.files);
  co_await files_->start();
  set_patience(settings_.patience);
  co_return Result<void>();
}

Result<void> ClusterMount::renew(const net::Credentials& enrolled) {
  settings_.identity.enrolled = std::make_shared<const net::Credentials>(enrolled);
  return rpc_ ? rpc_->renew(enrolled) : Result<void>();
}

void ClusterMount::set_patience(runtime::Duration patience) {
  settings_.patience = patience;
  if (router_) router_->set_give_up_after(patience);
  if (links_) links_->set_give_up_after(patience);
  if (files_) files_->set_patience(patience);
}

runtime::Task<Result<void>> ClusterMount::stop() {
  Result<void> flushed;
  set_patience(std::min<runtime::Duration>(settings_.patience, 60s));
  if (files_) flushed = co_await files_->stop().result();
  if (links_) links_->stop();
  if (rpc_) co_await rpc_->stop();
  co_return flushed;
}

}  // namespace claudefs::client
