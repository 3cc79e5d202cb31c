#include "app/cli.h"

#include <dirent.h>
#include <glob.h>
#include <grp.h>
#include <pwd.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/stat.h>

#include <filesystem>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "access/fuse/mount.h"
#include "access/fuse/smb_ioctl.h"
#include "app/gateways/smb_config.h"
#include "app/process/process.h"
#include "bootstrap/user_file.h"
#include "manage/reports/text.h"

namespace claudefs::app {
namespace {

struct SmbFlags {
  std::string config = "/etc/samba/smb.conf";
  SmbShare share;
  std::vector<std::string> users;
  bool json = false;
};

Result<std::string> find_smb_config(const SmbFlags& flags) {
  std::error_code error;
  const std::filesystem::path path = std::filesystem::canonical(flags.config, error);
  if (!error) return path.string();
  return fail(Errc::not_found, fmt::format("{}: {}; install claudefs-samba, or give --smb-conf", flags.config,
                                           error.message()));
}

Result<void> edit_smb_config(const SmbFlags& flags,
                             const std::function<Result<std::string>(std::string)>& edit) {
  TRY_ASSIGN(const std::string path, find_smb_config(flags));
  // The file is replaced, so concurrent commands lock its directory.
  const std::unique_ptr<DIR, int (*)(DIR*)> directory(::opendir(bootstrap::parent_of(path).c_str()),
                                                      ::closedir);
  struct stat before{};
  if (directory == nullptr || ::flock(::dirfd(directory.get()), LOCK_EX) != 0 ||
      ::stat(path.c_str(), &before) != 0)
    return fail(errc_of_errno(errno), fmt::format("cannot lock {}: {}", path, std::strerror(errno)));
  TRY_ASSIGN(std::string text, bootstrap::read_user_file(path));
  TRY_ASSIGN(text, edit(std::move(text)));
  return write_file(path, text, before.st_mode & 0777);
}

Result<std::string> find_smb_directory(const std::string& given) {
  std::error_code error;
  const std::filesystem::path path = std::filesystem::canonical(given, error);
  if (!error && std::filesystem::is_directory(path, error))
    for (std::filesystem::path above = path; above.has_relative_path(); above = above.parent_path())
      if (access::fuse::find_mount(above)) return path.string();
  return fail(Errc::invalid_argument,
              fmt::format("{} is not a directory in a ClaudeFS mount: mount the volume on this machine first",
                          given));
}

// 0 if the mount has no single volume to name.
Result<u64> mounted_volume_id(const std::string& path) {
  const std::unique_ptr<DIR, int (*)(DIR*)> directory(::opendir(path.c_str()), ::closedir);
  unsigned long long id = 0;
  if (directory != nullptr &&
      (::ioctl(::dirfd(directory.get()), CLAUDEFS_IOC_VOLUME_ID, &id) == 0 || errno == ENOTTY))
    return u64{id};
  return fail(errc_of_errno(errno),
              fmt::format("cannot find the volume of {}: {}", path, std::strerror(errno)));
}

nlohmann::json json_of_smb_share(const SmbShare& share) {
  return {{"name", share.name},
          {"path", share.path},
          {"users", share.users},
          {"read_only", share.read_only},
          {"share_modes", share.share_modes}};
}

void print_smb_result(const SmbFlags& flags, const nlohmann::json& json, const std::string& text) {
  fmt::print("{}",
             flags.json ? json.dump(2, ' ', false, nlohmann::json::error_handler_t::replace) + "\n" : text);
}

// Not errors: Samba may be installed elsewhere, and may know accounts of a domain.
void warn_of_unusable_share(const SmbFlags& flags) {
  glob_t modules{};
  if (::glob("/usr/lib{/*,64,}/samba/vfs/claudefs.so", GLOB_BRACE, nullptr, &modules) != 0)
    fmt::print(stderr, "warning: Samba's module claudefs.so was not found; install claudefs-samba\n");
  ::globfree(&modules);
  for (const std::string& name : flags.users)
    if (name.starts_with('@') ? ::getgrnam(name.c_str() + 1) == nullptr : ::getpwnam(name.c_str()) == nullptr)
      fmt::print(stderr, "warning: this machine has no user or group {}\n", name);
}

Result<void> run_smb_share(const SmbFlags& flags) {
  SmbShare share = flags.share;
  TRY_ASSIGN(share.path, find_smb_directory(share.path));
  TRY_ASSIGN(share.volume_id, mounted_volume_id(share.path));
  TRY_ASSIGN(share.users, smb_user_list(flags.users));
  TRY(edit_smb_config(flags, [&](std::string text) { return with_smb_share(std::move(text), share); }));
  warn_of_unusable_share(flags);
  print_smb_result(flags, json_of_smb_share(share),
                   fmt::format("//{}/{} is {}\n", bootstrap::host_name(), share.name, share.path));
  return {};
}

Result<void> run_smb_unshare(const SmbFlags& flags) {
  const std::string& name = flags.share.name;
  TRY(edit_smb_config(flags, [&](std::string text) { return without_smb_share(std::move(text), name); }));
  print_smb_result(flags, {{"name", name}},
                   "Removed. `smbcontrol smbd close-share NAME` disconnects its clients.\n");
  return {};
}

Result<void> run_smb_list(const SmbFlags& flags) {
  TRY_ASSIGN(const std::string path, find_smb_config(flags));
  TRY_ASSIGN(const std::string text, bootstrap::read_user_file(path));
  TRY_ASSIGN(const std::vector<SmbShare> shares, list_smb_shares(text));
  nlohmann::json all = nlohmann::json::array();
  std::vector<std::vector<std::string>> rows = {{"SHARE", "DIRECTORY", "ACCESS", "USERS"}};
  for (const SmbShare& share : shares) {
    all.push_back(json_of_smb_share(share));
    rows.push_back({share.name, share.path, share.read_only ? "read-only" : "read-write",
                    share.users.empty() ? "all" : share.users});
  }
  print_smb_result(flags, all,
                   shares.empty() ? "There is no share. `claudefs smb share NAME DIRECTORY` adds one.\n"
                                  : format_table(rows));
  return {};
}

CLI::App* add_smb_verb(Cli& cli, CLI::App* group, const std::shared_ptr<SmbFlags>& flags, const char* name,
                       const char* help, Result<void> (*run)(const SmbFlags&)) {
  CLI::App* verb = group->add_subcommand(name, help);
  verb->final_callback([&cli, flags, run] { cli.run = [flags, run] { return run(*flags); }; });
  add_option(verb, "smb-conf", flags->config, "Samba's configuration file")->capture_default_str();
  verb->add_flag("--json", flags->json, "for scripts");
  return verb;
}

}  // namespace

void add_smb(Cli& cli) {
  CLI::App* group = cli.root.add_subcommand("smb", "share directories of a mount through Samba");
  group->require_subcommand(1);
  const auto flags = std::make_shared<SmbFlags>();
  CLI::App* share = add_smb_verb(cli, group, flags, "share",
                                 "add a share to Samba's configuration, or replace it", run_smb_share);
  share->add_option("name", flags->share.name, "the share's name")->required();
  share->add_option("directory", flags->share.path, "a directory in a mount on this machine")->required();
  share->add_option("--user", flags->users, "admit only this USER or @GROUP; repeatable")
      ->allow_extra_args(false);
  share->add_flag("--read-only", flags->share.read_only, "refuse changes");
  share->add_flag_callback(
      "--local-share-modes", [flags] { flags->share.share_modes = false; },
      "files that SMB clients have open do not block other protocols");
  add_smb_verb(cli, group, flags, "list", "show the shares", run_smb_list);
  CLI::App* unshare =
      add_smb_verb(cli, group, flags, "unshare", "remove a share; its files stay", run_smb_unshare);
  unshare->add_option("name", flags->share.name, "the share's name")->required();
}

}  // namespace claudefs::app
