#include "access/nfs/detail/owner_names.h"

namespace claudefs::access::nfs::detail {

constexpr std::size_t kOwnerNameMost = 256;
constexpr runtime::Duration kOwnerKnownFor = std::chrono::minutes(5);

static Result<std::optional<u32>> ask_directory(const runtime::Kerberos& directory, const std::string& name,
                                                bool is_group) {
  if (is_group) return directory.find_group(name);
  TRY_ASSIGN(const std::optional<runtime::SystemUser> user, directory.find_user(name));
  return user ? std::optional(user->uid) : std::nullopt;
}

runtime::Task<Result<std::optional<u32>>> OwnerNames::find(std::string name, bool is_group) {
  // The client adds the domain of its machine. The name itself may have an @, too.
  name.resize(std::min(name.size(), name.rfind('@')));
  if (directory_ == nullptr || name.empty() || name.size() > kOwnerNameMost || name.contains('\0'))
    co_return std::optional<u32>();
  const std::pair key(is_group, name);
  if (const Known* known = known_.find(key); known != nullptr && env_.now() < known->until)
    co_return std::optional(known->id);
  const auto turn = co_await asking_.lock();
  const auto found = std::make_shared<Result<std::optional<u32>>>();
  co_await env_.offload().run([found, directory = directory_, name, is_group] {
    *found = ask_directory(*directory, name, is_group);
  });
  if (*found && **found) known_.put(key, {***found, env_.now() + kOwnerKnownFor}, 1);
  co_return std::move(*found);
}

}  // namespace claudefs::access::nfs::detail
