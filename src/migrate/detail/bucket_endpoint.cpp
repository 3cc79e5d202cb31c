// A directory is a prefix that ends with a slash.
#include <set>

#include "migrate/detail/bucket_object.h"
#include "migrate/detail/bucket_replies.h"
#include "migrate/endpoints.h"
#include "runtime/sync.h"

namespace claudefs::migrate {
namespace {

constexpr std::size_t kListingReplyMax = 16_MiB;

Task<Result<BucketPage>> list_keys(objects::S3Client& client, std::string prefix, std::string token,
                                   int count) {
  objects::S3Query query{{"list-type", "2"},
                         {"delimiter", "/"},
                         {"encoding-type", "url"},
                         {"prefix", prefix},
                         {"max-keys", std::to_string(count)}};
  if (!token.empty()) query.emplace("continuation-token", std::move(token));
  const runtime::HttpRequest request{.method = "GET", .reply_most = kListingReplyMax};
  const runtime::HttpReply reply = co_await client.request("", std::move(query), request);
  co_return parse_bucket_page(reply.body.text());
}

// The first object or prefix that begins with `prefix`. A page may be empty and yet not the last.
Task<Result<std::optional<Entry>>> first_key(objects::S3Client& client, std::string prefix) {
  for (std::string token;;) {
    BucketPage page = co_await list_keys(client, prefix, token, 1);
    if (!page.entries.empty()) co_return std::optional(std::move(page.entries.front()));
    if (page.next.empty()) co_return std::optional<Entry>();
    token = std::move(page.next);
  }
}

class BucketFolder final : public Folder {
 public:
  BucketFolder(runtime::Executor& executor, objects::S3Client& client, std::string bucket, std::string prefix)
      : executor_(executor),
        client_(client),
        bucket_(std::move(bucket)),
        prefix_(std::move(prefix)),
        loading_(executor) {}

  Task<Result<std::vector<Entry>>> list() override {
    std::vector<Entry> entries;
    while (entries.empty() && token_) {
      BucketPage page = co_await list_keys(client_, prefix_, *token_, 1000);
      token_ = page.next.empty() ? std::nullopt : std::optional(page.next);
      entries = relative(std::move(page.entries));
      mark_clashes(entries);
    }
    co_return entries;
  }
  Task<Result<Entry>> stat(std::string name) override {
    if (name == ".") co_return prefix_entry(name);
    co_await load_first_page();
    if (const auto found = first_page_->find(name); found != first_page_->end()) co_return found->second;
    if (!has_more_) co_return fail(Errc::not_found, "no such object");
    co_return co_await stat_uncached(std::move(name)).result();
  }
  Task<Result<Entry>> stat_uncached(std::string name) override {
    if (name == ".") co_return prefix_entry(name);
    std::optional<Entry> object = co_await first_key(client_, prefix_ + name);
    if (object && object->name == prefix_ + name) co_return relative({std::move(*object)}).front();
    if (co_await first_key(client_, prefix_ + name + "/")) co_return prefix_entry(name);
    co_return fail(Errc::not_found, "no such object");
  }
  Task<Result<Xattrs>> read_xattrs(Entry) override { co_return Xattrs(); }
  Task<Result<std::optional<meta::Time>>> recorded_time(Entry object) override {
    const runtime::HttpRequest request{.method = "HEAD"};
    const auto reply = co_await client_.request(prefix_ + object.name, {}, request).result();
    if (reply) co_return parse_mtime(reply->field(kMtimeHeader));
    // An account for backups may be unable to read.
    if (is_retryable(reply.error().code)) co_return fail(reply.error());
    co_return std::optional<meta::Time>();
  }
  Task<Result<std::unique_ptr<Folder>>> open(Entry directory) override {
    co_return std::make_unique<BucketFolder>(executor_, client_, bucket_, prefix_of(directory.name));
  }
  Task<Result<std::unique_ptr<Reader>>> read(Entry file) override {
    co_return object_reader(client_, prefix_ + file.name, file);
  }
  Task<Result<std::unique_ptr<Writer>>> create(std::string name, meta::Inode like) override {
    co_return object_writer(
        client_, prefix_ + name,
        {.name = name, .inode = {.size = like.size, .modified = like.modified}, .xattrs = Xattrs()});
  }
  Task<Result<Entry>> make(std::string name, meta::Inode) override { co_return prefix_entry(name); }
  Task<Result<void>> remove(Entry entry) override {  // of a prefix: its marker, if it has one
    const runtime::HttpRequest request{.method = "DELETE"};
    const auto reply =
        co_await client_.request(prefix_ + entry.name + (entry.is_directory() ? "/" : ""), {}, request)
            .result();
    if (!reply && reply.error().code != Errc::not_found) co_return fail(reply.error());
    co_return Result<void>();
  }
  Task<Result<std::unique_ptr<Writer>>> reopen(Entry) override { co_return fail(Errc::unsupported); }
  Task<Result<void>> change(Entry, Change) override { co_return fail(Errc::unsupported); }
  Task<Result<void>> link(InodeId, std::string, std::string) override { co_return fail(Errc::unsupported); }
  Task<Result<void>> rename(std::string, std::string) override { co_return fail(Errc::unsupported); }

