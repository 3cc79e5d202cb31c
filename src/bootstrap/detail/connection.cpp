#include "bootstrap/connection.h"

#include <unistd.h>

#include "bootstrap/certificate.h"
#include "bootstrap/host.h"
#include "meta/rights.h"
#include "meta/squash.h"

namespace claudefs::bootstrap {
namespace {

runtime::Task<void> start_mount(client::ClusterMount* mount, runtime::Promised<Result<void>>* started) {
  started->set(co_await mount->start());
}

// Each step of the start has its own timeout; this one is for all together.
runtime::Task<Result<void>> start_within(runtime::Env& env, client::ClusterMount* mount,
                                         runtime::Duration timeout) {
  runtime::Promised<Result<void>> started(env.executor());
  runtime::Scope starting(env.executor());
  starting.spawn(start_mount(mount, &started));
  std::optional<Result<void>> done = co_await started.wait_until(env.now() + timeout);
  if (done) co_return std::move(*done);
  co_return fail(
      Errc::timed_out,
      fmt::format("the cluster does not serve within {} s: `claudefs status` says which nodes are missing",
                  std::chrono::duration_cast<std::chrono::seconds>(timeout).count()));
}

}  // namespace

client::Caller process_caller() {
  client::Caller caller{::geteuid(), ::getegid(), {}};
  caller.groups.resize(static_cast<std::size_t>(std::max(::getgroups(0, nullptr), 0)));
  const int count = ::getgroups(static_cast<int>(caller.groups.size()), caller.groups.data());
  caller.groups.resize(std::min(caller.groups.size(), static_cast<std::size_t>(std::max(count, 0))));
  return caller;
}

// The servers enforce the rights. The client must know them for the answers that it gives from its cache.
Result<void> Connection::apply_rights(const net::Credentials& enrolled) {
  TRY_ASSIGN(const net::CertificateFacts facts, net::read_certificate(enrolled.certificate));
  TRY_ASSIGN(const meta::Rights rights, meta::parse_rights(facts.subject.rights));
  read_only_ = rights.read_only;
  options_.files.squash_root |= rights.squash_root;
  if (!rights.may_speak_for(caller_.uid)) caller_ = {meta::kNobody, meta::kNobody, {}};
  return {};
}

client::ClusterMount::Settings Connection::settings_for(const cluster::ClusterSpec& spec) const {
  client::ClusterMount::Settings settings;
  settings.identity = identity_of(spec, NodeId{});
  settings.seeds = addresses_of(spec);
  settings.connect_within = 2 * options_.connect_timeout;  // start_within() ends it
  settings.patience = options_.timeout;
  settings.chunks.cache_bytes = options_.cache_bytes;
  // Many processes of a job may share the machine's memory, so the option `cache` bounds this too.
  settings.chunks.pieces_bytes = std::min(options_.map_bytes, options_.cache_bytes);
  settings.chunks.signed_gets = signed_gets_.get();
  settings.files = options_.files;
  return settings;
}

runtime::Task<Result<void>> Connection::start() {
  const cluster::ClusterSpec spec = co_await load_cluster_file(options_.cluster_file);
  caller_ = process_caller();
  if (spec.enrolled) co_await apply_rights(*spec.enrolled);
  if (options_.files.squash_root) meta::squash(caller_);
  options_.files.client_name = fmt::format("{}:{}", host_name(), options_.name);
  signed_gets_ = objects::open_signed_gets(env_);
  mount_ = std::make_unique<client::ClusterMount>(env_, settings_for(spec));
  const Result<void> started = co_await start_within(env_, mount_.get(), options_.connect_timeout).result();
  if (!started) co_return fail(explained(started.error(), options_.cluster_file));
  started_ = true;
  background_.emplace(env_.executor());
  if (spec.enrolled)
    background_->spawn(keep_certificate(env_, options_.cluster_file, [this](const net::Credentials& renewed) {
      return mount_->renew(renewed);
    }));
  background_->spawn(
      activity_.report({env_, mount_->rpc(), mount_->router(), options_.files.client_name,
                        options_.files.volume, [this] { return files().lease_stats().recalls; },
                        [this] { return files().lease_stats().last_recalled; }}));
  co_return Result<void>();
}

runtime::Task<Result<void>> Connection::stop() {
  using namespace std::chrono_literals;
  if (!mount_) co_return Result<void>();
  Result<void> synced;
  if (started_) synced = co_await files().sync_all().result();
  background_.reset();
  mount_->set_patience(started_ ? 5s : 1s);  // the caller has had the full timeout
  const Result<void> stopped = co_await mount_->stop().result();
  co_return synced ? stopped : synced;
}

void Connection::record(client::OperationClass operation, runtime::Instant began, u64 bytes) {
  activity_.record({operation, caller_.uid, bytes, env_.now() - began});
}

}  // namespace claudefs::bootstrap
