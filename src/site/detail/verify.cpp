// Compares the trees of two sites by walking both.
#include "site/admin.h"
#include "site/detail/replica.h"

namespace claudefs::site {
namespace {

constexpr std::size_t kMaxDifferences = 1000, kDirectoriesAtOnce = 32, kFilesAtOnce = 256;
constexpr u64 kChecksumBytes = 32 << 20;

class Verifier {
 public:
  Verifier(const Admin& admin, u64 link, IdMap ids, bool with_content,
           std::function<void(const Verified&)> progress)
      : admin_(admin),
        link_(link),
        ids_(std::move(ids)),
        with_content_(with_content),
        progress_(std::move(progress)),
        memory_(admin.env.executor(), kChecksumBytes) {}

  Task<Result<Verified>> run() {
    for (directories_.emplace_back(); !directories_.empty();) {
      std::vector<Task<Result<void>>> calls;
      for (; !directories_.empty() && calls.size() < kDirectoriesAtOnce; directories_.pop_back())
        calls.push_back(compare_directory(std::move(directories_.back())));
      co_await run_all(&admin_.env, std::move(calls));
    }
    std::ranges::sort(report_.differences, {}, &Verified::Difference::path);
    co_return std::move(report_);
  }

 private:
  using Entry = ListFiles::Entry;
  using Entries = std::map<std::string, Entry>;
  struct Directory {
    std::string path;
    InodeId here, there;
  };

  template <class M>
  Task<Result<typename M::Reply>> ask(bool remote, M request) {
    // A long comparison outlasts a new leader or connection.
    for (const runtime::Instant deadline = admin_.env.now() + 30s;;
         co_await admin_.env.executor().sleep(1s)) {
      Result<Buffer> reply =
          co_await admin_.ask(AskSite(link_, remote, M::kMethod, wire::encode(request))).result();
      if (reply || reply.error().code != Errc::not_configured || admin_.env.now() > deadline)
        co_return wire::decode<typename M::Reply>(co_await std::move(reply));
    }
  }

  Task<Result<Entries>> list(bool remote, InodeId directory) {
    Entries all;
    ListFiles request{directory};
    do {
      ListFiles::Reply page = co_await ask(remote, request);
      all.merge(page.entries);
      request.cookie = page.next;
    } while (request.cookie != 0);
    co_return all;
  }

  void note(const std::string& path, std::string what) {
    if (report_.different++ < kMaxDifferences)
      report_.differences.push_back({path.empty() ? "/" : path, std::move(what)});
  }

  Result<void> note_error(const std::string& path, const Error& error) {
    if (error.code == Errc::not_configured || error.code == Errc::unavailable ||
        error.code == Errc::timed_out)
      return fail(error);
    const bool is_race =
        error.code == Errc::conflict || error.code == Errc::stale || error.code == Errc::moved;
    note(path, is_race ? "is being changed" : "cannot be read: " + printable(error.to_string()));
    return {};
  }

  std::string difference(const Entry& here, const Entry& there) {
    if (here.object.empty() || there.object.empty()) return "is being changed";
    Object theirs = there.object, ours = here.object;
    ids_.translate(theirs, IdMap::To::local);
    ids_.translate(ours, IdMap::To::remote);
    const std::map<std::string, std::string> names{{kContent, "type, size or target"},
                                                   {kMode, "mode"},
                                                   {kOwner, "owner"},
                                                   {kGroup, "group"},
                                                   {kMtime, "mtime"}};
    for (const Object* side : {&ours, &theirs})
      for (const auto& [key, field] : *side)
        if (field_of(here.object, key) != field_of(theirs, key) &&
            field_of(ours, key) != field_of(there.object, key))
          return "differs in " + (names.contains(key) ? names.at(key) : "extended attributes");
    if (is_directory(ours) || (here.links == 1 && there.links == 1)) return {};
    const InodeId twin = twins_.try_emplace(here.file.inode, there.file.inode).first->second;
    return here.links == there.links && twin == there.file.inode ? "" : "differs in hard links";
  }

  Task<Result<void>> compare_content(std::string path, Entry here, Entry there) {
    const u64 size = content_of(here.object).size;
    bool same = !here.checksum || !there.checksum || here.checksum == there.checksum;
    for (u64 offset = here.checksum && there.checksum ? size : 0; same && offset < size;) {
      const auto memory =
          co_await memory_.acquire(std::clamp(size, kChecksumBytes / kFilesAtOnce, kWindowBytes));
      const Result<Checksum::Reply> own = co_await ask(false, Checksum(here.file, offset)).result();
      const Result<Checksum::Reply> other = co_await ask(true, Checksum(there.file, offset)).result();
      if (!own || !other) co_return note_error(path, own ? other.error() : own.error());
      same = own->hash == other->hash;
      offset = std::max(offset + kWindowBytes, std::min(own->next, other->next));
      progress_(report_);
    }
    report_.bytes += size;
    if (!same) note(path, "differs in content");
    co_return Result<void>();
  }

  Task<Result<void>> compare_directory(Directory directory) {
    const Result<Entries> here = co_await list(false, directory.here).result();
    const Result<Entries> there = co_await list(true, directory.there).result();
    if (!here || !there) co_return note_error(directory.path, here ? there.error() : here.error());
    for (const auto& [name, entry] : *there)
      if (!here->contains(name)) note(directory.path + "/" + name, "is only at the other site");
    std::vector<Task<Result<void>>> files;
    for (const auto& [name, entry] : *here) {
      const std::string path = name.empty() ? "" : directory.path + "/" + name;
      const auto other = there->find(name);
      const std::string what =
          other == there->end() ? "is only at this site" : difference(entry, other->second);
      ++report_.files;
      if (!what.empty()) note(path, what);
      if (other != there->end() && is_directory(entry.object) && is_directory(other->second.object))
        directories_.push_back({path, entry.file.inode, other->second.file.inode});
      else if (what.empty() && with_content_)
        files.push_back(compare_content(path, entry, other->second));
      if (files.size() == kFilesAtOnce)
        co_await run_all(&admin_.env, std::exchange(files, std::vector<Task<Result<void>>>()));
    }
    progress_(report_);
    co_return co_await run_all(&admin_.env, std::move(files)).result();
  }

  const Admin& admin_;
  const u64 link_;
  const IdMap ids_;
  const bool with_content_;
  const std::function<void(const Verified&)> progress_;
  runtime::Semaphore memory_;
  std::vector<Directory> directories_;
  std::map<InodeId, InodeId> twins_;
  Verified report_;
};

}  // namespace

Task<Result<Verified>> Admin::verify(u64 link, bool with_content,
                                     std::function<void(const Verified&)> progress) const {
  const IdMap ids = (co_await load_catalog(&router)).pairs[link].ids;
  co_return co_await Verifier(*this, link, ids, with_content, std::move(progress)).run().result();
}

}  // namespace claudefs::site
