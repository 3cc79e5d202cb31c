// The current file, and names in it.
#include <sys/sysmacros.h>

#include "access/nfs/v4/compound.h"

namespace claudefs::access::nfs::v4 {
namespace {

constexpr u64 kFirst = 2;  // cookies 0, 1 and 2 have a meaning of their own
constexpr std::size_t kFrame = 64;

struct Entry {
  u64 cookie = 0;
  std::string name;
  Values values;
  static auto fields(auto& self) { return field_list(self.cookie, self.name, self.values); }
};
struct ReadDirectory {
  u64 cookie = 0;
  Verifier verifier{};
  u32 names_count = 0, count = 0;
  Bitmap wanted;
  static auto fields(auto& self) {
    return field_list(self.cookie, self.verifier, self.names_count, self.count, self.wanted);
  }
};

// What a LOOKUP above the exports leads to.
Done go_down(Compound& c, const std::string& path) {
  // It may have been exported a moment ago. After ENOENT, mount would fall back to NFSv3.
  if (!c.server.top.find(path, c.call.peer)) co_await c.context.exports.refresh();
  const std::optional<Top::Found> found = c.server.top.find(path, c.call.peer);
  if (!found) co_return c.refuse(Status::no_entry);
  if (found->share != nullptr) {
    if (!found->share->takes(c.call.who.by)) co_return c.refuse(Status::wrong_security);
    c.handle = c.context.handle_of(*found->share, found->share->root);
  } else {
    c.handle = Top::handle_of(path);
  }
  c.stateid = {};
  co_return Result<void>();
}

// Entries until the answer is full. Returns whether there are no more.
class Page {
 public:
  explicit Page(std::size_t room) : left_(room) {}
  bool add(Entry entry) {
    XdrWriter size;
    size.put(entry);
    if (size.size() + 4 > left_) return false;
    left_ -= size.size() + 4;
    entries_.items.push_back(std::move(entry));
    return true;
  }
  bool empty() const { return entries_.items.empty(); }
  void put(XdrWriter& out, bool end) const {
    out.put(Verifier{});
    out.put(entries_);
    out.put(end);
  }

