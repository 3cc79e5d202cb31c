// POSIX calls by path, for access protocols that have no kernel in front of them.
//
// A Tree is one directory and everything below it. All paths start at that directory, with or without a
// leading slash. Nothing leads out of it: ".." at its root and symbolic links with absolute targets fail with
// cross_device, as under openat2's RESOLVE_BENEATH. Every call checks the caller's permissions.
//
// Other errors are those of the system call of the same name. A path with a NUL is invalid_argument.
#pragma once

#include <deque>
#include <optional>
#include <string>

#include "access/path/file.h"

namespace claudefs::access::path {

inline constexpr std::size_t kPathMax = 4095;  // bytes
inline constexpr int kSymlinksMax = 40;        // followed for one path
// publish() briefly gives a file a name with this prefix. Listings for users may hide such names.
inline constexpr std::string_view kTemporaryPrefix = ".claudefs-tmp-";

enum class Follow : bool { no, yes };  // a symbolic link in the last component
enum class Replace : bool { no, yes };

// The precondition of a change that takes a file's name away.
struct ExpectedFile {
  InodeId inode{};                       // 0: any
  std::optional<u64> data_version = {};  // empty: it may have been written
};

// Where a path leads.
struct Resolved {
  Inode directory;             // that has, or would have, the entry
  std::string name;            // empty if the path is the root or ends in "." or ".."
  std::optional<Inode> inode;  // empty: no such entry
  bool trailing_slash = false;
};

struct TreeOptions {
  bool read_only = false;
  u16 umask = 022;              // not applied below a default ACL
  bool follow_symlinks = true;  // false: a link that would be followed is symlink_loop
};

class Tree {
 public:
  // `files` has started, and outlives the tree. The tree outlives its calls, but need not outlive its files.
  // Keep it for long: its end drops the cached attributes of the files that it has opened.
  // A proxy allows resolve(), lookup(), stat(), access(), and open() of an existing file for reading.
  Tree(client::Reads files, InodeId root, TreeOptions options = {})
      : reads_(files), root_(root), options_(options) {}
  ~Tree();
  Tree(const Tree&) = delete;
  Tree& operator=(const Tree&) = delete;

  // Finds the root for a tree at `path` in the volume of `files`, with root's permissions.
  static Task<Result<InodeId>> find_root(client::FileSystem& files, std::string path);

  client::FileSystem& files() const { return reads_.files(); }
  client::Reads reads() const { return reads_; }
  InodeId root() const { return root_; }

  // Only the last component may be missing.
  Task<Result<Resolved>> resolve(std::string path, Caller caller, Follow follow = Follow::yes);
  // One step, for walks: checks the right to search `directory`, and follows no link.
  Task<Result<Inode>> lookup(Inode directory, std::string name, Caller caller);
  Task<Result<Inode>> stat(std::string path, Caller caller, Follow follow = Follow::yes);
  Task<Result<void>> access(std::string path, Caller caller, meta::Access want);
  Task<Result<std::string>> read_link(std::string path, Caller caller);

  // Opens regular files. `flags`: O_RDONLY, O_WRONLY or O_RDWR, with O_CREAT, O_EXCL, O_TRUNC, O_APPEND,
  // O_NOFOLLOW, O_NOATIME, O_SYNC, O_DSYNC and O_TMPFILE. Others are ignored.
  Task<Result<File>> open(std::string path, Caller caller, int flags, u16 mode = 0666);
  // Gives a file from O_TMPFILE its name, atomically. Content and name are durable on return. The file stays
  // open. A symbolic link at `path` is replaced, not followed. Errors: exists (without `replace`, or
  // if the name does not lead to what is `expected`).
  Task<Result<void>> publish(File file, std::string path, Caller caller, Replace replace,
                             ExpectedFile expected = {});
  Task<Result<Directory>> open_directory(std::string path, Caller caller);

  Task<Result<Inode>> make_directory(std::string path, Caller caller, u16 mode = 0777);
  // mkdir -p. Returns the last directory.
  Task<Result<Inode>> make_directories(std::string path, Caller caller, u16 mode = 0777);
  Task<Result<Inode>> make_symlink(std::string target, std::string path, Caller caller);
  Task<Result<Inode>> link(std::string existing, std::string path, Caller caller);
  Task<Result<void>> unlink(std::string path, Caller caller, ExpectedFile expected = {});
  Task<Result<void>> remove_directory(std::string path, Caller caller,
                                      std::optional<meta::Time> if_unchanged_since = {});
  Task<Result<void>> rename(std::string from, std::string to, Caller caller,
                            meta::RenameMode mode = meta::RenameMode::replace);

  // chmod, chown, utimes and truncate, as `change.caller`.
  Task<Result<Inode>> set_attributes(std::string path, client::AttributeChange change,
                                     Follow follow = Follow::yes);
  // To read extended attributes, call stat() and then files(), which checks the rest.
  Task<Result<void>> set_xattr(std::string path, Caller caller, std::string name, Buffer value,
                               meta::XattrMode mode = meta::XattrMode::set);
  Task<Result<void>> remove_xattr(std::string path, Caller caller, std::string name);

 private:
  Result<void> check_writable() const;
  Task<Result<void>> check_may_change(Inode directory, Caller caller);
  Task<Result<Resolved>> resolve_new(std::string path, Caller caller, bool is_directory);
  Task<Result<Resolved>> resolve_entry(std::string path, Caller caller);
  client::NewNode new_node(const Resolved& at, Caller caller, FileType type, u16 mode) const;
  Task<Result<File>> open_existing(Inode inode, Caller caller, int flags);
  Task<Result<File>> open_new(Resolved at, Caller caller, int flags, u16 mode);
  Task<Result<File>> open_unnamed(std::string directory, Caller caller, int flags, u16 mode);
  void note_opened(InodeId inode);

  client::Reads reads_;
  InodeId root_;
  TreeOptions options_;
  std::deque<InodeId> opened_;  // oldest first
};

}  // namespace claudefs::access::path
