// TLS 1.3 over any stream: docs/formats/rpc.md.
#pragma once

#include "net/certificates.h"
#include "net/detail/kernel_records.h"
#include "net/detail/openssl.h"
#include "net/detail/payload_mac.h"
#include "net/detail/send_queue.h"
#include "runtime/env.h"

namespace claudefs::net::detail {

enum class Side : u8 { client, server };

// What all connections of a process share.
class TlsSettings {
 public:
  // Errors: corrupt, if the credentials do not belong together.
  static Result<std::shared_ptr<TlsSettings>> create(const Credentials& own);
  // For a client that has no certificate yet, and knows the cluster by the fingerprint of its authority.
  static std::shared_ptr<TlsSettings> create_guest(const Fingerprint& authority);
  // For a server of another protocol than RPC: net/tls_server.h.
  static std::shared_ptr<TlsSettings> create_server(TlsContextPtr context);

  void use_kernel();  // for the records of new streams
  // A client sends this as the server name: the fingerprint of its newest authority.
  const std::string& newest_authority() const { return newest_authority_; }

 private:
  friend class TlsStream;
  // OpenSSL's callbacks while there are two authorities: net/next_authority.h.
  static int choose_certificate(SSL* tls, void* settings);
  static int verify_with_either(X509_STORE_CTX* chain, void* settings);
  bool is_signed_by_next(X509* certificate) const;

  CertificatePtr next_authority_, next_certificate_;
  std::string newest_authority_;
  TlsContextPtr client_;
  TlsContextPtr server_;
  std::optional<Fingerprint> authority_;  // of a guest
  bool uses_kernel_ = false;
};

// Encrypts and decrypts on the caller's thread, which moves the data anyway.
class TlsStream final : public runtime::Stream {
 public:
  // `received`: what was already read from `under`.
  TlsStream(std::unique_ptr<runtime::Stream> under, std::shared_ptr<const TlsSettings> settings, Side side,
            Buffer received = {});

  // Returns who the peer is. Errors: access_denied (one side refuses the other's certificate), unsupported
  // (the peer answers nothing, or something else than TLS), connection_lost, corrupt.
  runtime::Task<Result<CertificateFacts>> shake_hands(WallTime now, runtime::Offload* workers = nullptr);
  bool uses_next_authority() const { return settings_->is_signed_by_next(SSL_get_certificate(tls_.get())); }

  runtime::Task<Result<std::size_t>> read(MutableByteSpan into) override;
  runtime::Task<Result<void>> write(std::vector<Buffer> pieces) override;
  // Payloads outside TLS need the records in user space. enable_bypass() returns the key of the peer's tags.
  // From then on read() returns one record at most, because other bytes may follow it.
  bool supports_bypass() const { return !kernel_ || (!kernel_->sends() && !kernel_->receives()); }
  codec::SecretKey enable_bypass();
  runtime::Task<Result<std::size_t>> read_bypassed(MutableByteSpan into);
  runtime::Task<Result<void>> write_mixed(std::vector<Buffer> pieces, std::vector<BypassedPiece> bypassed);
  void expire_send_key() { send_key_expired_ = true; }  // the next write updates it
  // From the next read and write on, it keeps only small buffers, and OpenSSL none.
  void set_lean(bool is_lean);
  std::size_t buffer_bytes() const { return records_.received.size() + records_.block.size(); }
  void close() override { under_->close(); }
  std::string peer() const override { return under_->peer(); }
  bool move_to(runtime::IoReactor& reactor) override { return under_->move_to(reactor); }

  // What OpenSSL reads from and writes to.
  struct Records {
    Buffer received{};
    std::size_t received_from = 0, received_end = 0;  // what OpenSSL has not read yet
    std::size_t wanted = 0;  // by OpenSSL's last read, which never goes beyond a record
    std::vector<Buffer> to_send{};
    Buffer block{};  // continues `to_send`
    std::size_t block_from = 0, block_end = 0;
    std::size_t waiting = 0;  // bytes to send
    bool is_lean = false;

    std::size_t take(MutableByteSpan into);
    void put(ByteSpan bytes);
    void put_shared(Buffer bytes);  // without a copy
    std::vector<Buffer> pieces();
    void close_block();
  };

 private:
  runtime::Task<Result<void>> send_records();
  runtime::Task<Result<std::size_t>> receive_records();
  runtime::Task<Result<std::size_t>> read_from_kernel(MutableByteSpan into);
  runtime::Task<Result<void>> update_send_key();
  bool has_unread() const;
  runtime::Task<void> let_peer_read();
  Error why_failed(WallTime now);
  Result<CertificateFacts> facts_of_peer();

  std::unique_ptr<runtime::Stream> under_;
  std::shared_ptr<const TlsSettings> settings_;
  Side side_;
  Records records_;
  u64 under_this_key_ = 0;  // bytes that were sent
  bool send_key_expired_ = false;
  bool own_block_ = false;  // records_.received is this stream's own, and can be filled again
  // The end of the stream, or its error: reads return it after the bytes that came before.
  std::optional<Result<std::size_t>> end_;
  std::optional<PayloadMac> mac_;  // of what this side sends
  bool follows_bypass_ = false;    // the next record probably precedes another payload
  std::optional<KernelRecords> kernel_;
  TlsPtr tls_;
};

}  // namespace claudefs::net::detail
