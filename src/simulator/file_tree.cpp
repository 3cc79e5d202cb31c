#include "simulator/file_tree.h"

namespace claudefs::simulator {
namespace {

using client::FileType;
using runtime::Task;

Task<Result<TreeEntry>> read_tree_entry(client::FileSystem* files, client::Inode inode) {
  TreeEntry entry{inode.type, inode.target, fmt::format("{:o} {}", inode.mode, inode.uid), {}};
  for (const std::string& name : co_await files->list_xattrs(inode.id))
    entry.attributes += fmt::format(" {}={}", name, (co_await files->get_xattr(inode.id, name)).text());
  if (inode.type != FileType::regular) co_return entry;
  entry.attributes += fmt::format(" {}.{}", inode.modified.seconds, inode.modified.nanoseconds);
  const client::HandleId handle = (co_await files->open(inode.id, client::OpenFlags())).handle;
  for (const Buffer& piece : (co_await files->read(handle, 0, inode.size + 1)).pieces)
    entry.content += piece.text();
  co_await files->release(handle);
  co_return entry;
}

struct TreeChanger {
  std::string pick(bool directory) {
    std::vector<std::string> paths;
    for (const auto& [path, entry] : tree)
      if (entry.type == (directory ? FileType::directory : FileType::regular)) paths.push_back(path);
    return paths.empty() ? "none" : paths[random.between(0, paths.size() - 1)];
  }

  Task<Result<void>> write(client::HandleId handle) {
    open.push_back(handle);
    for (u64 left = random.between(1, 4); left != 0; --left) {
      std::string bytes(random.between(1, random.coin() ? 100 : 20'000), 'x');
      bytes += std::to_string(random.next());
      co_await files.write(handle, random.between(0, 60'000), Buffer::copy_of(bytes));
    }
    co_return Result<void>();
  }

  Task<Result<void>> add(client::NewNode node, std::string path) {
    const u64 choice = random.between(0, 7);
    if (choice < 2) {
      node.type = FileType::directory;
      co_await files.make_directory(node);
    } else if (choice == 2) {
      node.type = FileType::symlink;
      node.target = path;
      co_await files.make_node(node);
    } else if (choice == 3) {
      co_await files.link((co_await files.resolve(pick(false))).id, node.parent, node.name, node.caller);
    } else {
      co_await write((co_await files.create_file(node, client::OpenFlags(true, true))).handle);
    }
    tree[path].type = node.type;
    co_return Result<void>();
  }

  Task<Result<void>> change_one() {
    const std::string directory = pick(true);
    client::NewNode node{.name = fmt::format("n{}", random.between(0, 11)), .mode = 0755};
    node.parent = (co_await files.resolve(directory)).id;
    const u64 choice = random.between(0, 11);
    if (choice < 4) co_return co_await add(node, directory + "/" + node.name).result();

    const std::string path = "/" + pick(choice >= 7 && random.between(0, 2) == 0);
    const client::Inode inode = co_await files.resolve(path);
    const InodeId parent = (co_await files.resolve(path.substr(0, path.rfind('/')))).id;
    client::RenameRequest move{parent, path.substr(path.rfind('/') + 1), node.parent, node.name};
    if (tree.contains(directory.empty() ? node.name : directory + "/" + node.name) && random.coin())
      move.mode = meta::RenameMode::exchange;
    client::AttributeChange change;
    if (choice < 7 && inode.type != FileType::regular) co_return Result<void>();
    if (choice < 6) co_await write((co_await files.open(inode.id, client::OpenFlags(true, true))).handle);
    if (choice == 6) change.size = random.coin() ? 0 : random.between(0, 70'000);
    if (choice == 7 && inode.type != FileType::symlink) change.mode = 0700 + random.between(0, 077);
    if (change.size || change.mode) co_await files.set_attributes(inode.id, change);
    if (choice == 8)
      co_await files.set_xattr(inode.id, "user." + node.name, Buffer::copy_of(path), meta::XattrMode::set);
    if (choice == 9) co_await files.rename(move);
    if (choice >= 10) {
      auto step = inode.type == FileType::directory
                      ? files.remove_directory(parent, move.old_name, node.caller)
                      : files.unlink(parent, move.old_name, node.caller);
      co_await std::move(step);
    }
    co_return Result<void>();
  }

  client::FileSystem& files;
  FileTree tree;
  sim::RandomStream random;
  std::vector<client::HandleId> open;
};

}  // namespace

Task<Result<FileTree>> read_tree(client::FileSystem* files, InodeId top) {
  FileTree tree;
  std::map<InodeId, std::string> first_names;
  std::map<std::string, client::Inode> waiting;
  waiting[""] = co_await files->get_attributes(top);
  while (!waiting.empty()) {
    const auto [path, inode] = *waiting.begin();
    waiting.erase(waiting.begin());
    tree[path] = co_await read_tree_entry(files, inode);
    tree[path].first_name = first_names.try_emplace(inode.id, path).first->second;
    if (inode.type != FileType::directory) continue;
    const client::HandleId handle = co_await files->open_directory(inode.id);
    for (u64 cookie = 0;;) {
      const client::DirectoryPage page = co_await files->read_directory(handle, cookie, path.size() % 2 == 0);
      if (page.entries.empty()) break;
      cookie = page.entries.back().cookie;
      for (const client::DirectoryEntry& entry : page.entries)
        waiting[path.empty() ? entry.name : path + "/" + entry.name] =
            co_await files->lookup(inode.id, entry.name);
    }
    files->release_directory(handle);
  }
  co_return tree;
}

Task<Result<std::vector<client::HandleId>>> change_tree(client::FileSystem* files, FileTree tree,
                                                        sim::RandomStream random) {
  constexpr std::array kRefusals{Errc::not_found,     Errc::exists,          Errc::not_empty,
                                 Errc::not_directory, Errc::is_directory,    Errc::would_loop,
                                 Errc::not_permitted, Errc::invalid_argument};
  TreeChanger changer{*files, std::move(tree), random, {}};
  for (u64 left = changer.random.between(4, 24); left != 0; --left) {
    const Result<void> done = co_await changer.change_one().result();
    if (!done && std::ranges::count(kRefusals, done.error().code) == 0) co_return fail(done.error());
  }
  co_return changer.open;
}

}  // namespace claudefs::simulator
