#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>

#include <filesystem>

#include "migrate/detail/local_calls.h"
#include "migrate/detail/local_mounts.h"
#include "migrate/endpoints.h"

namespace claudefs::migrate {
namespace {

constexpr std::size_t kListingBytes = 8_KiB;  // some hundred names

struct LocalRoot {
  runtime::Env& env;
  LocalFd fd;
  bool drop_cache = false;
};

class LocalFolder final : public Folder {
 public:
  LocalFolder(std::shared_ptr<const LocalRoot> root, LocalFd fd)
      : root_(std::move(root)), fd_(std::move(fd)) {}

  Task<Result<std::vector<Entry>>> list() override {
    return blocking(root_->env, [this] { return list_now(); });
  }
  Task<Result<Entry>> stat(std::string name) override {
    return blocking(root_->env, [this, name] { return stat_local(fd_.get(), name); });
  }
  Task<Result<Xattrs>> read_xattrs(Entry entry) override {
    return blocking(root_->env, [this, name = entry.name] { return read_local_xattrs(fd_.get(), name); });
  }
  Task<Result<std::unique_ptr<Folder>>> open(Entry directory) override {
    return open_folder(std::move(directory.name), O_RDONLY);
  }
  Task<Result<std::unique_ptr<Folder>>> open_for_lookups(Entry directory) override {
    return open_folder(std::move(directory.name), O_PATH);
  }
  Task<Result<std::unique_ptr<Reader>>> read(Entry file) override {
    return open_local_reader(root_->env, fd_.get(), std::move(file), root_->drop_cache);
  }
  Task<Result<std::unique_ptr<Writer>>> create(std::string name, meta::Inode like) override {
    return open_writer(std::move(name), O_CREAT | O_EXCL, like.mode);
  }
  Task<Result<std::unique_ptr<Writer>>> reopen(Entry file) override { return open_writer(file.name, 0, 0); }
  Task<Result<Entry>> make(std::string name, meta::Inode like) override {
    return blocking(root_->env, [this, name, like]() -> Result<Entry> {
      TRY(make_local(fd_.get(), name, like));
      return stat_local(fd_.get(), name);
    });
  }
  Task<Result<void>> change(Entry entry, Change change) override {
    return blocking(root_->env,
                    [this, name = entry.name, change] { return change_local(fd_.get(), name, change); });
  }
  Task<Result<void>> link(InodeId, std::string path, std::string name) override {
    return blocking(root_->env,
                    [this, path, name] { return link_local(root_->fd.get(), path, fd_.get(), name); });
  }
  Task<Result<void>> rename(std::string from, std::string to) override {
    return blocking(root_->env, [this, from, to] {
      return check_call(::renameat(fd_.get(), from.c_str(), fd_.get(), to.c_str()), "rename");
    });
  }
  Task<Result<void>> remove(Entry entry) override {
    return blocking(root_->env, [this, entry] {
      return check_call(::unlinkat(fd_.get(), entry.name.c_str(), entry.is_directory() ? AT_REMOVEDIR : 0),
                        "remove");
    });
  }

 private:
  Task<Result<std::unique_ptr<Folder>>> open_folder(std::string name, int flags) {
    LocalFd fd =
        co_await blocking(root_->env, [&] { return open_local(fd_.get(), name, flags | O_DIRECTORY); });
    co_return std::make_unique<LocalFolder>(root_, std::move(fd));
  }
  Task<Result<std::unique_ptr<Writer>>> open_writer(std::string name, int flags, unsigned mode) {
    return blocking(root_->env, [this, name, flags, mode]() -> Result<std::unique_ptr<Writer>> {
      TRY_ASSIGN(LocalFd fd, open_local(fd_.get(), name, O_WRONLY | flags, mode));
      TRY_ASSIGN(Entry entry, stat_local(fd_.get(), name));
      return local_writer(root_->env, std::move(fd), std::move(entry));
    });
  }

  Result<std::vector<Entry>> list_now() const {
    std::vector<Entry> entries;
    alignas(dirent64) char records[kListingBytes];
    while (entries.empty()) {
      const ssize_t length = ::getdents64(fd_.get(), records, sizeof records);
      TRY(check_call(length, "list"));
      if (length == 0) break;
      for (const char* at = records; at < records + length;) {
        const auto* record = reinterpret_cast<const dirent64*>(at);
        at += record->d_reclen;
        const std::string name = record->d_name;
        if (name == "." || name == "..") continue;
        Result<Entry> entry = stat_local(fd_.get(), name);
        entries.push_back(entry ? std::move(*entry) : Entry{.name = name, .error = entry.error()});
        if (!entry && record->d_type == DT_DIR) entries.back().inode.type = FileType::directory;
      }
    }
    return entries;
  }

  std::shared_ptr<const LocalRoot> root_;
  LocalFd fd_;
};

class LocalEndpoint final : public Endpoint {
 public:
  LocalEndpoint(runtime::Env& env, bool drop_cache) : env_(env), drop_cache_(drop_cache) {}

  Task<Result<std::unique_ptr<Folder>>> open(std::string path, bool create) override {
    // Calls may overlap, so the blocking part changes no member.
    LocalFd fd = co_await blocking(env_, [&]() -> Result<LocalFd> {
      std::error_code error;
      if (create) std::filesystem::create_directories(path, error);
      if (error) return fail_errno(error.value(), "mkdir");
      return open_local(AT_FDCWD, path + "/.", O_RDONLY | O_DIRECTORY);
    });
    LocalFd own = co_await blocking(env_, [&] { return open_local(fd.get(), ".", O_RDONLY | O_DIRECTORY); });
    root_ = std::make_shared<const LocalRoot>(env_, std::move(fd), drop_cache_);
    co_return std::make_unique<LocalFolder>(root_, std::move(own));
  }
  Task<Result<void>> sync() override {
    // Most kernels pass no syncfs on to FUSE.
    return blocking(env_, [this]() -> Result<void> {
      TRY(check_call(::syncfs(root_->fd.get()), "syncfs"));
      if (::fsync(root_->fd.get()) != 0 && errno != EINVAL) return fail_errno(errno, "fsync");
      return {};
    });
  }
  meta::Caller caller() const override { return bootstrap::process_caller(); }
  Task<std::optional<VolumeDirectory>> locate(std::string directory) override {
    return blocking(env_, [this, directory]() -> std::optional<VolumeDirectory> {
      std::optional<MountedDirectory> found = locate_mounted(directory);
      if (!found) return std::nullopt;
      if (found->root) found->directory.root = std::make_unique<LocalFolder>(root_, std::move(*found->root));
      return std::move(found->directory);
    });
  }
  Task<std::vector<InnerMount>> inner_mounts(std::string directory, std::string top,
                                             const Filter* filter) override {
    return blocking(env_, [directory, top, filter] { return find_inner_mounts(directory, top, *filter); });
  }

 private:
  runtime::Env& env_;
  const bool drop_cache_;
  std::shared_ptr<const LocalRoot> root_;
};

}  // namespace

std::unique_ptr<Endpoint> local_endpoint(runtime::Env& env, bool drop_cache) {
  return std::make_unique<LocalEndpoint>(env, drop_cache);
}

}  // namespace claudefs::migrate
