// One side of a copy: a local or mounted tree, a ClaudeFS volume, or a bucket. Calls take a directory and a
// name, and never follow a symbolic link.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "client/site_identity.h"
#include "meta/operations.h"
#include "migrate/filter.h"
#include "runtime/env.h"

namespace claudefs::migrate {

using meta::FileType;
using runtime::Task;
using Xattrs = std::map<std::string, std::string>;

inline constexpr u64 kPieceBytes = 1_MiB;

struct Entry {
  std::string name;  // ".": the directory itself
  meta::Inode inode;
  u64 device = 0;                // 0: not a local file system
  std::optional<Xattrs> xattrs;  // empty: not read yet
  std::string etag;              // of an object
  std::string prefix;            // of a bucket's directory: BUCKET/PREFIX/
  bool is_mount_point = false;
  std::optional<Error> error;  // the name was listed, but cannot be examined

  bool is_directory() const { return inode.type == FileType::directory; }
};

struct Change {
  std::optional<u16> mode;
  std::optional<u32> uid, gid;
  std::optional<meta::Time> accessed, modified;
  Xattrs set;
  std::vector<std::string> remove;

  bool has_attributes() const { return mode || uid || gid || accessed || modified; }
  bool empty() const { return !has_attributes() && set.empty() && remove.empty(); }
};

struct Piece {
  u64 offset = 0;
  Buffer data;  // empty: there is no more data, and `offset` is the file's size
};

inline Error file_changed() { return {Errc::busy, "the file changed while it was read; run again"}; }

// Reads one version of a file: the one that was listed. Errors: file_changed().
class Reader {
 public:
  virtual ~Reader() = default;
  // The next data at or after `offset`; skips holes. Offsets must ascend.
  virtual Task<Result<Piece>> read(u64 offset) = 0;
  virtual Task<void> close() = 0;  // call it also after an error
};

class Writer {
 public:
  virtual ~Writer() = default;
  virtual const Entry& entry() const = 0;             // as of the open
  virtual Task<Result<void>> write(Piece piece) = 0;  // offsets ascend
  virtual Task<Result<void>> truncate(u64 size) = 0;
  virtual Task<Result<void>> sync() = 0;
  // Call it also after an error, with `complete` false.
  virtual Task<Result<void>> close(bool complete) = 0;
};

// An open directory. Its calls may run concurrently, except list().
class Folder {
 public:
  virtual ~Folder() = default;
  virtual Task<Result<std::vector<Entry>>> list() = 0;  // the next entries; empty: the end
  // not_found means that the name certainly does not exist.
  virtual Task<Result<Entry>> stat(std::string name) = 0;
  virtual Task<Result<Entry>> stat_uncached(std::string name) { return stat(std::move(name)); }
  virtual Task<Result<Xattrs>> read_xattrs(Entry entry) = 0;
  // The mtime of the file from which an object was uploaded, if that is recorded and may be read.
  virtual Task<Result<std::optional<meta::Time>>> recorded_time(Entry) {
    co_return std::optional<meta::Time>();
  }
  virtual Task<Result<std::unique_ptr<Folder>>> open(Entry directory) = 0;
  // Only for stat() and this call, so it needs no permission to list.
  virtual Task<Result<std::unique_ptr<Folder>>> open_for_lookups(Entry directory) {
    return open(std::move(directory));
  }
  virtual Task<Result<std::unique_ptr<Reader>>> read(Entry file) = 0;

  // Of `like`, only type, mode, rdev, target and size count, and mtime for a bucket. Errors: exists.
  virtual Task<Result<std::unique_ptr<Writer>>> create(std::string name, meta::Inode like) = 0;
  virtual Task<Result<Entry>> make(std::string name, meta::Inode like) = 0;  // any type but regular
  virtual Task<Result<std::unique_ptr<Writer>>> reopen(Entry file) = 0;
  // Applies the extended attributes first.
  virtual Task<Result<void>> change(Entry entry, Change change) = 0;
  // `path` leads to `inode` from the folder that Endpoint::open has returned.
  virtual Task<Result<void>> link(InodeId inode, std::string path, std::string name) = 0;
  virtual Task<Result<void>> rename(std::string from, std::string to) = 0;
  virtual Task<Result<void>> remove(Entry entry) = 0;
};

// A directory that lies in a ClaudeFS volume.
struct VolumeDirectory {
  client::SiteIdentity site;
  Entry entry;
  std::string likely_path;       // in the volume, with a final slash; may be wrong or empty
  std::unique_ptr<Folder> root;  // of the volume, for lookups; null if this side cannot reach it
};

struct InnerMount {
  std::string path;  // from the directory that contains it, with a final slash
  bool is_volume = false;
};

class Endpoint {
 public:
  virtual ~Endpoint() = default;
  // Follows symbolic links. `create`: also the missing directories of the path.
  virtual Task<Result<std::unique_ptr<Folder>>> open(std::string path, bool create) = 0;
  virtual Task<Result<void>> sync() = 0;  // makes all changes durable
  virtual meta::Caller caller() const = 0;
  // False for a bucket: it has only files, which have a size and the time of their upload, and appear whole.
  virtual bool is_posix() const { return true; }
  // Follows symbolic links. Empty if the directory lies in no volume, or cannot be opened.
  virtual Task<std::optional<VolumeDirectory>> locate(std::string /*directory*/) { co_return std::nullopt; }
  // Those inside `directory` that are not excluded. `top` is its path from the root of the transfer. Waits
  // for none of them.
  virtual Task<std::vector<InnerMount>> inner_mounts(std::string /*directory*/, std::string /*top*/,
                                                     const Filter* /*filter*/) {
    co_return std::vector<InnerMount>();
  }
};

}  // namespace claudefs::migrate
