#include "runtime/kerberos.h"

#include <array>

#include <fmt/format.h>

#include "runtime/detail/gss_library.h"
#include "runtime/detail/system_user.h"

namespace claudefs::runtime {
namespace {

using detail::GssLibrary;

gss_buffer_desc as_gss(ByteSpan bytes) {
  return {bytes.size(), const_cast<std::byte*>(bytes.data())};  // the library does not write there
}

// Memory of the library.
class GssBuffer {
 public:
  explicit GssBuffer(const GssLibrary& library) : library_(library) {}
  GssBuffer(const GssBuffer&) = delete;
  GssBuffer& operator=(const GssBuffer&) = delete;
  ~GssBuffer() {
    OM_uint32 minor = 0;
    library_.release_buffer(&minor, &bytes_);
  }
  gss_buffer_t get() { return &bytes_; }
  ByteSpan span() const { return {static_cast<const std::byte*>(bytes_.value), bytes_.length}; }
  std::string text() const { return std::string(as_text(span())); }

 private:
  const GssLibrary& library_;
  gss_buffer_desc bytes_{};
};

gss_OID_desc kerberos_mechanism() {
  static constexpr std::array<char, 9> kId = {'\x2a', '\x86', '\x48', '\x86', '\xf7',
                                              '\x12', '\x01', '\x02', '\x02'};  // RFC 1964
  return {kId.size(), const_cast<char*>(kId.data())};
}

std::string describe_status(const GssLibrary& library, OM_uint32 major, OM_uint32 minor) {
  std::string out;
  const auto add = [&](OM_uint32 status, int kind) {
    gss_OID_desc mechanism = kerberos_mechanism();
    OM_uint32 more = 0, ignored = 0;
    do {
      GssBuffer text(library);
      if (GSS_ERROR(library.display_status(&ignored, status, kind, &mechanism, &more, text.get()))) return;
      out += (out.empty() ? "" : ": ") + text.text();
    } while (more != 0);
  };
  // The general text of a failure says only that the other one may say more.
  if (minor == 0 || GSS_ROUTINE_ERROR(major) != GSS_S_FAILURE) add(major, GSS_C_GSS_CODE);
  if (minor != 0) add(minor, GSS_C_MECH_CODE);
  return out;
}

class GssSession final : public KerberosSession {
 public:
  GssSession(const GssLibrary& library, gss_ctx_id_t context) : library_(library), context_(context) {}
  ~GssSession() override {
    OM_uint32 minor = 0;
    library_.delete_sec_context(&minor, &context_, GSS_C_NO_BUFFER);
  }

  Result<Buffer> sign(ByteSpan message) override {
    gss_buffer_desc in = as_gss(message);
    GssBuffer out(library_);
    OM_uint32 minor = 0;
    const OM_uint32 major = library_.get_mic(&minor, context_, GSS_C_QOP_DEFAULT, &in, out.get());
    return result(major, minor, out);
  }
  bool is_signed(ByteSpan message, ByteSpan signature) override {
    gss_buffer_desc in = as_gss(message), mark = as_gss(signature);
    OM_uint32 minor = 0;
    return !GSS_ERROR(library_.verify_mic(&minor, context_, &in, &mark, nullptr));
  }
  Result<Buffer> seal(ByteSpan plain) override {
    gss_buffer_desc in = as_gss(plain);
    GssBuffer out(library_);
    OM_uint32 minor = 0;
    int encrypted = 0;
    const OM_uint32 major = library_.wrap(&minor, context_, 1, GSS_C_QOP_DEFAULT, &in, &encrypted, out.get());
    if (!GSS_ERROR(major) && encrypted == 0)
      return fail(Errc::unsupported, "the ticket allows no encryption");
    return result(major, minor, out);
  }
  Result<Buffer> open(ByteSpan sealed) override {
    gss_buffer_desc in = as_gss(sealed);
    GssBuffer out(library_);
    OM_uint32 minor = 0;
    int encrypted = 0;
    const OM_uint32 major = library_.unwrap(&minor, context_, &in, out.get(), &encrypted, nullptr);
    if (!GSS_ERROR(major) && encrypted == 0) return fail(Errc::corrupt, "it is not encrypted");
    return result(major, minor, out);
  }

