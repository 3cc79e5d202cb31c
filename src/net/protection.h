// How a payload is protected on a TLS connection: docs/formats/rpc.md#payloads-outside-tls.
#pragma once

#include "base/ids.h"

namespace claudefs::net {

// Anything but `tls` shows the bytes to a wiretap, so it is only for ciphertext. On the wire: never renumber.
enum class Protection : u8 {
  tls = 0,
  mac = 1,   // authenticated, and not encrypted again
  none = 2,  // for a reply whose every byte the caller authenticates by other means
};

}  // namespace claudefs::net
