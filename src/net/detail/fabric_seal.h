// TLS does not cover the fabric, so each transfer has its own AES-256-GCM key, which travels over TLS.
#pragma once

#include "net/detail/fabric_messages.h"

namespace claudefs::net::detail {

struct SealedTransfer {
  Buffer bytes;
  TransferSeal seal;
};

// Without `encrypt`, the bytes are only authenticated, and shared with `plain`.
runtime::Task<SealedTransfer> seal_transfer(runtime::Env* env, Buffer plain, bool encrypt);
// Works in place, so the fabric must have lost its access. Errors: corrupt.
runtime::Task<Result<Buffer>> open_transfer(runtime::Env* env, Buffer bytes, TransferSeal seal, bool encrypt);

}  // namespace claudefs::net::detail
