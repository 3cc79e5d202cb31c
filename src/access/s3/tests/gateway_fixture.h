// A gateway over a cluster in memory, called without a network.
#pragma once

#include <gtest/gtest.h>

#include "access/s3/detail/digest.h"
#include "access/s3/detail/signature.h"
#include "access/s3/detail/text.h"
#include "access/s3/detail/xml.h"
#include "access/s3/gateway.h"
#include "base/percent_encode.h"
#include "client/tests/fake_cluster.h"
#include "meta/level.h"
#include "sim/run.h"

namespace claudefs::access::s3 {

struct Answer {
  unsigned status = 0;
  http::Fields headers;
  std::string body;
};

class S3Gateway : public ::testing::Test, public Volumes {
 public:
  void SetUp() override {
    ok(cluster.router.call_raw(ShardId{0}, meta::SetLevel::kKind, {}, wire::encode(meta::SetLevel{3})));
    files = cluster.mount(node, {.names = client::NameSync::sync});
    ok(files->start());
    tree.emplace(*files, files->volume().root);
    catalog.emplace(node, *files, "secret");
    ok(catalog->start());
    ok(tree->make_directory("data", {}));
    add_bucket("data", "data");
    key = ok(catalog->add_key({}));
    gateway = Gateway::create(node, *catalog, *this, {});
  }
  void TearDown() override {
    EXPECT_TRUE(sim::run(world, node, gateway->stop()));
    EXPECT_TRUE(sim::run(world, node, catalog->stop()));
    EXPECT_EQ(files->open_files(), 0u);
    ok(files->stop());
  }
  Task<Result<client::FileSystem*>> open(std::string, VolumeId) override { co_return files.get(); }
  Task<Result<bool>> nodes_encrypt() override { co_return are_nodes_encrypted; }
  Task<Result<bool>> is_paired(client::FileSystem&) override { co_return is_volume_paired; }

  template <class T>
  T ok(Task<Result<T>> task) {
    return sim::run(world, node, std::move(task), std::chrono::hours(1)).value().value();
  }
  static Task<Result<Buffer>> piece(std::string bytes) { co_return Buffer::adopt(std::move(bytes)); }

  http::Request signed_request(std::string method, std::string name, http::Fields query, std::string body) {
    return signed_request(node, key, method, name, query, body);
  }
  static http::Request signed_request(runtime::Env& node, const AccessKey& key, std::string method,
                                      std::string name, http::Fields query, std::string body,
                                      http::Fields headers = {}) {
    http::Request request{.method = method, .path = "/data/" + name, .query = query};
    request.raw_path = percent_encode(request.path, "/");
    Claim claim{.signed_at = seconds_of(node.wall_now())};
    claim.scope = amz_date(claim.signed_at).substr(0, 8) + "/r/s3/aws4_request";
    std::string parameters;
    for (const auto& [parameter, value] : query)
      parameters += (parameters.empty() ? "" : "&") + parameter + "=" + percent_encode(value);
    headers["host"] = "h";
    std::string lines, names;
    for (const auto& [header, value] : headers) {
      lines += fmt::format("{}:{}\n", header, value);
      names += (names.empty() ? "" : ";") + header;
    }
    const std::string signature =
        ChunkSigner(claim, key.secret)
            .sign_request(fmt::format("{}\n{}\n{}\n{}\n{}\nUNSIGNED-PAYLOAD", method, request.raw_path,
                                      parameters, lines, names));
    request.headers = {
        {"date", http_date(claim.signed_at)},
        {"content-length", std::to_string(body.size())},
        {"x-amz-content-sha256", "UNSIGNED-PAYLOAD"},
        {"authorization", fmt::format("AWS4-HMAC-SHA256 Credential={}/{}, SignedHeaders={}, Signature={}",
                                      key.name, claim.scope, names, signature)}};
    request.headers.merge(headers);
    request.body = [body]() mutable { return piece(std::exchange(body, "")); };
    return request;
  }
  Answer call(std::string method, std::string name, http::Fields query = {}, std::string body = "",
              http::Fields headers = {}) {
    return send(signed_request(node, key, method, name, query, body, headers));
  }
  Answer call_as(const AccessKey& user, std::string method, std::string name, http::Fields query = {},
                 std::string body = "", http::Fields headers = {}) {
    return send(signed_request(node, user, method, name, query, body, headers));
  }
  void add_bucket(std::string name, std::string directory) {
    const Place place{"default", VolumeId{1}, std::move(directory)};
    ok(catalog->add_bucket(
        {.name = std::move(name), .place = place, .directory = ok(claim_directory(*files, place))}));
  }
  AccessKey add_user(u32 uid) { return ok(catalog->add_key({.caller = {uid, uid, {}}})); }
  // Of a path in the bucket. Empty: it does not exist.
  std::optional<client::Inode> stat(const std::string& name) {
    const Result<client::Inode> found = sim::run(world, node, tree->stat("data/" + name, {})).value();
    return found ? std::optional(*found) : std::nullopt;
  }
  void replace_bucket_directory() {
    ok(tree->rename("data", "former", {}));
    ok(tree->make_directory("data", {}));
  }
  void chmod(const std::string& name, u16 mode) { ok(tree->set_attributes("data/" + name, {.mode = mode})); }
  // The keys and common prefixes of one page, separated by spaces.
  std::string listed(const AccessKey& user, http::Fields query = {}) {
    const Answer answer = call_as(user, "GET", "", query);
    if (answer.status != 200) return std::to_string(answer.status);
    const XmlElement page =
        parse_xml(answer.body, query.contains("versions") ? "ListVersionsResult" : "ListBucketResult")
            .value();
    std::string out;
    for (const XmlElement& row : page.children)
      if (const std::string name = row.text_of("Key") + row.text_of("Prefix"); !name.empty())
        out += (out.empty() ? "" : " ") + name;
    return out;
  }
  // As one part of a multipart upload.
  Answer copy_in_parts(const AccessKey& user, const std::string& from, const std::string& to,
                       http::Fields headers = {}) {
    Answer begun = call_as(user, "POST", to, {{"uploads", ""}}, "", std::move(headers));
    if (begun.status != 200) return begun;
    const std::string id = parse_xml(begun.body, "InitiateMultipartUploadResult")->text_of("UploadId");
    Answer part = call_as(user, "PUT", to, {{"uploadId", id}, {"partNumber", "1"}}, "",
                          {{"x-amz-copy-source", "data/" + from}});
    if (part.status != 200) return part;
    return call_as(user, "POST", to, {{"uploadId", id}},
                   fmt::format("<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{}</ETag></"
                               "Part></CompleteMultipartUpload>",
                               parse_xml(part.body, "CopyPartResult")->text_of("ETag")));
  }
  Answer send(http::Request request) {
    const http::Response response =
        sim::run(world, node, gateway->handle(std::move(request)), std::chrono::hours(1)).value();
    return {response.status,
            {response.headers.begin(), response.headers.end()},
            response.stream ? ok(http::read_all(response.stream)) : std::string(response.body.text())};
  }
  void set_versioning(Versioning state) {
    ok(catalog->update_bucket("data", [state](Bucket& bucket) { bucket.versioning = state; }));
  }

  sim::World world{1};
  sim::Node& node = world.add_node("gateway");
  client::testing::FakeCluster cluster{node};
  std::unique_ptr<client::FileSystem> files;
  std::optional<path::Tree> tree;
  std::optional<Catalog> catalog;
  std::unique_ptr<Gateway> gateway;
  AccessKey key;
  bool are_nodes_encrypted = true, is_volume_paired = false;
};

}  // namespace claudefs::access::s3
