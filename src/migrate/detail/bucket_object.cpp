#include "migrate/detail/bucket_object.h"

#include <fmt/format.h>

#include "migrate/detail/bucket_replies.h"

namespace claudefs::migrate {
namespace {

constexpr u64 kPartBytesMin = 8_MiB;
constexpr u64 kPartsMax = 10'000;  // of one upload, in S3

class ObjectReader final : public Reader {
 public:
  ObjectReader(objects::S3Client& client, std::string key, Entry listed)
      : client_(client), key_(std::move(key)), listed_(std::move(listed)) {}

  Task<Result<Piece>> read(u64 offset) override {
    const u64 size = listed_.inode.size;
    if (offset >= size) co_return Piece{size, {}};
    const u64 length = std::min(kPartBytesMin, size - offset);
    runtime::HttpRequest request{.method = "GET", .reply_most = std::max<u64>(length, 64_KiB)};
    if (length != size)
      request.fields.push_back({"range", fmt::format("bytes={}-{}", offset, offset + length - 1)});
    const Result<runtime::HttpReply> got = co_await client_.request(key_, {}, std::move(request)).result();
    // The object has become too short for the range, or too long for the reply.
    if (!got && (got.error().code == Errc::out_of_range || got.error().code == Errc::too_big))
      co_return fail(file_changed());
    if (!got) co_return fail(got.error());
    const runtime::HttpReply& reply = *got;
    const auto unquoted = [](std::string_view tag) {
      return tag.starts_with('"') ? tag.substr(1, tag.size() - 2) : tag;
    };
    if (reply.body.size() != length || (length != size && reply.status != 206) ||
        (!listed_.etag.empty() && unquoted(reply.field("etag")) != unquoted(listed_.etag)))
      co_return fail(file_changed());
    co_return Piece{offset, reply.body};
  }
  Task<void> close() override { co_return; }

 private:
  objects::S3Client& client_;
  const std::string key_;
  const Entry listed_;
};

class ObjectWriter final : public Writer {
 public:
  ObjectWriter(objects::S3Client& client, std::string key, Entry entry)
      : client_(client),
        key_(std::move(key)),
        entry_(std::move(entry)),
        part_bytes_(std::max(kPartBytesMin, entry_.inode.size / kPartsMax + 1)) {}
  const Entry& entry() const override { return entry_; }

  Task<Result<void>> write(Piece piece) override {
    co_await truncate(piece.offset);
    co_return co_await append(std::move(piece.data)).result();
  }
  Task<Result<void>> truncate(u64 size) override {
    const Buffer zeros = Buffer::zeros(std::min(kPieceBytes, size - std::min(size, size_)));
    while (size_ < size) co_await append(zeros.slice(0, std::min<u64>(zeros.size(), size - size_)));
    co_return Result<void>();
  }
  Task<Result<void>> sync() override { co_return Result<void>(); }
  Task<Result<void>> close(bool complete) override {
    Result<void> done;
    if (complete) done = co_await finish().result();
    if ((!complete || !done) && !upload_.empty()) (void)co_await send("DELETE", upload_, {}).result();
    co_return done;
  }

 private:
  Task<Result<runtime::HttpReply>> send(std::string method, objects::S3Query query,
                                        std::vector<Buffer> body) {
    runtime::HttpRequest request{.method = std::move(method), .body = std::move(body)};
    if (upload_.empty()) request.fields.push_back({kMtimeHeader, format_mtime(entry_.inode.modified)});
    return client_.request(key_, std::move(query), std::move(request));
  }

  // Some stores want all parts but the last to be equal.
  Task<Result<void>> append(Buffer data) {
    while (!data.empty()) {
      if (size_ == (parts_ + 1) * part_bytes_) co_await send_part();
      const u64 length = std::min<u64>(data.size(), (parts_ + 1) * part_bytes_ - size_);
      pending_.push_back(data.slice(0, length));
      data = data.slice(length);
      size_ += length;
    }
    co_return Result<void>();
  }

  Task<Result<void>> send_part() {
    if (upload_.empty()) {
      const objects::S3Query begin{{"uploads", ""}};
      const runtime::HttpReply reply = co_await send("POST", begin, {});
      upload_.emplace("uploadId",
                      co_await find_element(reply.body.text(), "/InitiateMultipartUploadResult/UploadId"));
    }
    objects::S3Query query = upload_;
    query.emplace("partNumber", std::to_string(++parts_));
    const runtime::HttpReply reply = co_await send("PUT", std::move(query), std::exchange(pending_, {}));
    manifest_ += fmt::format("<Part><PartNumber>{}</PartNumber><ETag>", parts_);
    for (const char each : reply.field("etag"))
      manifest_ += each == '<' || each == '&' ? fmt::format("&#{};", int{each}) : std::string(1, each);
    manifest_ += "</ETag></Part>";
    co_return Result<void>();
  }

  Task<Result<void>> finish() {
    if (upload_.empty()) {
      co_await send("PUT", {}, std::move(pending_));
      co_return Result<void>();
    }
    co_await send_part();
    std::vector<Buffer> body{
        Buffer::copy_of("<CompleteMultipartUpload>" + manifest_ + "</CompleteMultipartUpload>")};
    const runtime::HttpReply reply = co_await send("POST", upload_, std::move(body));
    // S3 may report a failure with status 200.
    co_await find_element(reply.body.text(), "/CompleteMultipartUploadResult");
    co_return Result<void>();
  }

  objects::S3Client& client_;
  const std::string key_;
  const Entry entry_;
  const u64 part_bytes_;
  u64 size_ = 0, parts_ = 0;
  std::vector<Buffer> pending_;
  objects::S3Query upload_;  // names the multipart upload, once it has begun
  std::string manifest_;
};

}  // namespace

std::unique_ptr<Reader> object_reader(objects::S3Client& client, std::string key, Entry listed) {
  return std::make_unique<ObjectReader>(client, std::move(key), std::move(listed));
}

std::unique_ptr<Writer> object_writer(objects::S3Client& client, std::string key, Entry entry) {
  return std::make_unique<ObjectWriter>(client, std::move(key), std::move(entry));
}

}  // namespace claudefs::migrate
