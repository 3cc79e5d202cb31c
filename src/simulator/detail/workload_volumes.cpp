// Lanes create volumes, use them through mounts of their own, and delete them.
#include <algorithm>

#include <fmt/format.h>

#include "meta/acl.h"
#include "meta/pin.h"
#include "meta/redundancy.h"
#include "meta/tier_policy.h"
#include "simulator/workload.h"

namespace claudefs::simulator {

using namespace std::chrono_literals;

namespace {

constexpr u64 kFilesMost = 4;

meta::PolicyChange draw_policy(sim::RandomStream& random, sim::RandomStream& policies) {
  constexpr codec::Compressor kAll[] = {codec::Compressor::lz4, codec::Compressor::none,
                                        codec::Compressor::zstd};
  meta::PolicyChange out;
  const codec::Compressor by = kAll[random.between(0, 2)];
  out.compression = codec::Compression{by, static_cast<u8>(random.between(1, 3))};
  out.encrypt = policies.coin();
  return out;
}

// Draws a redundancy that this number of servers allows; sometimes none.
meta::Redundancy draw_redundancy(sim::RandomStream random, u32 servers) {
  if (servers < 2 || random.coin()) return {};
  const u64 parity = random.between(1, std::min(servers - 1, 4u));
  return {static_cast<u8>(random.between(1, std::min<u64>(servers - parity, 16))), static_cast<u8>(parity)};
}

// What a volume wants of the object store. `off` is only for one that shares no content.
meta::TierPolicy draw_tier_policy(sim::RandomStream random, meta::Dedupe dedupe) {
  switch (random.between(0, 3)) {
    case 0:
      return {meta::TierUse::tiered, random.between(1, 600)};
    case 1:
      return dedupe == meta::Dedupe::volume ? meta::TierPolicy{meta::TierUse::off} : meta::TierPolicy{};
    default:
      return {};
  }
}

// Like `claudefs volume create NAME POLICY`: when it returns, every shard knows the policy.
template <class Read, class Op>
runtime::Task<Result<void>> ask_for(sim::Node* machine, client::ClusterMount::Settings settings, Op op) {
  const std::unique_ptr<net::Client> rpc = net::Client::create(*machine, settings.identity);
  const std::unique_ptr<cluster::Router> router = cluster::Router::create(*machine, *rpc, settings.seeds);
  co_await router->call(ShardId{0}, std::move(op));
  for (;;) {
    const typename Read::Reply now = co_await router->call(ShardId{0}, Read());
    if (std::ranges::all_of(now.rows, &Read::Reply::Row::told)) co_return Result<void>();
    co_await machine->executor().sleep(100ms);
  }
}

client::NewNode node_in(InodeId parent, std::string name) {
  client::NewNode out;
  out.parent = parent;
  out.name = std::move(name);
  out.mode = 0755;
  return out;
}

Buffer list_with_a_user() {
  using meta::Acl;
  const Result<Acl> list = Acl::of(
      {{Acl::kOwner, 7}, {Acl::kUser, 7, 1000}, {Acl::kOwnerGroup, 5}, {Acl::kMask, 7}, {Acl::kOther, 0}});
  return Buffer::adopt(list->format());
}

}  // namespace

runtime::Task<void> Workload::use_volume(Client* client, Random* random) {
  const std::string name = fmt::format("of{}.{}", client->number, ++last_volume_);
  note(fmt::format("volume  client {} makes {}", client->number, name));
  volumes_[name] = VolumeFate::unsure;
  meta::PolicyChange policy = draw_policy(*random, policies_);
  policy.dedupe = policies_.coin() ? meta::Dedupe::volume : meta::Dedupe::cluster;
  policy.trash_hours = random->coin() ? meta::kTrashOfCluster : static_cast<u32>(random->between(0, 2));
  const Result<meta::Volume> made = co_await client->files().create_volume(name, policy).result();
  note(fmt::format("volume  {}: {}", name, made ? "made" : made.error().to_string()));
  if (!made) {
    if (is_definite(made.error().code))
      violation(fmt::format("volume {} is not made: {}", name, made.error().to_string()));
    co_return;
  }
  volumes_[name] = VolumeFate::there;
  ++report_.operations;
  const meta::Redundancy wanted =
      draw_redundancy(sim::RandomStream(plan_.seed, "redundancy of " + name), cluster_.options().servers);
  if (wanted.is_set()) {
    note(fmt::format("volume  {} asks for {}", name, to_string(wanted)));
    meta::SetRedundancy ask{name, wanted};
    const Result<void> asked =
        co_await ask_for<meta::ReadRedundancy>(client->machine, cluster_.mount_settings(""), std::move(ask))
            .result();
    if (!asked && is_definite(asked.error().code))
      violation(
          fmt::format("volume {} cannot ask for {}: {}", name, to_string(wanted), asked.error().to_string()));
    if (!asked) co_return;  // write nothing before every shard knows the redundancy
  }
  const meta::TierPolicy tier =
      draw_tier_policy(sim::RandomStream(plan_.seed, "tier of " + name), *policy.dedupe);
  if (cluster_.store() != nullptr && tier != meta::TierPolicy{}) {
    note(fmt::format("volume  {} has tier {}", name, static_cast<int>(tier.use)));
    meta::SetTierPolicy ask{name, tier};
    // Refused before the cluster has its level.
    if (!co_await ask_for<meta::ReadTierPolicies>(client->machine, cluster_.mount_settings(""),
                                                  std::move(ask))
             .result())
      co_return;
  }
  // Changes the policy of the volume in which all clients work.
  const meta::PolicyChange change = draw_policy(*random, policies_);
  (void)co_await client->files().set_volume(client->files().volume().name, change).result();
  client::ClusterMount mount(*client->machine, cluster_.mount_settings(name, cluster_.names_of(*client)));
  const Result<void> mounted = co_await mount.start().result();
  if (!mounted && is_definite(mounted.error().code))
    violation(fmt::format("volume {} is not mounted: {}", name, mounted.error().to_string()));
  if (mounted) {
    if (mount.files().volume().root != made->root) violation(fmt::format("volume {} has two roots", name));
    const Result<void> filled = co_await fill_volume(client, &mount.files(), random).result();
    // Uses a mount that exists while the volume is deleted, or that ended before.
    if (random->coin()) {
      (void)co_await mount.stop().result();
      co_await end_volume(client, name, random);
      co_return;
    }
    co_await end_volume(client, name, random);
    (void)co_await fill_volume(client, &mount.files(), random).result();
  }
  (void)co_await mount.stop().result();
}

// Creates directories on several shards and files with content, then removes some of them.
runtime::Task<Result<void>> Workload::fill_volume(Client* client, client::FileSystem* files, Random* random) {
  const InodeId root = files->volume().root;
  const std::string suffix = fmt::format(".{}", ++last_write_);
  const client::Inode directory = co_await files->make_directory(node_in(root, "d" + suffix));
  if (last_write_ % 2 == 0)
    (void)co_await files
        ->set_xattr(directory.id, std::string(meta::kPinXattr), Buffer::copy_of(meta::kPinValue),
                    meta::XattrMode::set)
        .result();
  const bool has_list = last_write_ % 3 == 0;
  if (has_list)
    co_await files->set_xattr(directory.id, std::string(meta::kDefaultAcl), list_with_a_user(),
                              meta::XattrMode::set);
  const u64 sessions_lost = files->lease_stats().sessions_lost;
  for (u64 i = random->between(1, kFilesMost); i != 0; --i) {
    client::OpenFlags flags;
    flags.write = true;
    const std::string name = fmt::format("f{}{}", i, suffix);
    const InodeId parent = random->coin() ? root : directory.id;
    const client::Opened file = co_await files->create_file(node_in(parent, name), flags);
    const bool inherits = has_list && parent != root && files->lease_stats().sessions_lost == sessions_lost;
    if (inherits && (file.inode.flags & meta::kHasAccessAcl) == 0)
      violation(fmt::format("file {:#x} lacks the access list of its directory", file.inode.id));
    const u64 length = u64{1} << random->between(0, 17);
    const std::string content(length, static_cast<char>('a' + i));
    Result<void> written = co_await files->write(file.handle, 0, Buffer::copy_of(content)).result();
    if (written) written = co_await files->fsync(file.handle).result();
    const Result<void> released = co_await files->release(file.handle).result();
    co_await Result<void>(written ? released : written);
    co_await try_to_cross(client, files, file.inode.id);
  }
  if (random->coin()) co_await files->make_directory(node_in(directory.id, "empty"));
  if (random->coin()) {
    co_await files->make_directory(node_in(directory.id, "gone"));
    co_await files->remove_directory(directory.id, "gone", {});
  }
  co_return Result<void>();
}

// Checks that a mount of one volume can neither see nor name the files of another.
runtime::Task<void> Workload::try_to_cross(Client* client, client::FileSystem* files, InodeId theirs) {
  const std::string name = fmt::format("crossed.{}", ++last_write_);
  if (const auto seen = co_await client->files().get_attributes(theirs).result())
    violation(fmt::format("inode {:#x} is seen through a mount of another volume", theirs));
  if (const auto linked = co_await client->files().link(theirs, root_, name, {}).result())
    violation(fmt::format("inode {:#x} has a name in another volume", theirs));
  client::RenameRequest out;
  out.old_parent = files->volume().root;
  out.new_parent = root_;
  out.old_name = out.new_name = name;
  if (co_await client->files().rename(out).result())
    violation(fmt::format("a name moved from the root of volume {} to another", files->volume().name));
}

runtime::Task<void> Workload::end_volume(Client* client, std::string name, Random* random) {
  const u64 how = random->between(0, 3);
  if (how == 0) co_return;  // the volume stays
  const bool purge = how != 1;
  note(fmt::format("volume  client {} deletes {}{}", client->number, name, purge ? " with all in it" : ""));
  volumes_[name] = VolumeFate::unsure;
  const Result<meta::Volume> done = co_await client->files().delete_volume(name, purge).result();
  note(fmt::format("volume  {}: {}", name, done ? "deleted" : done.error().to_string()));
  if (!done && !is_definite(done.error().code)) co_return;
  ++report_.operations;
  const bool refused = !done && !purge && done.error().code == Errc::not_empty;
  volumes_[name] = refused ? VolumeFate::there : VolumeFate::gone;
  if (!done && !refused)
    violation(fmt::format("volume {} is not deleted: {}", name, done.error().to_string()));
}

runtime::Task<void> Workload::audit_volumes(Client* client) {
  const auto listed = co_await client->files().list_volumes().result();
  if (!listed) co_return violation("the audit cannot list the volumes: " + listed.error().to_string());
  std::set<std::string> there;
  for (const meta::Volume& volume : *listed)
    if (volume.state == meta::VolumeState::active) there.insert(volume.name);
  for (auto& [name, fate] : volumes_) {
    if (fate == VolumeFate::there && !there.contains(name)) violation(fmt::format("volume {} is lost", name));
    if (fate == VolumeFate::gone && there.contains(name))
      violation(fmt::format("volume {} was deleted and is there", name));
    // No operation on this volume is under way, so its fate is known now.
    fate = there.contains(name) ? VolumeFate::there : VolumeFate::gone;
  }
}

}  // namespace claudefs::simulator
