#include "net/detail/tls.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <cstring>

#include "base/hex.h"
#include "net/foreign_peer.h"

namespace claudefs::net::detail {

using runtime::Task;

namespace {
constexpr std::size_t kReceiveBytes = 128u << 10;
// What is received with a header has to be copied if it turns out to be a payload.
constexpr std::size_t kHeaderReceiveBytes = 2u << 10;
constexpr std::size_t kRecordBlockBytes = 64u << 10;
constexpr std::size_t kLeanRecordBytes = kHeaderReceiveBytes;  // in place of both sizes above
// So much is encrypted before it is sent. While the kernel sends it, other tasks run. More would not stay in
// the processor's cache until the kernel copies it.
constexpr std::size_t kSendBytes = 256u << 10;
// RFC 8446 asks for a new key after 24 million records.
constexpr u64 kBytesOfKey = u64{64} << 30;

// ERR_clear_error() goes through sixteen places even if all are empty.
void clear_openssl_errors() {
  if (ERR_peek_error() != 0) ERR_clear_error();
}

TlsStream::Records& records_of(BIO* bio) { return *static_cast<TlsStream::Records*>(BIO_get_data(bio)); }

int write_records(BIO* bio, const char* data, std::size_t size, std::size_t* written) {
  records_of(bio).put({reinterpret_cast<const std::byte*>(data), size});
  *written = size;
  return 1;
}
int read_records(BIO* bio, char* data, std::size_t size, std::size_t* got) {
  BIO_clear_retry_flags(bio);
  *got = records_of(bio).take({reinterpret_cast<std::byte*>(data), size});
  if (*got == 0) BIO_set_retry_read(bio);
  return *got == 0 ? 0 : 1;
}
long control(BIO*, int command, long, void*) { return command == BIO_CTRL_FLUSH ? 1 : 0; }

const BIO_METHOD* record_method() {
  static const BIO_METHOD* const method = [] {
    BIO_METHOD* out = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "records");
    CFS_CHECK(out != nullptr);
    BIO_meth_set_write_ex(out, write_records);
    BIO_meth_set_read_ex(out, read_records);
    BIO_meth_set_ctrl(out, control);
    return out;
  }();
  return method;
}

TlsContextPtr new_context(const SSL_METHOD* method) {
  TlsContextPtr out(SSL_CTX_new(method));
  CFS_CHECK(out != nullptr && SSL_CTX_set_min_proto_version(out.get(), TLS1_3_VERSION) == 1);
  CFS_CHECK(SSL_CTX_set_ciphersuites(out.get(), "TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256") == 1);
  // A resumed connection would not ask for a certificate again, so nobody could be shut out of it.
  SSL_CTX_set_num_tickets(out.get(), 0);
  SSL_CTX_set_session_cache_mode(out.get(), SSL_SESS_CACHE_OFF);
  return out;
}

Result<TlsContextPtr> context_with(const SSL_METHOD* method, const Credentials& own) {
  TRY_ASSIGN(const CertificatePtr authority, parse_certificate(own.authority));
  TRY_ASSIGN(const CertificatePtr certificate, parse_certificate(own.certificate));
  TRY_ASSIGN(const KeyPtr key, parse_key(own.key));
  TlsContextPtr out = new_context(method);
  if (SSL_CTX_use_certificate(out.get(), certificate.get()) != 1 ||
      SSL_CTX_use_PrivateKey(out.get(), key.get()) != 1)
    return fail(Errc::corrupt,
                "the certificate and the private key do not belong together: " + openssl_reason());
  // The authority is sent along, for guests who know only its fingerprint.
  CFS_CHECK(SSL_CTX_add1_chain_cert(out.get(), authority.get()) == 1);
  CFS_CHECK(X509_STORE_add_cert(SSL_CTX_get_cert_store(out.get()), authority.get()) == 1);
  return out;
}

std::string second_certificate(const std::string& pem) {
  constexpr std::string_view kBegin = "-----BEGIN CERTIFICATE-----";
  return pem.substr(std::min(pem.size(), pem.find(kBegin, pem.find(kBegin) + 1)));
}

std::string date_of(WallTime at) {
  return fmt::format("{:%Y-%m-%d %H:%M} UTC", fmt::gmtime(static_cast<std::time_t>(at.ns / 1'000'000'000)));
}

// Why this side refuses the peer's certificate.
std::string refusal(long verdict, SSL* tls, WallTime now) {
  const CertificatePtr theirs(SSL_get1_peer_certificate(tls));
  const Result<CertificateFacts> facts = theirs ? facts_of(theirs.get()) : fail(Errc::corrupt);
  switch (verdict) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
    case X509_V_ERR_CERT_NOT_YET_VALID:
      return facts ? fmt::format(
                         "its certificate is valid from {} to {}, and here it is {}. If this clock is "
                         "right, enrol that machine again",
                         date_of(facts->validity.from), date_of(facts->validity.until), date_of(now))
                   : std::string("its certificate is not valid now");
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
      return fmt::format("{}; both must have the same cluster file, or that machine must be enrolled here",
                         kForeignCertificate);
    default:
      return fmt::format("its certificate does not hold: {}", X509_verify_cert_error_string(verdict));
  }
}

// Why the peer refuses this side's certificate: it sends only a number.
std::string told_refusal(int reason) {
  switch (reason) {
    case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
      return "it finds this machine's certificate out of date; compare the clocks, or enrol this machine "
             "again";
    case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
    case SSL_R_TLSV1_ALERT_DECRYPT_ERROR:
      return "it is of another cluster than this machine's certificate; check the address and the cluster "
             "file";
    case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
      return "it does not accept this machine's certificate; its log says why. Compare the clocks first";
    case SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED:
      return "it asks for a certificate; enrol this machine with a token";
    default:
      return "";
  }
}

}  // namespace

Result<std::shared_ptr<TlsSettings>> TlsSettings::create(const Credentials& own) {
  auto out = std::make_shared<TlsSettings>();
  TRY_ASSIGN(out->client_, context_with(TLS_client_method(), own));
  SSL_CTX_set_verify(out->client_.get(), SSL_VERIFY_PEER, nullptr);
  TRY_ASSIGN(out->server_, context_with(TLS_server_method(), own));
  SSL_CTX_set_verify(out->server_.get(), SSL_VERIFY_PEER, nullptr);  // a guest may come without
  if (runtime::is_kernel_tls_enabled()) out->use_kernel();
  const std::string next = second_certificate(own.authority);
  TRY_ASSIGN(CertificatePtr newest, parse_certificate(next.empty() ? own.authority : next));
  out->newest_authority_ = hex_text(fingerprint_of(newest.get()));
  if (next.empty()) return out;
  out->next_authority_ = std::move(newest);
  TRY_ASSIGN(out->next_certificate_, parse_certificate(second_certificate(own.certificate)));
  for (SSL_CTX* context : {out->client_.get(), out->server_.get()}) {
    SSL_CTX_set_cert_cb(context, choose_certificate, out.get());
    SSL_CTX_set_cert_verify_callback(context, verify_with_either, out.get());
  }
  return out;
}

void TlsSettings::use_kernel() {
  uses_kernel_ = true;
  for (SSL_CTX* context : {client_.get(), server_.get()})
    SSL_CTX_set_keylog_callback(context, KernelRecords::capture_secret);
}

bool TlsSettings::is_signed_by_next(X509* certificate) const {
  if (!next_authority_ || certificate == nullptr) return false;
  ERR_set_mark();
  const bool is_signed = X509_verify(certificate, X509_get0_pubkey(next_authority_.get())) == 1;
  ERR_pop_to_mark();
  return is_signed;
}

// The server uses the next authority if the client names it, and the client follows the server.
int TlsSettings::choose_certificate(SSL* tls, void* settings) {
  const auto& self = *static_cast<const TlsSettings*>(settings);
  const char* name = SSL_get_servername(tls, TLSEXT_NAMETYPE_host_name);
  const bool next = SSL_is_server(tls) ? name != nullptr && name == self.newest_authority_
                                       : self.is_signed_by_next(SSL_get0_peer_certificate(tls));
  return !next ||
         (SSL_use_certificate(tls, self.next_certificate_.get()) == 1 && SSL_clear_chain_certs(tls) == 1 &&
          SSL_add1_chain_cert(tls, self.next_authority_.get()) == 1);
}

// Both authorities have the same name, so OpenSSL could not choose between them in one store.
int TlsSettings::verify_with_either(X509_STORE_CTX* chain, void* settings) {
  const auto& self = *static_cast<const TlsSettings*>(settings);
  if (!self.is_signed_by_next(X509_STORE_CTX_get0_cert(chain))) return X509_verify_cert(chain) == 1;
  STACK_OF(X509)* trusted = sk_X509_new_null();
  CFS_CHECK(trusted != nullptr && sk_X509_push(trusted, self.next_authority_.get()) == 1);
  X509_STORE_CTX_set0_trusted_stack(chain, trusted);
  const bool verified = X509_verify_cert(chain) == 1;
  X509_STORE_CTX_set0_trusted_stack(chain, nullptr);
  sk_X509_free(trusted);
  return verified;
}

std::shared_ptr<TlsSettings> TlsSettings::create_guest(const Fingerprint& authority) {
  auto out = std::make_shared<TlsSettings>();
  out->client_ = new_context(TLS_client_method());
  SSL_CTX_set_verify(out->client_.get(), SSL_VERIFY_NONE, nullptr);  // facts_of_peer() checks the fingerprint
  out->authority_ = authority;
  out->newest_authority_ = hex_text(authority);
  return out;
}

// Records ------------------------------------------------------------------------------------------------

std::size_t TlsStream::Records::take(MutableByteSpan into) {
  wanted = into.size();
  const std::size_t size = std::min(into.size(), received_end - received_from);
  if (size != 0) std::memcpy(into.data(), received.data() + received_from, size);
  received_from += size;
  return size;
}

void TlsStream::Records::put(ByteSpan bytes) {
  waiting += bytes.size();
  while (!bytes.empty()) {
    if (block_end == block.size()) {
      close_block();
      block = Buffer::allocate(is_lean ? kLeanRecordBytes : kRecordBlockBytes);
      block_from = block_end = 0;
    }
    const std::size_t part = std::min(bytes.size(), block.size() - block_end);
    std::memcpy(block.data() + block_end, bytes.data(), part);
    block_end += part;
    bytes = bytes.subspan(part);
  }
}

void TlsStream::Records::close_block() {
  if (block_end != block_from) to_send.push_back(block.slice(block_from, block_end - block_from));
  block_from = block_end;
}

void TlsStream::Records::put_shared(Buffer bytes) {
  close_block();
  waiting += bytes.size();
  to_send.push_back(std::move(bytes));
}

std::vector<Buffer> TlsStream::Records::pieces() {
  close_block();
  waiting = 0;
  return std::exchange(to_send, {});
}

// The stream ---------------------------------------------------------------------------------------------

TlsStream::TlsStream(std::unique_ptr<runtime::Stream> under, std::shared_ptr<const TlsSettings> settings,
                     Side side, Buffer received)
    : under_(std::move(under)), settings_(std::move(settings)), side_(side) {
  records_.received_end = received.size();
  records_.received = std::move(received);
  tls_.reset(SSL_new(side == Side::client ? settings_->client_.get() : settings_->server_.get()));
  BIO* bio = BIO_new(record_method());
  CFS_CHECK(tls_ != nullptr && bio != nullptr);
  BIO_set_data(bio, &records_);
  BIO_set_init(bio, 1);
  SSL_set_bio(tls_.get(), bio, bio);  // owns it now
  if (side == Side::client)
    CFS_CHECK(SSL_set_tlsext_host_name(tls_.get(), settings_->newest_authority().c_str()) == 1);
  if (side == Side::client)
    SSL_set_connect_state(tls_.get());
  else
    SSL_set_accept_state(tls_.get());
  auto* const socket = dynamic_cast<runtime::KernelTlsSocket*>(under_.get());
  if (socket != nullptr && settings_->uses_kernel_) kernel_.emplace(*socket, tls_.get());
}

void TlsStream::set_lean(bool is_lean) {
  records_.is_lean = is_lean;
  records_.close_block();
  records_.block = {};
  records_.block_from = records_.block_end = 0;
  if (is_lean)
    SSL_set_mode(tls_.get(), SSL_MODE_RELEASE_BUFFERS);
  else
    SSL_clear_mode(tls_.get(), SSL_MODE_RELEASE_BUFFERS);
}

Task<Result<void>> TlsStream::send_records() {
  while (records_.waiting != 0) co_await under_->write(records_.pieces());
  co_return Result<void>();
}

// Call it when OpenSSL has read all that was received. Returns 0 at the end of the stream.
Task<Result<std::size_t>> TlsStream::receive_records() {
  const std::size_t size = records_.is_lean ? kLeanRecordBytes : kReceiveBytes;
  if (!std::exchange(own_block_, true) || records_.received.size() != size)
    records_.received = Buffer::allocate(size);
  MutableByteSpan into = records_.received.mutable_span();
  // Records that follow the handshake must stay in the socket, for the kernel to decrypt.
  if (kernel_ && SSL_in_init(tls_.get()) == 1) into = into.first(std::min(into.size(), records_.wanted));
  if (std::exchange(follows_bypass_, false)) into = into.first(kHeaderReceiveBytes);
  const std::size_t got = co_await under_->read(into);
  records_.received_from = 0;
  records_.received_end = got;
  co_return got;
}

Task<Result<CertificateFacts>> TlsStream::shake_hands(WallTime now, runtime::Offload* workers) {
  X509_VERIFY_PARAM_set_time(SSL_get0_param(tls_.get()), static_cast<std::time_t>(now.ns / 1'000'000'000));
  bool heard = records_.received_end != 0;
  for (;;) {
    int status = 0;
    bool waits = false;
    Error why;
    const std::function<void()> step = [&] {  // OpenSSL keeps its errors for each thread
      ERR_clear_error();
      status = SSL_do_handshake(tls_.get());
      waits = status != 1 && SSL_get_error(tls_.get(), status) == SSL_ERROR_WANT_READ;
      if (status != 1 && !waits) why = why_failed(now);
    };
    if (workers != nullptr)
      co_await workers->run(step);
    else
      step();
    if (status == 1) break;
    // Also when it failed: the peer is told why.
    const Result<void> sent = co_await send_records().result();
    if (!waits && side_ == Side::server) co_await let_peer_read();
    if (!waits) co_return fail(why);
    Result<std::size_t> got;
    if (sent)
      got = co_await receive_records().result();
    else
      got = fail(sent.error());
    if (!got || *got == 0) {
      if (heard) co_return fail(Errc::connection_lost, peer() + ": closed while TLS was agreed on");
      co_return fail(Errc::unsupported, peer() + " does not answer as TLS does; is it a ClaudeFS node?");
    }
    heard = true;
  }
  co_await send_records();
  if (kernel_) runtime::count_kernel_tls_connection(kernel_->start(tls_.get(), has_unread()));
  if (kernel_ && kernel_->receives()) records_ = {.is_lean = records_.is_lean};
  co_return facts_of_peer();
}

// A connection that is closed with bytes unread is reset, and then the peer may not get what was sent last:
// why it was refused. The hello's time limit ends this.
Task<void> TlsStream::let_peer_read() {
  for (;;) {
    const Result<std::size_t> got = co_await receive_records().result();
    if (!got || *got == 0) co_return;
  }
}

// Call it right after OpenSSL has failed.
Error TlsStream::why_failed(WallTime now) {
  const int reason = ERR_GET_REASON(ERR_peek_last_error());
  const long verdict = SSL_get_verify_result(tls_.get());
  const std::string text = openssl_reason();
  if (verdict != X509_V_OK)
    return {Errc::access_denied, fmt::format("{} is refused: {}", peer(), refusal(verdict, tls_.get(), now))};
  if (const std::string told = told_refusal(reason); !told.empty())
    return {Errc::access_denied, fmt::format("{} refuses: {}", peer(), told)};
  if (reason == SSL_R_WRONG_VERSION_NUMBER || reason == SSL_R_UNSUPPORTED_PROTOCOL ||
      reason == SSL_R_HTTP_REQUEST || reason == SSL_R_UNEXPECTED_MESSAGE)
    return {Errc::unsupported, fmt::format("{} does not speak TLS 1.3: {}", peer(), text)};
  if (reason == SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE)
    return {Errc::corrupt,
            fmt::format("{}: TLS failed: {}; OpenSSL's policy must allow Ed25519 on both machines", peer(),
                        text)};
  return {Errc::corrupt, fmt::format("{}: TLS failed: {}", peer(), text)};
}

Result<CertificateFacts> TlsStream::facts_of_peer() {
  const CertificatePtr theirs(SSL_get1_peer_certificate(tls_.get()));
  if (!theirs) {
    if (side_ == Side::server) return CertificateFacts{};  // a guest
    return fail(Errc::access_denied, peer() + " shows no certificate");
  }
  if (settings_->authority_) {
    // OpenSSL has proved that the peer holds the key of `theirs`. The rest is checked here.
    X509* authority = nullptr;
    const STACK_OF(X509)* chain = SSL_get_peer_cert_chain(tls_.get());
    for (int i = 0; i < sk_X509_num(chain); ++i)
      if (fingerprint_of(sk_X509_value(chain, i)) == *settings_->authority_)
        authority = sk_X509_value(chain, i);
    if (authority == nullptr || X509_verify(theirs.get(), X509_get0_pubkey(authority)) != 1)
      return fail(
          Errc::access_denied,
          peer() + " is of another cluster than the token; check the address, or ask for a new token");
  }
  return facts_of(theirs.get());
}

Task<Result<std::size_t>> TlsStream::read(MutableByteSpan into) {
  if (into.empty()) co_return std::size_t{0};
  if (kernel_ && kernel_->receives()) co_return co_await read_from_kernel(into).result();
  for (;;) {
    std::size_t total = 0;
    while (!end_ && total < into.size() && has_unread()) {
      std::size_t got = 0;
      clear_openssl_errors();
      const int status = SSL_read_ex(tls_.get(), into.data() + total, into.size() - total, &got);
      total += got;
      if (status == 1 && mac_) break;
      if (status == 1) continue;
      const int why = SSL_get_error(tls_.get(), status);
      if (why == SSL_ERROR_WANT_READ) break;
      end_ = why == SSL_ERROR_ZERO_RETURN ? Result<std::size_t>(0) : fail(why_failed({}));
    }
    if (total != 0) co_return total;
    if (end_) co_return *end_;
    const std::size_t received = co_await receive_records();
    if (received == 0) co_return std::size_t{0};
  }
}

codec::SecretKey TlsStream::enable_bypass() {
  const auto key_of = [this](Side sender) {
    const std::string_view label =
        sender == Side::client ? "EXPORTER-claudefs-payload-client" : "EXPORTER-claudefs-payload-server";
    codec::SecretKey key;
    CFS_CHECK(SSL_export_keying_material(tls_.get(), reinterpret_cast<unsigned char*>(key.bytes.data()),
                                         key.bytes.size(), label.data(), label.size(), nullptr, 0, 0) == 1);
    return key;
  };
  mac_.emplace(key_of(side_));
  return key_of(side_ == Side::client ? Side::server : Side::client);
}

Task<Result<std::size_t>> TlsStream::read_bypassed(MutableByteSpan into) {
  if (SSL_has_pending(tls_.get()) == 1) co_return fail(Errc::corrupt, "a payload begins inside a TLS record");
  follows_bypass_ = true;
  if (!has_unread() && into.size() >= kHeaderReceiveBytes) co_return co_await under_->read(into).result();
  if (!has_unread()) co_await receive_records();
  co_return records_.take(into);
}

Task<Result<std::size_t>> TlsStream::read_from_kernel(MutableByteSpan into) {
  if (end_) co_return *end_;
  const KernelRecords::Received got = co_await kernel_->receive(into);
  if (kernel_->peer_wants_new_key()) expire_send_key();
  if (got.bytes != 0) co_return got.bytes;
  if (got.alert == SSL_AD_CLOSE_NOTIFY)
    end_ = std::size_t{0};
  else if (const std::string told = told_refusal(SSL_AD_REASON_OFFSET + got.alert); !told.empty())
    end_ = fail(Errc::access_denied, fmt::format("{} refuses: {}", peer(), told));
  else
    end_ =
        fail(Errc::corrupt, fmt::format("{}: TLS failed: {}", peer(), SSL_alert_desc_string_long(got.alert)));
  co_return *end_;
}

Task<Result<void>> TlsStream::update_send_key() {
  if (kernel_ && kernel_->sends())
    co_await kernel_->update_send_key();
  else if (SSL_key_update(tls_.get(), SSL_KEY_UPDATE_NOT_REQUESTED) != 1)
    co_return Result<void>();  // the next write tries again
  under_this_key_ = 0;
  send_key_expired_ = false;
  co_return Result<void>();
}

// Each message would else cost two more calls of OpenSSL that find nothing.
bool TlsStream::has_unread() const {
  return records_.received_from != records_.received_end || SSL_has_pending(tls_.get()) == 1;
}

Task<Result<void>> TlsStream::write(std::vector<Buffer> pieces) { return write_mixed(std::move(pieces), {}); }

Task<Result<void>> TlsStream::write_mixed(std::vector<Buffer> pieces, std::vector<BypassedPiece> bypassed) {
  CFS_CHECK(mac_ || bypassed.empty());
  if (send_key_expired_) co_await update_send_key();
  for (const Buffer& piece : pieces) under_this_key_ += piece.size();
  if (under_this_key_ > kBytesOfKey) expire_send_key();
  if (kernel_ && kernel_->sends()) co_return co_await under_->write(std::move(pieces)).result();
  auto next = bypassed.begin();
  for (std::size_t i = 0; i < pieces.size(); ++i) {
    const Buffer& piece = pieces[i];
    if (next != bypassed.end() && next->index == i) {
      records_.put_shared(piece);
      if (next++->protection == Protection::mac) records_.put(mac_->sign(piece));
      if (records_.waiting >= kSendBytes) co_await send_records();
      continue;
    }
    for (std::size_t at = 0; at < piece.size();) {
      std::size_t written = 0;
      clear_openssl_errors();
      if (SSL_write_ex(tls_.get(), piece.data() + at, std::min(piece.size() - at, kSendBytes), &written) != 1)
        co_return fail(Errc::connection_lost, fmt::format("{}: TLS failed: {}", peer(), openssl_reason()));
      at += written;
      if (records_.waiting >= kSendBytes) co_await send_records();
    }
  }
  co_return co_await send_records().result();
}

}  // namespace claudefs::net::detail
