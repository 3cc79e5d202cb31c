// A program's call as a value, so that a kernel can send it again.
#pragma once

#include <set>

#include "client/file_system.h"
#include "client/loans.h"

namespace claudefs::simulator {

enum class CallVerb : u8 {
  // On `name` in the directory `inode`.
  lookup,
  create,
  create_unnamed,
  make_directory,
  remove_directory,
  unlink,
  rename,  // to `new_name` in `new_parent`; `number` is a meta::RenameMode
  // On `inode`.
  link,  // likewise
  stat,
  chmod,     // to `number`
  truncate,  // likewise
  get_xattr,
  add_xattr,
  remove_xattr,
  open,  // `number` is an OpenMode
  open_directory,
  // On `handle`, which has `inode` open.
  read,
  write,  // at `number`
  append,
  punch,  // as many bytes as `bytes` has, at `number`
  lock,
  unlock,
  test_lock,
  fsync,
  flush,
  release,
  list,
  release_directory,
  // On the mount.
  sync,
  count_handles,
};
enum OpenMode : u8 { kOpenToRead, kOpenToWrite, kOpenPastCache, kOpenTruncated };

struct SystemCall {
  CallVerb verb{};
  InodeId inode{};
  std::string name = {};
  client::HandleId handle{};
  u64 number = 0;
  std::string bytes = {};
  InodeId new_parent{};
  std::string new_name = {};
  u32 uid = 0;
  std::string to_string() const;
};

struct CallReply {
  client::Inode inode = {};
  client::HandleId handle{};
  u64 number = 0;  // of test_lock: 1 if the file is locked
  std::string bytes = {};
  std::set<std::string> names = {};
  std::string to_string() const;
};

// `data` has the request's bytes.
runtime::Task<Result<CallReply>> perform(client::FileSystem* files, SystemCall request, client::CallId call,
                                         Buffer data);
// Errors: not_found, if no loan covers the call.
runtime::Task<Result<CallReply>> perform_lent(client::Borrower* borrower, SystemCall request,
                                              client::CallId call, Buffer data);

}  // namespace claudefs::simulator
