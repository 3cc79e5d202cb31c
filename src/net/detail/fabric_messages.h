// The control messages of RDMA: docs/formats/rpc.md.
#pragma once

#include "codec/aead.h"
#include "net/rpc.h"
#include "runtime/transport.h"

namespace claudefs::net::detail {

inline constexpr u64 kMaxFabricBytes = 4_MiB;

struct OpenFabric {
  static constexpr u16 kMethod = 0x01ca;
  struct Reply {
    std::string address;
    u64 token = 0;
    bool encrypt = true;
    static auto fields(auto& self) { return field_list(self.address, self.token, self.encrypt); }
  };
  std::string provider;
  bool encrypt = true;
  static auto fields(auto& self) { return field_list(self.provider, self.encrypt); }
};

// Protects one transfer. Its sender chooses the key.
struct TransferSeal {
  codec::SecretKey key;
  codec::AeadTag tag{};
  static auto fields(auto& self) { return field_list(self.key, self.tag); }
};

struct FabricCall {
  static constexpr u16 kMethod = 0x01cb;
  // As `method`: the reply has the request's payload. The body has the caller's FabricLink::own_address().
  static constexpr u16 kProbe = 0;
  struct Reply {
    std::string fabric_error;  // not empty: the server has closed the link
    bool handled = false;
    Errc code = Errc::ok;  // the handler's
    std::string error;
    Buffer body;
    u32 written = 0;  // to the sink; 0: the payload is in the frame
    TransferSeal seal;
    static auto fields(auto& self) {
      return field_list(self.fabric_error, self.handled, self.code, self.error, self.body, self.written,
                        self.seal);
    }
  };
  u64 token = 0;
  u16 method = 0;
  Buffer body;
  runtime::RemoteBuffer source;  // the request's payload
  TransferSeal seal;
  runtime::RemoteBuffer sink;  // for the reply's
  static auto fields(auto& self) {
    return field_list(self.token, self.method, self.body, self.source, self.seal, self.sink);
  }
};

struct CloseFabric {
  static constexpr u16 kMethod = 0x01cc;
  using Reply = Empty;
  std::string cause;  // for `claudefs status`
  static auto fields(auto& self) { return field_list(self.cause); }
};

struct ReportUnusedPaths {
  static constexpr u16 kMethod = 0x01cd;
  using Reply = Empty;
  runtime::UnusedPaths paths;
  static auto fields(auto& self) { return field_list(self.paths); }
};

}  // namespace claudefs::net::detail
