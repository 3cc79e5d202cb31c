#include "manage/core/backup_cluster.h"

#include <unistd.h>

#include <filesystem>

#include <fmt/format.h>

#include "base/hex.h"
#include "manage/core/admin_access.h"
#include "manage/local/ask.h"
#include "manage/local/process.h"
#include "node/store_claim.h"
#include "node/wrapped_keys.h"

namespace claudefs::manage {

namespace {

struct FoundKeys {
  Buffer object;
  std::optional<node::StoreClaim> claim;
};

runtime::Task<Result<void>> find_keys(runtime::Reactor& reactor, StoreAccess access, FoundKeys& out) {
  const OpenedStore opened = co_await open_store(reactor.env(), access);
  const Result<Buffer> found =
      co_await opened.store->get(node::kWrappedKeysName, 0, node::kWrappedKeysMost).result();
  if (!found) co_return fail(found.error());
  out.object = *found;
  out.claim = co_await node::find_claim(opened.store.get());
  co_return Result<void>();
}

// The keys of a cluster may have been copied to the place of another one.
Result<void> check_owner(const cluster::ClusterSpec& spec, const std::optional<node::StoreClaim>& claim) {
  if (!claim || claim->cluster == hex_text(spec.id)) return {};
  return fail(
      Errc::wrong_cluster,
      fmt::format("the keys there are those of the cluster \"{}\" ({}), and the data those of \"{}\" ({}): "
                  "bring back the right object {}, or take the lost cluster's file",
                  spec.name, hex_text(spec.id), claim->name, claim->cluster, node::kWrappedKeysName));
}

Result<cluster::ClusterSpec> unwrap_with_any(ByteSpan object, const std::vector<std::string>& passphrases) {
  Result<cluster::ClusterSpec> spec;
  for (const std::string& passphrase : passphrases) {
    spec = node::unwrap_cluster_file(object, passphrase);
    if (spec || spec.error().code != Errc::access_denied) break;
  }
  return spec;
}

Result<cluster::ClusterSpec> unwrap_from_store(const std::string& key_file, const StoreAccess& access) {
  FoundKeys keys;
  const Result<void> found =
      run_on_reactor([&](runtime::Reactor& reactor) { return find_keys(reactor, access, keys); });
  if (!found && found.error().code == Errc::not_found)
    return fail(Errc::not_configured,
                "the store has no keys under a passphrase: check the bucket and the prefix, or name the lost "
                "cluster's file with --cluster");
  TRY(found);
  TRY(node::owner_of_wrapped_keys(keys.object));  // before somebody types for nothing
  TRY_ASSIGN(const std::vector<std::string> readings,
             find_passphrase(key_file, "Passphrase of the cluster's keys"));
  if (readings.empty())
    return fail(Errc::not_configured,
                "without the cluster file (--cluster), give the passphrase: --key-file, CLAUDEFS_PASSPHRASE, "
                "or at a terminal");
  TRY_ASSIGN(cluster::ClusterSpec spec, unwrap_with_any(keys.object, readings));
  spec.others.clear();  // these nodes are lost, and new servers would wait for them
  TRY(check_owner(spec, keys.claim));
  return spec;
}

}  // namespace

Result<cluster::ClusterSpec> find_backup_cluster(const std::string& cluster_file, const std::string& key_file,
                                                 const StoreAccess& access) {
  const Result<std::string> file = read_file(cluster_file);
  if (!key_file.empty() || (!file && file.error().code == Errc::not_found))
    return unwrap_from_store(key_file, access);
  return load_admin_file(cluster_file);
}

}  // namespace claudefs::manage