 private:
  std::string prefix_of(const std::string& name) const {
    return name == "." ? prefix_ : prefix_ + name + "/";
  }
  Entry prefix_entry(const std::string& name) const {
    return {.name = name,
            .inode = {.type = FileType::directory},
            .xattrs = Xattrs(),
            .prefix = bucket_ + "/" + prefix_of(name)};
  }

  // One request then answers stat() for all names of a small directory.
  Task<Result<void>> load_first_page() {
    const runtime::Mutex::Guard alone = co_await loading_.lock();
    if (first_page_) co_return Result<void>();
    BucketPage page = co_await list_keys(client_, prefix_, "", 1000);
    has_more_ = !page.next.empty();
    first_page_.emplace();
    for (Entry& entry : relative(std::move(page.entries))) first_page_->try_emplace(entry.name, entry);
    co_return Result<void>();
  }

  // Keys are any text, and must not lead out of the destination.
  std::vector<Entry> relative(std::vector<Entry> entries) const {
    std::erase_if(entries,
                  [this](const Entry& entry) { return entry.name == prefix_ && entry.inode.size == 0; });
    for (Entry& entry : entries) {
      std::string& name = entry.name;
      const bool is_below = name.starts_with(prefix_);
      if (entry.is_directory()) entry.prefix = bucket_ + "/" + name;
      if (is_below) name.erase(0, prefix_.size());
      if (entry.is_directory() && name.ends_with('/')) name.pop_back();
      entry.xattrs.emplace();
      if (!is_below || name.empty() || name == "." || name == ".." || name.contains('/') ||
          name.contains('\0'))
        entry.error = Error{Errc::invalid_argument, "this key cannot be the path of a file; use --exclude"};
    }
    return entries;
  }

  void mark_clashes(std::vector<Entry>& page) {
    std::string last;
    for (Entry& entry : page) {
      last = std::max(last, entry.name);
      if (!entry.is_directory())
        objects_.insert(entry.name);
      else if (objects_.contains(entry.name))
        entry.error = Error{Errc::exists, "the bucket has both an object and a prefix of this name"};
    }
    // Keys come in order, so on later pages only these can still have a prefix of their name.
    std::erase_if(objects_,
                  [&last](const std::string& name) { return !last.empty() && !last.starts_with(name); });
  }

  runtime::Executor& executor_;
  objects::S3Client& client_;
  const std::string bucket_, prefix_;
  std::optional<std::string> token_ = "";  // empty: the listing has ended
  std::set<std::string> objects_;
  runtime::Mutex loading_;
  std::optional<std::map<std::string, Entry>> first_page_;
  bool has_more_ = false;
};

class BucketEndpoint final : public Endpoint {
 public:
  BucketEndpoint(runtime::Env& env, objects::S3Client& client, std::string bucket)
      : env_(env), client_(client), bucket_(std::move(bucket)) {}

  Task<Result<std::unique_ptr<Folder>>> open(std::string path, bool create) override {
    while (path.starts_with('/')) path.erase(0, 1);
    if (path == ".") path.clear();
    if (!path.empty() && !path.ends_with('/')) path += '/';
    if (("/" + path).contains("/./") || ("/" + path).contains("/../"))
      co_return fail(Errc::invalid_argument, "leave out the components '.' and '..'");
    // A mistyped source must not look like an empty one.
    if (!co_await first_key(client_, path))
      if (!create && !path.empty()) co_return fail(Errc::not_found, "no object has this prefix");
    co_return std::make_unique<BucketFolder>(env_.executor(), client_, bucket_, path);
  }
  Task<Result<void>> sync() override { co_return Result<void>(); }
  meta::Caller caller() const override { return {}; }
  bool is_posix() const override { return false; }

 private:
  runtime::Env& env_;
  objects::S3Client& client_;
  const std::string bucket_;
};

}  // namespace

std::unique_ptr<Endpoint> bucket_endpoint(runtime::Env& env, objects::S3Client& client, std::string bucket) {
  return std::make_unique<BucketEndpoint>(env, client, std::move(bucket));
}

}  // namespace claudefs::migrate
