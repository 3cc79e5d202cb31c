// sealed.h for a cluster's secret, which may have been replaced since the data was sealed.
#pragma once

#include "base/cluster_secrets.h"
#include "codec/sealed.h"

namespace claudefs::codec {

inline Buffer seal_for_cluster(const SealedWith& with, const AeadNonce& nonce, ByteSpan plain) {
  return seal({ClusterSecrets(with.secret).current(), with.purpose}, nonce, plain);
}

inline Result<Buffer> unseal_for_cluster(const SealedWith& with, ByteSpan sealed) {
  Result<Buffer> plain;
  for (const std::string& secret : ClusterSecrets(with.secret).all()) {
    plain = unseal({secret, with.purpose}, sealed);
    if (plain) break;
  }
  return plain;
}

}  // namespace claudefs::codec