 private:
  Result<Buffer> result(OM_uint32 major, OM_uint32 minor, const GssBuffer& out) const {
    if (GSS_ERROR(major)) return fail(Errc::corrupt, describe_status(library_, major, minor));
    return Buffer::copy_of(out.span());
  }
  const GssLibrary& library_;
  gss_ctx_id_t context_;
};

class SystemKerberos final : public Kerberos {
 public:
  explicit SystemKerberos(std::string keytab) : keytab_(std::move(keytab)) {}

  Result<void> check() const override {
    TRY_ASSIGN(const GssLibrary* library, detail::load_gss());
    gss_cred_id_t keys = GSS_C_NO_CREDENTIAL;
    OM_uint32 minor = 0;
    const OM_uint32 major = read_keys(*library, &minor, &keys);
    if (GSS_ERROR(major))
      return fail(Errc::not_configured,
                  "the keytab cannot be used: " + describe_status(*library, major, minor));
    library->release_cred(&minor, &keys);
    return {};
  }

  KerberosAnswer accept(ByteSpan token) const override {
    KerberosAnswer out;
    const Result<const GssLibrary*> loaded = detail::load_gss();
    if (!loaded) {
      out.major = GSS_S_UNAVAILABLE;
      out.error = loaded.error().text;
      return out;
    }
    const GssLibrary& library = **loaded;
    gss_cred_id_t keys = GSS_C_NO_CREDENTIAL;
    // Each time anew, so that a new keytab counts at once.
    out.major = read_keys(library, &out.minor, &keys);
    if (!GSS_ERROR(out.major)) accept_by(library, keys, token, out);
    if (out.session == nullptr) out.error = describe_status(library, out.major, out.minor);
    OM_uint32 ignored = 0;
    library.release_cred(&ignored, &keys);
    return out;
  }

  Result<std::optional<SystemUser>> find_user(const std::string& name) const override {
    return detail::find_system_user(name);
  }
  Result<std::optional<u32>> find_group(const std::string& name) const override {
    return detail::find_system_group(name);
  }

 private:
  OM_uint32 read_keys(const GssLibrary& library, OM_uint32* minor, gss_cred_id_t* out) const {
    // Who repeats somebody's ticket has no keys to call with. So there is no need for a file of all tickets.
    std::array<gss_key_value_element_desc, 2> places = {{{"rcache", "none:"}, {"keytab", keytab_.c_str()}}};
    const gss_key_value_set_desc set = {keytab_.empty() ? 1u : 2u, places.data()};
    gss_OID_desc mechanism = kerberos_mechanism();
    gss_OID_set_desc mechanisms = {1, &mechanism};
    return library.acquire_cred_from(minor, GSS_C_NO_NAME, GSS_C_INDEFINITE, &mechanisms, GSS_C_ACCEPT, &set,
                                     out, nullptr, nullptr);
  }

  static void accept_by(const GssLibrary& library, gss_cred_id_t keys, ByteSpan token, KerberosAnswer& out) {
    gss_ctx_id_t context = GSS_C_NO_CONTEXT;
    gss_name_t client = GSS_C_NO_NAME;
    gss_buffer_desc in = as_gss(token);
    GssBuffer answer(library);
    OM_uint32 seconds = 0, ignored = 0;
    out.major = library.accept_sec_context(&out.minor, &context, keys, &in, GSS_C_NO_CHANNEL_BINDINGS,
                                           &client, nullptr, answer.get(), nullptr, &seconds, nullptr);
    out.token = Buffer::copy_of(answer.span());
    // Kerberos needs one step. Only other kinds of clients than those of NFS ask for more.
    if (out.major == GSS_S_COMPLETE) {
      out.session = std::make_unique<GssSession>(library, context);
      out.lifetime = std::chrono::seconds(seconds);
      GssBuffer principal(library), user(library);
      if (!GSS_ERROR(library.display_name(&ignored, client, principal.get(), nullptr)))
        out.principal = principal.text();
      if (!GSS_ERROR(library.localname(&ignored, client, GSS_C_NO_OID, user.get()))) out.user = user.text();
    } else {
      if (!GSS_ERROR(out.major)) out.major = GSS_S_FAILURE;
      library.delete_sec_context(&ignored, &context, GSS_C_NO_BUFFER);
    }
    library.release_name(&ignored, &client);
  }

  const std::string keytab_;
};

}  // namespace

std::unique_ptr<Kerberos> system_kerberos(std::string keytab) {
  return std::make_unique<SystemKerberos>(std::move(keytab));
}

}  // namespace claudefs::runtime
