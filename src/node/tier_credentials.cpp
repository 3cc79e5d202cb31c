#include "node/tier_credentials.h"

#include "codec/cluster_sealed.h"
#include "wire/codec.h"

namespace claudefs::node {
namespace {

constexpr const char* kPurpose = "claudefs object store credentials v1";

struct StoredCredentials {
  std::string key;
  std::string secret;
  std::string token;
  static auto fields(auto& self) { return field_list(self.key, self.secret, self.token); }
};

}  // namespace

Buffer seal_credentials(runtime::Random& random, std::string_view secret,
                        const objects::S3Credentials& credentials) {
  codec::AeadNonce nonce;
  random.fill_secret(nonce);
  const Buffer plain =
      wire::encode(StoredCredentials{credentials.key, credentials.secret, credentials.token});
  return codec::seal_for_cluster({secret, kPurpose}, nonce, plain);
}

Result<objects::S3Credentials> unseal_credentials(std::string_view secret, const Buffer& sealed) {
  TRY_ASSIGN(const Buffer plain, codec::unseal_for_cluster({secret, kPurpose}, sealed));
  TRY_ASSIGN(StoredCredentials found, wire::decode<StoredCredentials>(plain));
  return objects::S3Credentials{std::move(found.key), std::move(found.secret), std::move(found.token)};
}

objects::S3Options options_of(const meta::TierPlace& place) {
  return {.endpoint = place.endpoint,
          .bucket = place.bucket,
          .prefix = place.prefix,
          .region = place.region,
          .bucket_in = static_cast<objects::BucketIn>(place.bucket_in),
          .authorities = place.authorities};
}

meta::TierPlace tier_place(const objects::S3Options& options, std::string authorities) {
  return {options.endpoint,
          options.bucket,
          options.prefix,
          options.region,
          static_cast<u8>(options.bucket_in),
          std::move(authorities)};
}

}  // namespace claudefs::node
