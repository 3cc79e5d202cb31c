#include "manage/core/store_test.h"

#include <algorithm>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

namespace claudefs::manage {
namespace {

using objects::ObjectStore;
using runtime::Task;

// Content that no store can have seen before.
Buffer noise(runtime::Random& random, u64 size) {
  Buffer out = Buffer::allocate(size);
  random.fill_secret(out.mutable_span());
  return out;
}

class StoreTest {
 public:
  StoreTest(runtime::Env& env, ObjectStore& store, u64 size, std::vector<StoreStep>& passed)
      : env_(env), store_(store), content_(noise(env.random(), size)), passed_(passed) {
    name_ = fmt::format("claudefs-test-{:016x}", env.random().next());
  }
  Task<Result<void>> run() {
    const Result<void> done = co_await try_all().result();
    if (!done && written_) (void)co_await store_.remove(name_).result();
    co_return done;
  }

 private:
  Task<Result<void>> try_all() {
    begin();
    co_await store_.put(name_, {content_});
    written_ = true;
    pass("write an object", content_.size());
    co_await compare(0, content_.size(), "read it back");
    co_await compare(content_.size() / 2, std::min(kStoreTestLeast, content_.size() / 2),
                     "read a piece of it");
    begin();
    co_await store_.remove(name_);
    pass("remove it", 0);
    begin();
    const Result<Buffer> gone = co_await store_.get(name_, 0, 1).result();
    if (gone) co_return fail(Errc::corrupt, "the store still has an object that was removed");
    if (gone.error().code != Errc::not_found) co_return fail(gone.error());
    pass("find it gone", 0);
    co_return Result<void>();
  }
  Task<Result<void>> compare(u64 offset, u64 length, std::string what) {
    begin();
    const Buffer got = co_await store_.get(name_, offset, length);
    if (!(got == content_.slice(offset, length)))
      co_return fail(Errc::corrupt,
                     fmt::format("the store returns other content than was written: {}", what));
    pass(std::move(what), length);
    co_return Result<void>();
  }
  void begin() { began_ = env_.now(); }
  void pass(std::string what, u64 bytes) {
    passed_.push_back({std::move(what), bytes, std::chrono::duration<double>(env_.now() - began_).count()});
  }

  runtime::Env& env_;
  ObjectStore& store_;
  const Buffer content_;
  std::vector<StoreStep>& passed_;
  std::string name_;
  runtime::Instant began_;
  bool written_ = false;
};

// Without ListBucket, S3 answers a GET of a missing object with 403.
std::string bucket_policy(const objects::S3Options& options) {
  const std::string bucket = "arn:aws:s3:::" + options.bucket;
  const nlohmann::json on_objects = {{"Effect", "Allow"},
                                     {"Action", {"s3:GetObject", "s3:PutObject", "s3:DeleteObject"}},
                                     {"Resource", fmt::format("{}/{}*", bucket, options.prefix)}};
  const nlohmann::json on_bucket = {{"Effect", "Allow"}, {"Action", "s3:ListBucket"}, {"Resource", bucket}};
  const nlohmann::json policy = {{"Version", "2012-10-17"}, {"Statement", {on_objects, on_bucket}}};
  return policy.dump(2, ' ', false, nlohmann::json::error_handler_t::replace);
}

}  // namespace

Task<Result<void>> test_store(runtime::Env& env, StoreAccess access, u64 size,
                              std::vector<StoreStep>& passed) {
  access.options.on_delete_marker = [] {
    fmt::print(stderr,
               "Warning: this bucket keeps versions, so deleted objects still take space. Add a lifecycle "
               "rule that expires noncurrent versions and delete markers.\n");
  };
  const OpenedStore opened = co_await open_store(env, access);
  StoreTest test(env, *opened.store, size, passed);
  const Result<void> done = co_await test.run().result();
  if (!done && done.error().text.contains("AccessDenied"))
    fmt::print(stderr, "The access key needs this policy:\n{}\n", bucket_policy(access.options));
  co_return done;
}

}  // namespace claudefs::manage