 private:
  std::size_t left_;
  Chain<Entry> entries_;
};

Done list_top(Compound& c, const std::string& path, const ReadDirectory& args, Page& page) {
  u64 cookie = kFirst;
  for (const std::string& name : c.server.top.list(path, c.call.peer)) {
    if (++cookie <= args.cookie) continue;
    const std::string below = path + "/" + name;
    const std::optional<Top::Found> found = c.server.top.find(below, c.call.peer);
    Values values;
    if (found && found->share != nullptr) {
      const Target of{found->share, found->share->root, {}};
      PosixLists lists;
      if (has(args.wanted, kAcl)) lists = co_await detail::read_lists(of);
      values = describe(c, of, args.wanted, {}, std::move(lists));
    } else {
      values = describe(Described{c.server.top.describe(below), Top::handle_of(below), 0, {}}, args.wanted);
    }
    if (page.add({cookie, name, std::move(values)})) continue;
    if (page.empty()) co_return c.refuse(Status::too_small);
    page.put(c.out, false);
    co_return Result<void>();
  }
  page.put(c.out, true);
  co_return Result<void>();
}

Task<Result<bool>> fill(Compound* c, const Target* directory, client::HandleId handle,
                        const ReadDirectory* args, Page* page) {
  u64 after = args->cookie > kFirst ? args->cookie - kFirst : 0;
  for (;;) {
    const client::DirectoryPage more = co_await directory->files().read_directory(handle, after, true);
    if (more.entries.empty()) co_return true;
    for (const client::DirectoryEntry& entry : more.entries) {
      client::Inode inode;
      if (entry.attributes) {
        inode = *entry.attributes;
      } else {
        const Result<client::Inode> now = co_await directory->files().get_attributes(entry.inode).result();
        if (!now) continue;  // it was removed meanwhile
        inode = *now;
      }
      const Target of{c->context.exports.at(directory->share, inode.id, c->call.peer), std::move(inode), {}};
      Result<PosixLists> lists;
      if (has(args->wanted, kAcl)) lists = co_await detail::read_lists(of).result();
      if (!lists) continue;
      Values values = describe(*c, of, args->wanted, {}, std::move(*lists));
      if (!page->add({entry.cookie + kFirst, entry.name, std::move(values)})) co_return false;
    }
    after = more.entries.back().cookie;
  }
}

}  // namespace

Done put_handle(Compound& c) {
  c.handle = co_await c.read<Buffer>();
  c.stateid = {};
  c.just_found.reset();
  const bool is_top = Top::path_of(c.handle).has_value();
  if (is_top && c.is_further()) co_return client::needs_main();
  // A client may ask with any security which one it needs.
  if (is_top || c.context.is_too_weak(c.handle, c.call)) co_return Result<void>();
  Target found = co_await c.target();
  if (c.is_further()) c.just_found = std::move(found);
  co_return Result<void>();
}

Done put_root(Compound& c) {
  c.handle = Top::handle_of("");
  c.stateid = {};
  co_return Result<void>();
}

Done get_handle(Compound& c) {
  if (c.handle.empty()) co_return c.refuse(Status::no_file_handle);
  c.out.put(c.handle);
  co_return Result<void>();
}

Done save_handle(Compound& c) {
  if (c.handle.empty()) co_return c.refuse(Status::no_file_handle);
  c.saved = c.handle;
  c.saved_stateid = c.stateid;
  co_return Result<void>();
}

Done restore_handle(Compound& c) {
  if (c.saved.empty()) co_return c.refuse(Status::no_file_handle);
  c.handle = c.saved;
  c.stateid = c.saved_stateid;
  co_return Result<void>();
}

Done lookup(Compound& c) {
  const std::string name = co_await c.read_name();
  if (const std::optional<std::string> top = Top::path_of(c.handle))
    co_return co_await go_down(c, *top + "/" + name).result();
  const Target directory = co_await c.target();
  if (directory.inode.type == client::FileType::symlink) co_return c.refuse(Status::is_symlink);
  if (directory.inode.type != client::FileType::directory) co_return c.refuse(Status::not_directory);
  co_await c.context.check(directory, meta::kMayExecute);
  const client::Inode found = co_await directory.reads().lookup(directory.inode.id, name, directory.caller);
  // An export within another one has rules of its own.
  const SharePtr share = c.context.exports.at(directory.share, found.id, c.call.peer);
  if (!share->takes(c.call.who.by)) co_return c.refuse(Status::wrong_security);
  c.set_current({share, found, {}}, found);
  co_return Result<void>();
}

Done lookup_parent(Compound& c) {
  std::optional<std::string> below = Top::path_of(c.handle);
  if (!below) {
    const Target directory = co_await c.target();
    if (directory.inode.type == client::FileType::symlink) co_return c.refuse(Status::is_symlink);
    if (directory.inode.type != client::FileType::directory) co_return c.refuse(Status::not_directory);
    co_await c.context.check(directory, meta::kMayExecute);
    if (!directory.is_top()) {
      const InodeId parent = directory.inode.parent;
      const InodeId above = parent == InodeId{} ? directory.files().volume().root : parent;
      c.set_current(directory, co_await directory.files().get_attributes(above));
      co_return Result<void>();
    }
    below = nfs::path_of(directory.share->rule);
  }
  if (below->empty()) co_return c.refuse(Status::no_entry);
  co_return co_await go_down(c, below->substr(0, below->rfind('/'))).result();
}

Done create(Compound& c) {
  client::NewNode node;
  node.type = detail::file_type_of(co_await c.read<detail::Type>());
  switch (node.type) {
    case client::FileType::block_device:
    case client::FileType::character_device: {
      const u32 major = co_await c.read<u32>(), minor = co_await c.read<u32>();
      node.rdev = gnu_dev_makedev(major, minor);
      break;
    }
    case client::FileType::symlink:
      node.target = co_await c.read<std::string>();
      if (node.target.empty()) co_return c.refuse(Status::invalid);
      break;
    case client::FileType::none:
    case client::FileType::regular:  // is made by OPEN
      co_return c.refuse(Status::bad_type);
    default:
      break;
  }
  node.name = co_await c.read_name();
  const Values values = co_await c.read<Values>();
  NewAttributes wanted = co_await c.new_attributes(values);
  const Target directory = co_await c.writable_target();
  if (directory.inode.type != client::FileType::directory) co_return c.refuse(Status::not_directory);
  std::optional<PosixLists> lists = co_await lists_of_new(c, wanted, node.type, directory.caller);
  node.parent = directory.inode.id;
  node.mode = wanted.change.mode.value_or(node.type == client::FileType::directory ? 0700 : 0600);
  node.umask = wanted.umask;
  node.caller = directory.caller;
  const bool is_directory = node.type == client::FileType::directory;
  detail::DirectoryChange change = c.context.change_of(directory);
  co_await change.begin();
  auto step = is_directory ? directory.files().make_directory(std::move(node))
                           : directory.files().make_node(std::move(node));
  client::Inode made = co_await std::move(step);
  made = co_await detail::complete(c.context, directory, std::move(made), std::move(wanted.change));
  if (lists) co_await detail::set_lists({directory.share, made, directory.caller}, std::move(*lists));
  c.set_current(directory, made);
  c.out.put(co_await change_since(directory, change));
  c.out.put(wanted.set);
  co_return Result<void>();
}

Done remove(Compound& c) {
  const std::string name = co_await c.read_name();
  const Target directory = co_await c.writable_target();
  if (directory.inode.type != client::FileType::directory) co_return c.refuse(Status::not_directory);
  client::FileSystem& files = directory.files();
  detail::DirectoryChange change = c.context.change_of(directory);
  co_await change.begin();
  for (;;) {
    const Result<void> unlinked = co_await files.unlink(directory.inode.id, name, directory.caller).result();
    if (unlinked) break;
    if (unlinked.error().code != Errc::is_directory) co_return fail(unlinked.error());
    const Result<void> removed =
        co_await files.remove_directory(directory.inode.id, name, directory.caller).result();
    if (removed) break;
    // Somebody has put a file there meanwhile.
    if (removed.error().code != Errc::not_directory) co_return fail(removed.error());
  }
  c.out.put(co_await change_since(directory, change));
  co_return Result<void>();
}

Done rename(Compound& c) {
  client::RenameRequest rename;
  rename.old_name = co_await c.read_name();
  rename.new_name = co_await c.read_name();
  const Target from = co_await c.target_of(c.saved);
  const Target to = co_await c.writable_target();
  co_await c.context.check_writable(from);
  if (from.inode.type != client::FileType::directory || to.inode.type != client::FileType::directory)
    co_return c.refuse(Status::not_directory);
  if (from.share->files != to.share->files) co_return c.refuse(Status::cross_device);
  rename.old_parent = from.inode.id;
  rename.new_parent = to.inode.id;
  rename.caller = to.caller;
  detail::DirectoryChange change = c.context.change_of(from);
  co_await change.begin();
  std::optional<detail::DirectoryChange> other;
  if (to.inode.id != from.inode.id)
    co_await other.emplace(c.context.directory_changes, to.files(), to.inode.id).begin();
  co_await to.files().rename(std::move(rename));
  c.out.put(co_await change_since(from, change));
  auto& of_target = other ? *other : change;
  c.out.put(co_await change_since(to, of_target));
  co_return Result<void>();
}

Done link(Compound& c) {
  const std::string name = co_await c.read_name();
  const Target file = co_await c.target_of(c.saved);
  const Target directory = co_await c.writable_target();
  if (file.inode.type == client::FileType::directory) co_return c.refuse(Status::is_directory);
  if (directory.inode.type != client::FileType::directory) co_return c.refuse(Status::not_directory);
  if (file.share->files != directory.share->files) co_return c.refuse(Status::cross_device);
  co_await c.context.check_writable(file);
  detail::DirectoryChange change = c.context.change_of(directory);
  co_await change.begin();
  co_await directory.files().link(file.inode.id, directory.inode.id, name, directory.caller);
  c.out.put(co_await change_since(directory, change));
  co_return Result<void>();
}

Done read_link(Compound& c) {
  const Target link = co_await c.target();
  if (link.inode.type != client::FileType::symlink) co_return c.refuse(Status::wrong_type);
  c.out.put(co_await link.files().read_link(link.inode.id));
  co_return Result<void>();
}

Done read_directory(Compound& c) {
  const ReadDirectory args = co_await c.read<ReadDirectory>();
  if (args.cookie == 1 || args.cookie == 2) co_return c.refuse(Status::bad_cookie);
  Page page(args.count > kFrame ? std::min<std::size_t>(args.count, 1 << 20) - kFrame : 0);
  if (const std::optional<std::string> top = Top::path_of(c.handle))
    co_return co_await list_top(c, *top, args, page).result();
  const Target directory = co_await c.target();
  if (directory.inode.type != client::FileType::directory) co_return c.refuse(Status::not_directory);
  co_await c.context.check(directory, meta::kMayRead);
  const client::HandleId handle =
      co_await directory.files().open_directory(directory.inode.id, directory.caller);
  const Result<bool> end = co_await fill(&c, &directory, handle, &args, &page).result();
  directory.files().release_directory(handle);
  if (!end) co_return fail(end.error());
  if (!*end && page.empty()) co_return c.refuse(Status::too_small);
  page.put(c.out, *end);
  co_return Result<void>();
}

}  // namespace claudefs::access::nfs::v4
