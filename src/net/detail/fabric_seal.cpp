#include "net/detail/fabric_seal.h"

#include "base/mutant.h"
#include "runtime/compute.h"

namespace claudefs::net::detail {

constexpr codec::AeadNonce kTransferNonce{};  // a key is used once

runtime::Task<SealedTransfer> seal_transfer(runtime::Env* env, Buffer plain, bool encrypt) {
  const auto out = std::make_shared<SealedTransfer>();
  out->bytes = encrypt ? Buffer::allocate(plain.size(), 4_KiB) : plain;
  env->random().fill_secret(out->seal.key.bytes);
  auto work = [out, plain, encrypt](std::size_t) {
    const codec::SecretKey& key = out->seal.key;
    out->seal.tag = encrypt ? codec::aead_seal({key, kTransferNonce, {}}, plain, out->bytes.mutable_span())
                            : codec::aead_seal({key, kTransferNonce, plain}, {}, {});
  };
  co_await runtime::compute(*env, 1, plain.size(), std::move(work));
  co_return std::move(*out);
}

runtime::Task<Result<Buffer>> open_transfer(runtime::Env* env, Buffer bytes, TransferSeal seal,
                                            bool encrypt) {
  const auto intact = std::make_shared<bool>();
  auto work = [intact, bytes, seal, encrypt](std::size_t) mutable {
    const codec::SecretKey& key = seal.key;
    *intact = encrypt ? codec::aead_open({key, kTransferNonce, {}}, bytes, seal.tag, bytes.mutable_span())
                      : codec::aead_open({key, kTransferNonce, bytes}, {}, seal.tag, {});
  };
  co_await runtime::compute(*env, 1, bytes.size(), std::move(work));
  if (!*intact && !CFS_MUTANT(net_fabric_trusts_bytes))
    co_return fail(Errc::corrupt, "a transfer failed authentication");
  co_return bytes;
}

}  // namespace claudefs::net::detail
