#include "node/wrapped_keys.h"

#include <array>

#include "base/crc32c.h"
#include "codec/sealed.h"
#include "net/next_authority.h"
#include "wire/codec.h"

namespace claudefs::node {
namespace {

constexpr u32 kMagic = 0x4b574643;  // "CFWK"
constexpr u8 kVersion = 1;
constexpr std::size_t kBeforeChecksum = 8;
constexpr std::size_t kBeforeEnvelope = 12;
constexpr const char* kInnerKey = "claudefs inner key v1";
constexpr const char* kClusterFile = "claudefs wrapped cluster file v1";

enum class OuterKey : u8 { passphrase = 1 };
struct WrappedKeys {
  net::ClusterId cluster{};
  OuterKey outer = OuterKey::passphrase;
  std::array<std::byte, 16> salt{};
  u8 log_n = 0;
  u32 r = 0;
  u32 p = 0;
  Buffer wrapped;
  Buffer content;
  net::Fingerprint authority{};
  static auto fields(auto& self) {
    return field_list(self.cluster, self.outer, self.salt, self.log_n, self.r, self.p, self.wrapped,
                      self.content, self.authority);
  }
};

std::string_view secret_of(const codec::SecretKey& key) { return as_text(key.bytes); }

Buffer seal(runtime::Random& random, const codec::SecretKey& key, const char* purpose, ByteSpan plain) {
  codec::AeadNonce nonce;
  random.fill_secret(nonce);
  return codec::seal({secret_of(key), purpose}, nonce, plain);
}

u32 checksum_of(ByteSpan object) {
  return crc32c(object.subspan(kBeforeEnvelope), crc32c(object.first(kBeforeChecksum)));
}

Buffer encode(const WrappedKeys& keys) {
  const auto with_checksum = [&keys](u32 checksum) {
    wire::Writer out;
    out.fixed32(kMagic);
    out.byte(kVersion);
    out.byte(kVersion);
    out.raw(Buffer::zeros(2));
    out.fixed32(checksum);
    out.raw(wire::encode(keys));
    return Buffer::adopt(std::move(out).take());
  };
  return with_checksum(checksum_of(with_checksum(0)));
}

Result<WrappedKeys> parse(ByteSpan object) {
  const auto damaged = [] { return fail(Errc::corrupt, "the keys in the object store are damaged"); };
  if (object.size() < kBeforeEnvelope) return damaged();
  wire::Reader in(object);
  if (in.fixed32() != kMagic) return damaged();
  in.byte();
  const u8 least = in.byte();
  in.raw(2);
  if (in.fixed32() != checksum_of(object)) return damaged();
  if (least > kVersion)
    return fail(Errc::wrong_version,
                "a newer release wrote the keys in the object store: take that release here, too");
  Result<WrappedKeys> keys = wire::decode<WrappedKeys>(object.subspan(kBeforeEnvelope));
  if (!keys) return damaged();
  if (keys->outer != OuterKey::passphrase)
    return fail(Errc::wrong_version, "the keys in the object store are not under a passphrase");
  return keys;
}

}  // namespace

Result<Buffer> wrap_cluster_file(runtime::Random& random, const cluster::ClusterSpec& spec,
                                 std::string_view passphrase, codec::PassphraseCost cost) {
  WrappedKeys keys;
  keys.cluster = spec.id;
  keys.authority = net::newest_authority(spec.id, spec.secret);
  random.fill_secret(keys.salt);
  keys.log_n = cost.log_n;
  keys.r = cost.r;
  keys.p = cost.p;
  TRY_ASSIGN(const codec::SecretKey outer, codec::key_from_passphrase(passphrase, keys.salt, cost));
  codec::SecretKey inner;
  random.fill_secret(inner.bytes);
  keys.wrapped = seal(random, outer, kInnerKey, inner.bytes);
  keys.content = seal(random, inner, kClusterFile, as_bytes(cluster::format_spec(spec)));
  return encode(keys);
}

Result<cluster::ClusterSpec> unwrap_cluster_file(ByteSpan object, std::string_view passphrase) {
  TRY_ASSIGN(const WrappedKeys keys, parse(object));
  TRY_ASSIGN(const codec::SecretKey outer,
             codec::key_from_passphrase(passphrase, keys.salt, {keys.log_n, keys.r, keys.p}));
  const Result<Buffer> opened = codec::unseal({secret_of(outer), kInnerKey}, keys.wrapped);
  codec::SecretKey inner;
  if (!opened || opened->size() != inner.bytes.size())
    return fail(Errc::access_denied, "this is not the passphrase of the keys in the object store");
  std::ranges::copy(opened->span(), inner.bytes.begin());
  const Result<Buffer> text = codec::unseal({secret_of(inner), kClusterFile}, keys.content);
  Result<cluster::ClusterSpec> spec =
      text ? cluster::parse_spec(text->text()) : Result<cluster::ClusterSpec>(fail(text.error()));
  if (!spec || spec->id != keys.cluster)
    return fail(Errc::corrupt, "the keys in the object store do not fit together: somebody changed them");
  return spec;
}

Result<net::ClusterId> owner_of_wrapped_keys(ByteSpan object) {
  TRY_ASSIGN(const WrappedKeys keys, parse(object));
  return keys.cluster;
}

bool has_newest_secret(ByteSpan object, const cluster::ClusterSpec& spec) {
  const Result<WrappedKeys> keys = parse(object);
  return keys && keys->authority == net::newest_authority(spec.id, spec.secret);
}

}  // namespace claudefs::node
