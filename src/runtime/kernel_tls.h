// The kernel's TLS 1.3 record layer: docs/decisions/0009-tls-in-the-process.md.
#pragma once

#include <string>

#include "base/buffer.h"
#include "base/ids.h"
#include "base/result.h"
#include "runtime/task.h"

namespace claudefs::runtime {

enum class TlsDirection : u8 { send, receive };
enum class TlsRecordType : u8 { alert = 21, handshake = 22, data = 23 };

// What a TCP stream can do besides runtime::Stream.
class KernelTlsSocket {
 public:
  static constexpr std::size_t kKeyBytes = 16, kIvBytes = 12;  // AES-128-GCM
  struct Received {
    TlsRecordType type = TlsRecordType::data;
    std::size_t bytes = 0;  // 0: the end of the stream
  };

  virtual ~KernelTlsSocket() = default;
  // The next record has the number 0. With a send key, Stream::write() encrypts. A failure leaves the
  // direction as it was. Linux accepts a second key from 6.14 on.
  virtual Result<void> set_key(TlsDirection direction, ByteSpan key, ByteSpan iv) = 0;
  // Replaces Stream::read() once there is a receive key.
  virtual Task<Result<Received>> receive(MutableByteSpan into) = 0;
  virtual Task<Result<void>> send_record(TlsRecordType type, Buffer content) = 0;
};

// Probes the kernel and logs the outcome. It applies to the whole process: call it before any reactor runs.
void enable_kernel_tls();

struct KernelTlsStatus {
  bool on = false;
  std::string why;
  u64 connections = 0;  // totals
  u64 fallbacks = 0;
};
KernelTlsStatus kernel_tls_status();
bool is_kernel_tls_enabled();
void count_kernel_tls_connection(const Result<void>& outcome);

}  // namespace claudefs::runtime
