#include "access/nfs/detail/mount_program.h"

#include "base/log.h"

namespace claudefs::access::nfs::detail {
namespace {

enum class MountCall : u32 { nothing, mount, mounts, unmount, unmount_all, exports };
enum class MountStatus : u32 { ok = 0, no_entry = 2, io = 5, access = 13, fault = 10006 };
constexpr std::size_t kPathMost = 1024;

MountStatus mount_status_of(Errc code) {
  if (code == Errc::not_found) return MountStatus::no_entry;
  return code == Errc::access_denied ? MountStatus::access : MountStatus::io;
}

// As MOUNT numbers them: AUTH_SYS, and the pseudo flavors of RFC 2623.
std::vector<u32> flavors_of(const meta::Securities& all) {
  constexpr u32 kSys = 1, kKerberos = 390'003;  // krb5i and krb5p come next
  std::vector<u32> out;
  for (const meta::Security one : all)
    out.push_back(one == meta::Security::sys
                      ? kSys
                      : kKerberos + static_cast<u32>(one) - static_cast<u32>(meta::Security::krb5));
  return out;
}

struct Exported {
  std::string path;
  Chain<std::string> networks;
  static auto fields(auto& self) { return field_list(self.path, self.networks); }
};

}  // namespace

Task<Answer> MountProgram::answer(Call call) {
  switch (static_cast<MountCall>(call.procedure)) {
    case MountCall::mount:
      // Somebody may have exported it a moment ago.
      (void)co_await context_.exports.refresh().result();
      co_return co_await mount(std::move(call));
    case MountCall::exports:
      (void)co_await context_.exports.refresh().result();
      co_return list();
    case MountCall::mounts: {  // nobody keeps a list
      XdrWriter out;
      out.put(false);
      co_return Answer{Accepted::success, std::move(out).finish()};
    }
    case MountCall::nothing:
    case MountCall::unmount:
    case MountCall::unmount_all:
      co_return Answer{};
  }
  co_return Answer{Accepted::no_procedure, {}};
}

// Clients may also mount a directory below an export.
Task<Result<MountProgram::Mounted>> MountProgram::find(std::string path, const Call& call) const {
  const Exports::Found found = co_await context_.exports.find(path, call.peer);
  if (found.share->security.size() == 1 && found.share->takes(meta::Security::sys))
    co_await context_.check_port(*found.share, call);
  const std::vector<u32> flavors = flavors_of(found.share->security);
  if (found.below.empty()) co_return Mounted{context_.handle_of(*found.share, found.share->root), flavors};
  std::string below = found.below;
  if (!found.share->rule.directory.empty()) below = found.share->rule.directory + "/" + below;
  const client::Inode directory = co_await found.share->files->resolve(below);
  co_return Mounted{context_.handle_of(*found.share, directory), flavors};
}

Task<Answer> MountProgram::mount(Call call) const {
  XdrReader in(call.arguments);
  const std::optional<std::string> path = read_xdr<std::string>(in);
  if (!path || path->size() > kPathMost) co_return Answer{Accepted::bad_arguments, {}};
  const Result<Mounted> found = co_await find(*path, call).result();
  XdrWriter out;
  if (!found) {
    log::info("nfs", "a mount is refused",
              {log::kv("path", *path), log::kv("client", call.peer), log::kv("error", found.error().text)});
    out.put(mount_status_of(found.error().code));
    co_return Answer{Accepted::success, std::move(out).finish()};
  }
  log::info("nfs", "a client mounts an export", {log::kv("path", *path), log::kv("client", call.peer)});
  out.put(MountStatus::ok);
  out.put(*found);
  co_return Answer{Accepted::success, std::move(out).finish()};
}

Answer MountProgram::list() const {
  Chain<Exported> all;
  for (const SharePtr& share : context_.exports.all()) {
    std::vector<std::string> networks = share->rule.networks;
    for (const std::string& network : share->options.read_only_networks) networks.push_back(network);
    all.items.push_back({path_of(share->rule), {std::move(networks)}});
  }
  XdrWriter out;
  out.put(all);
  return {Accepted::success, std::move(out).finish()};
}

}  // namespace claudefs::access::nfs::detail
