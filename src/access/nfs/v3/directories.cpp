#include "access/nfs/v3/verbs.h"

namespace claudefs::access::nfs::v3 {
namespace {

// What clients see as cookies: 1 is behind ".", 2 is behind "..", then come the servers' cookies + 2. They
// stay right whatever changes in the directory, so the verifier is always zero, and no client has to begin
// anew.
constexpr u64 kDot = 1, kDotDot = 2, kFirst = 2;
constexpr std::size_t kFrame = 128;  // of an answer beside its entries
constexpr std::size_t kAnswerMost = 1 << 20;

struct Entry {
  u64 file = 0;
  std::string name;
  u64 cookie = 0;
  static auto fields(auto& self) { return field_list(self.file, self.name, self.cookie); }
};
struct EntryPlus {
  Entry entry;
  std::optional<Attributes> attributes;
  std::optional<Buffer> handle;
  static auto fields(auto& self) { return field_list(self.entry, self.attributes, self.handle); }
};

template <class T>
std::size_t size_of(const T& value) {
  XdrWriter out;
  out.put(value);
  return out.size();
}

// Entries until an answer is full.
template <class T>
struct Page {
  std::size_t names_left, left;  // bytes
  Chain<T> entries;
  bool add(T entry, std::size_t names) {
    const std::size_t size = size_of(entry) + 4;
    if (size > left || names > names_left) return false;
    left -= size;
    names_left -= names;
    entries.items.push_back(std::move(entry));
    return true;
  }
};

Entry entry_of(const client::DirectoryEntry& entry) {
  return {entry.inode.value, entry.name, entry.cookie + kFirst};
}

bool add(Context&, const Target&, Page<Entry>& page, Entry entry, const std::optional<client::Inode>&) {
  return page.add(std::move(entry), 0);
}
bool add(Context& context, const Target& directory, Page<EntryPlus>& page, Entry entry,
         const std::optional<client::Inode>& inode) {
  EntryPlus out;
  const std::size_t names = size_of(entry);
  out.entry = std::move(entry);
  if (inode) {
    out.attributes = attributes_of(Target{directory.share, *inode, {}});
    out.handle = context.handle_of(*directory.share, *inode);
  }
  return page.add(std::move(out), names);
}

// Returns whether the directory ends with this page.
template <class T>
Task<Result<bool>> fill(Context* context, const Target* directory, client::HandleId handle, u64 cookie,
                        Page<T>* page) {
  const InodeId self = directory->inode.id;
  const InodeId above =
      directory->is_top() || directory->inode.parent == InodeId{} ? self : directory->inode.parent;
  if (cookie < kDot && !add(*context, *directory, *page, {self.value, ".", kDot}, directory->inode))
    co_return false;
  if (cookie < kDotDot && !add(*context, *directory, *page, {above.value, "..", kDotDot}, std::nullopt))
    co_return false;
  u64 after = cookie > kFirst ? cookie - kFirst : 0;
  for (;;) {
    const client::DirectoryPage more =
        co_await directory->files().read_directory(handle, after, std::is_same_v<T, EntryPlus>);
    if (more.entries.empty()) co_return true;
    for (const client::DirectoryEntry& entry : more.entries)
      if (!add(*context, *directory, *page, entry_of(entry), entry.attributes)) co_return false;
    after = more.entries.back().cookie;
  }
}

template <class T>
Told list(Context* context, Target directory, u64 cookie, Page<T> page) {
  if (directory.inode.type != client::FileType::directory) co_return fail(Errc::not_directory);
  co_await context->check(directory, meta::kMayRead);
  const client::HandleId handle =
      co_await directory.files().open_directory(directory.inode.id, directory.caller);
  const Result<bool> end = co_await fill(context, &directory, handle, cookie, &page).result();
  directory.files().release_directory(handle);
  if (!end) co_return fail(end.error());
  if (!*end && page.entries.items.empty())
    co_return fail(Errc::out_of_range, "no entry fits into the answer");
  XdrWriter out = success();
  out.put(attributes_of(directory));
  out.put(Verifier{});
  out.put(page.entries);
  out.put(*end);
  co_return out;
}

std::size_t room(u32 count) {
  const std::size_t most = std::min<std::size_t>(count, kAnswerMost);
  return most > kFrame ? most - kFrame : 0;
}

}  // namespace

Told read_directory(Context& context, Asked<ReadDirectory> asked) {
  return list<Entry>(&context, std::move(asked.target), asked.args.cookie,
                     {kAnswerMost, room(asked.args.count), {}});
}

Told read_directory_plus(Context& context, Asked<ReadDirectoryPlus> asked) {
  return list<EntryPlus>(&context, std::move(asked.target), asked.args.cookie,
                         {asked.args.names_count, room(asked.args.count), {}});
}

}  // namespace claudefs::access::nfs::v3
