// Lists a directory without a session, so it recalls no lease and shows only what is committed.
#pragma once

#include "cluster/shard_call.h"
#include "meta/operations.h"

namespace claudefs::meta {

class DirectoryPages {
 public:
  using Page = std::vector<ReadDirectoryReply::Entry>;
  DirectoryPages(cluster::Router& router, InodeId directory, bool with_inodes)
      : router_(router), directory_(directory), request_{directory, 0, 1024, with_inodes} {}

  bool at_end() const { return at_end_; }
  // A page may be empty before the end. Errors: stale, if the directory is gone.
  runtime::Task<Result<Page>> next() {
    auto reply = co_await router_.call(request_.directory.shard(), request_).result();
    if (!reply) {
      const Errc code = reply.error().code;
      const bool is_elsewhere =
          code == Errc::moved || (code == Errc::stale && request_.directory != directory_);
      if (!is_elsewhere) co_return fail(reply.error());
      if (++misses_ > kMaxMisses) co_return fail(Errc::unavailable, "a directory is being split");
      co_await find_fragment();
      co_return Page();
    }
    misses_ = 0;
    if (!reply->entries.empty()) request_.after_cookie = reply->entries.back().cookie;
    at_end_ = reply->end && reply->range_end == 0;
    if (reply->end && !at_end_) {
      request_.after_cookie = reply->range_end - 1;
      co_await find_fragment();
    }
    co_return std::move(reply->entries);
  }

 private:
  static constexpr unsigned kMaxMisses = 1000;

  runtime::Task<Result<void>> find_fragment() {
    const ReadFragments::Reply map = co_await router_.call(directory_.shard(), ReadFragments(directory_));
    request_.directory = directory_;
    for (const Fragment& fragment : map.fragments)
      if (fragment.first <= request_.after_cookie + 1) request_.directory = fragment.inode;
    co_return Result<void>();
  }

  cluster::Router& router_;
  InodeId directory_;
  ReadDirectory request_;
  unsigned misses_ = 0;
  bool at_end_ = false;
};

}  // namespace claudefs::meta
