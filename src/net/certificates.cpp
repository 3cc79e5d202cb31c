#include "net/certificates.h"
#include "base/hex.h"

#include <fmt/format.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <charconv>

#include "base/buffer.h"
#include "base/check.h"
#include "base/cluster_secrets.h"
#include "net/detail/openssl.h"
#include "net/next_authority.h"
#include "net/self_signed.h"
#include "net/validity.h"

namespace claudefs::net {
namespace {
using detail::BioPtr;
using detail::CertificatePtr;
using detail::KeyPtr;

constexpr std::string_view kScheme = "claudefs://";
constexpr std::int64_t kSecond = 1'000'000'000;
// What a holder of the secret issues to itself ends long after every wrong clock. It could make another.
constexpr Validity kLong{{1'577'836'800 * kSecond}, {4'733'510'400 * kSecond}};  // 2020 to 2120

bool read_hex(std::string_view text, ClusterId& out) {
  if (text.size() != 2 * out.size()) return false;
  for (std::size_t i = 0; i < out.size(); ++i) {
    u8 value = 0;
    const char* from = text.data() + 2 * i;
    if (std::from_chars(from, from + 2, value, 16).ptr != from + 2) return false;
    out[i] = std::byte{value};
  }
  return true;
}
template <class Number>
bool read_number(std::string_view text, Number& out) {
  const char* end = text.data() + text.size();
  return std::from_chars(text.data(), end, out).ptr == end && !text.empty() && out != 0;
}

// The characters that RFC 3986 allows in a query, without those that need an escape elsewhere.
bool fits_uri(std::string_view text) {
  return text.find_first_not_of(
             "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
             "-._~!$&()*+,;=:@/?") == std::string_view::npos;
}

std::string uri_of(const ClusterId& cluster, const Subject& subject) {
  std::string out = fmt::format("{}{}/", kScheme, hex_text(cluster));
  switch (subject.kind) {
    case Subject::Kind::node:
      return out + fmt::format("node/{}", subject.node);
    case Subject::Kind::admin:
      return out + "admin";
    case Subject::Kind::client:
      return out + fmt::format("client/{}?{}", subject.client, subject.rights);
    case Subject::Kind::guest:
      break;
  }
  CFS_CHECK(false && "a guest has no certificate");
  return out;
}

bool read_uri(std::string_view uri, CertificateFacts& out) {
  if (!uri.starts_with(kScheme)) return false;
  uri.remove_prefix(kScheme.size());
  const std::size_t slash = uri.find('/');
  if (slash == uri.npos || !read_hex(uri.substr(0, slash), out.cluster)) return false;
  uri.remove_prefix(slash + 1);
  if (uri == "admin") {
    out.subject.kind = Subject::Kind::admin;
    return true;
  }
  if (uri.starts_with("node/")) {
    out.subject.kind = Subject::Kind::node;
    return read_number(uri.substr(5), out.subject.node.value);
  }
  const std::size_t query = uri.find('?');
  if (!uri.starts_with("client/") || query == uri.npos) return false;
  out.subject.kind = Subject::Kind::client;
  out.subject.rights = uri.substr(query + 1);
  return read_number(uri.substr(7, query - 7), out.subject.client);
}

void set_time(ASN1_TIME* field, WallTime at) {
  CFS_CHECK(ASN1_TIME_set(field, static_cast<time_t>(at.ns / kSecond)) != nullptr);
}
WallTime read_time(const ASN1_TIME* field) {
  const std::unique_ptr<ASN1_TIME, detail::Freed<ASN1_TIME_free>> epoch(ASN1_TIME_set(nullptr, 0));
  int days = 0, seconds = 0;
  if (ASN1_TIME_diff(&days, &seconds, epoch.get(), field) != 1) return {};
  constexpr int kMaxDays = 100'000;  // more would overflow, and the year 9999 is a usual "never"
  return {(std::int64_t{86'400} * std::clamp(days, -kMaxDays, kMaxDays) + seconds) * kSecond};
}

void extend(X509* certificate, int what, const char* value) {
  X509_EXTENSION* extension = X509V3_EXT_conf_nid(nullptr, nullptr, what, value);
  CFS_CHECK(extension != nullptr && X509_add_ext(certificate, extension, -1) == 1);
  X509_EXTENSION_free(extension);
}

GENERAL_NAME* new_name(int type, const std::string& content) {
  GENERAL_NAME* name = GENERAL_NAME_new();
  ASN1_IA5STRING* text = ASN1_IA5STRING_new();
  CFS_CHECK(name != nullptr && ASN1_STRING_set(text, content.data(), static_cast<int>(content.size())) == 1);
  GENERAL_NAME_set0_value(name, type, text);
  return name;
}
// An IP address, or else the name of a host.
GENERAL_NAME* new_host(const std::string& host) {
  ASN1_OCTET_STRING* address = a2i_IPADDRESS(host.c_str());
  if (address == nullptr) return new_name(GEN_DNS, host);
  GENERAL_NAME* name = GENERAL_NAME_new();
  CFS_CHECK(name != nullptr);
  GENERAL_NAME_set0_value(name, GEN_IPADD, address);
  return name;
}

// A name would be misread by the parser of extensions if it had a comma, so they are put in by hand. Takes
// ownership of `names`.
void add_names(X509* certificate, const std::vector<GENERAL_NAME*>& names) {
  const std::unique_ptr<GENERAL_NAMES, detail::Freed<GENERAL_NAMES_free>> all(GENERAL_NAMES_new());
  for (GENERAL_NAME* name : names) CFS_CHECK(sk_GENERAL_NAME_push(all.get(), name) > 0);
  CFS_CHECK(X509_add1_ext_i2d(certificate, NID_subject_alt_name, all.get(), 0, X509V3_ADD_DEFAULT) == 1);
}

CertificatePtr blank(u64 serial, const std::string& name, const std::string& issuer, Validity validity) {
  CertificatePtr out(X509_new());
  CFS_CHECK(out != nullptr && X509_set_version(out.get(), X509_VERSION_3) == 1);
  CFS_CHECK(ASN1_INTEGER_set_uint64(X509_get_serialNumber(out.get()), serial) == 1);
  set_time(X509_getm_notBefore(out.get()), validity.from);
  set_time(X509_getm_notAfter(out.get()), validity.until);
  const auto write = [](X509_NAME* into, const std::string& text) {
    const auto* bytes = reinterpret_cast<const unsigned char*>(text.data());
    CFS_CHECK(X509_NAME_add_entry_by_txt(into, "CN", MBSTRING_ASC, bytes, static_cast<int>(text.size()), -1,
                                         0) == 1);
  };
  write(X509_get_subject_name(out.get()), name);
  write(X509_get_issuer_name(out.get()), issuer);
  return out;
}

u64 random_serial() {
  u64 serial = 0;
  CFS_CHECK(RAND_bytes(reinterpret_cast<unsigned char*>(&serial), sizeof serial) == 1);
  return serial >> 1;
}

void make_leaf(X509* certificate, EVP_PKEY* key) {
  CFS_CHECK(X509_set_pubkey(certificate, key) == 1);
  extend(certificate, NID_basic_constraints, "critical,CA:FALSE");
  extend(certificate, NID_key_usage, "critical,digitalSignature");
}

std::string signed_by(EVP_PKEY* key, X509* certificate) {
  CFS_CHECK(X509_sign(certificate, key, nullptr) > 0);
  return detail::written_pem([&](BIO* into) { return PEM_write_bio_X509(into, certificate); });
}

std::string private_pem(EVP_PKEY* key) {
  return detail::written_pem(
      [&](BIO* into) { return PEM_write_bio_PrivateKey(into, key, nullptr, nullptr, 0, nullptr, nullptr); });
}

std::string authority_name(const ClusterId& cluster) { return "ClaudeFS cluster " + hex_text(cluster); }

}  // namespace

std::string name_of(const Subject& subject) {
  switch (subject.kind) {
    case Subject::Kind::guest:
      return "somebody without a certificate";
    case Subject::Kind::client:
      return fmt::format("client {}", subject.client);
    case Subject::Kind::admin:
      return "a holder of the cluster's secret";
    case Subject::Kind::node:
      return fmt::format("node {}", subject.node);
  }
  return "nobody";
}

Authority Authority::of(const ClusterId& cluster, std::string_view secret) {
  secret = ClusterSecrets(secret).current();
  const std::string text = "claudefs-authority-1 " + hex_text(cluster);
  std::array<unsigned char, 32> seed{};
  std::size_t size = 0;
  CFS_CHECK(EVP_Q_mac(nullptr, "HMAC", nullptr, "SHA256", nullptr, secret.data(), secret.size(),
                      reinterpret_cast<const unsigned char*>(text.data()), text.size(), seed.data(),
                      seed.size(), &size) != nullptr);
  KeyPtr key(EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, nullptr, seed.data(), seed.size()));
  CFS_CHECK(key != nullptr);
  // All of this is fixed, and Ed25519 signs without randomness. So every node makes the same certificate.
  const CertificatePtr own = blank(1, authority_name(cluster), authority_name(cluster), kLong);
  CFS_CHECK(X509_set_pubkey(own.get(), key.get()) == 1);
  extend(own.get(), NID_basic_constraints, "critical,CA:TRUE,pathlen:0");
  extend(own.get(), NID_key_usage, "critical,keyCertSign");
  Authority out;
  out.cluster_ = cluster;
  out.certificate_ = signed_by(key.get(), own.get());
  out.key_ =
      std::shared_ptr<void>(key.release(), [](void* at) { EVP_PKEY_free(static_cast<EVP_PKEY*>(at)); });
  return out;
}

Result<std::string> Authority::issue(const std::string& public_key, const Subject& subject,
                                     Validity validity) const {
  const KeyPtr key(detail::read_pem<PEM_read_bio_PUBKEY>(public_key));
  if (!key || EVP_PKEY_get_id(key.get()) != EVP_PKEY_ED25519)
    return fail(Errc::invalid_argument, "this is no public Ed25519 key in PEM form");
  if (!fits_uri(subject.rights))
    return fail(Errc::invalid_argument, "a character in the rights cannot stand in a certificate");
  const CertificatePtr out = blank(random_serial(), name_of(subject), authority_name(cluster_), validity);
  make_leaf(out.get(), key.get());
  add_names(out.get(), {new_name(GEN_URI, uri_of(cluster_, subject))});
  return signed_by(static_cast<EVP_PKEY*>(key_.get()), out.get());
}

Credentials Authority::issue_own(const Subject& subject) const {
  Credentials out{.certificate = {}, .key = make_key(), .authority = certificate_};
  out.certificate = issue(public_key_of(out.key).value(), subject, kLong).value();
  return out;
}

Credentials Authority::issue_for_hosts(const std::vector<std::string>& hosts) const {
  Credentials out{.certificate = {}, .key = make_key(), .authority = certificate_};
  const KeyPtr key = detail::parse_key(out.key).value();
  const CertificatePtr made = blank(random_serial(), "ClaudeFS metrics", authority_name(cluster_), kLong);
  make_leaf(made.get(), key.get());
  std::vector<GENERAL_NAME*> names;
  for (const std::string& host : hosts) names.push_back(new_host(host));
  add_names(made.get(), names);
  out.certificate = signed_by(static_cast<EVP_PKEY*>(key_.get()), made.get());
  return out;
}

Result<Credentials> issue_under_all(const ClusterId& cluster, std::string_view secrets,
                                    const std::string& public_key, const Subject& subject,
                                    std::optional<Validity> validity) {
  std::vector authorities{Authority::of(cluster, secrets)};
  if (const std::string_view next = ClusterSecrets(secrets).next(); !next.empty())
    authorities.push_back(Authority::of(cluster, next));
  Credentials out;
  for (const Authority& authority : authorities) {
    TRY_ASSIGN(const std::string certificate, authority.issue(public_key, subject, validity.value_or(kLong)));
    out.certificate += certificate;
    out.authority += authority.certificate();
  }
  return out;
}

Fingerprint newest_authority(const ClusterId& cluster, std::string_view secrets) {
  return fingerprint_of(Authority::of(cluster, ClusterSecrets(secrets).newest()).certificate()).value();
}

Credentials make_self_signed(const std::vector<std::string>& hosts) {
  const KeyPtr key(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"));
  CFS_CHECK(key != nullptr);
  const CertificatePtr made = blank(random_serial(), "ClaudeFS web", "ClaudeFS web", kLong);
  make_leaf(made.get(), key.get());
  extend(made.get(), NID_ext_key_usage, "serverAuth");
  std::vector<GENERAL_NAME*> names;
  for (const std::string& host : hosts) names.push_back(new_host(host));
  add_names(made.get(), names);
  const std::string certificate = signed_by(key.get(), made.get());
  return {certificate, private_pem(key.get()), certificate};
}

Result<Validity> read_validity(const std::string& certificate) {
  TRY_ASSIGN(const CertificatePtr parsed, detail::parse_certificate(certificate));
  return Validity{read_time(X509_get0_notBefore(parsed.get())), read_time(X509_get0_notAfter(parsed.get()))};
}

std::string make_key() {
  const KeyPtr key(EVP_PKEY_Q_keygen(nullptr, nullptr, "ED25519"));
  CFS_CHECK(key != nullptr);
  return private_pem(key.get());
}

Result<std::string> public_key_of(const std::string& key) {
  TRY_ASSIGN(const KeyPtr parsed, detail::parse_key(key));
  return detail::written_pem([&](BIO* into) { return PEM_write_bio_PUBKEY(into, parsed.get()); });
}

namespace detail {
Result<CertificateFacts> facts_of(X509* certificate) {
  CertificateFacts out;
  out.validity = {read_time(X509_get0_notBefore(certificate)), read_time(X509_get0_notAfter(certificate))};
  const std::unique_ptr<GENERAL_NAMES, Freed<GENERAL_NAMES_free>> names(
      static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)));
  if (names && sk_GENERAL_NAME_num(names.get()) == 1) {
    const GENERAL_NAME* name = sk_GENERAL_NAME_value(names.get(), 0);
    if (name->type == GEN_URI) {
      const ASN1_IA5STRING* uri = name->d.uniformResourceIdentifier;
      const std::string_view text(reinterpret_cast<const char*>(ASN1_STRING_get0_data(uri)),
                                  static_cast<std::size_t>(ASN1_STRING_length(uri)));
      if (read_uri(text, out)) return out;
    }
  }
  return fail(Errc::corrupt, "this certificate does not name a node or client of a ClaudeFS cluster");
}
}  // namespace detail

std::array<std::byte, 32> sha256(ByteSpan bytes) {
  std::array<std::byte, 32> out{};
  CFS_CHECK(EVP_Q_digest(nullptr, "SHA256", nullptr, bytes.data(), bytes.size(),
                         reinterpret_cast<unsigned char*>(out.data()), nullptr) == 1);
  return out;
}

Result<CertificateFacts> read_certificate(const std::string& certificate) {
  TRY_ASSIGN(const CertificatePtr parsed, detail::parse_certificate(certificate));
  return detail::facts_of(parsed.get());
}

namespace detail {
Fingerprint fingerprint_of(X509* certificate) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
  unsigned size = 0;
  CFS_CHECK(X509_digest(certificate, EVP_sha256(), digest.data(), &size) == 1);
  Fingerprint out{};
  std::memcpy(out.data(), digest.data(), out.size());
  return out;
}
}  // namespace detail

Result<Fingerprint> fingerprint_of(const std::string& certificate) {
  TRY_ASSIGN(const CertificatePtr parsed, detail::parse_certificate(certificate));
  return detail::fingerprint_of(parsed.get());
}

}  // namespace claudefs::net
