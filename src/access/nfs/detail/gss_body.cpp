#include "access/nfs/detail/gss_body.h"

#include "base/mutant.h"

namespace claudefs::access::nfs::detail {
namespace {

struct Signed {
  Buffer content, signature;
  static auto fields(auto& self) { return field_list(self.content, self.signature); }
};

// The number of the call stands before its arguments, so that nobody can put those of another one there.
std::optional<Buffer> without_sequence(const Buffer& content, u32 sequence) {
  XdrReader in(content);
  const u32 found = in.number();
  if (!in.ok() || found != sequence) return std::nullopt;
  return in.rest();
}

}  // namespace

Buffer word_of(u32 value) {
  XdrWriter out;
  out.number(value);
  return std::move(out).finish().front();
}

std::optional<Buffer> open_arguments(runtime::KerberosSession& session, const GssCall& call) {
  if (call.service == GssService::none) return call.call.arguments;
  XdrReader in(call.call.arguments);
  if (call.service == GssService::integrity) {
    const std::optional<Signed> body = read_xdr<Signed>(in);
    if (!body ||
        (!session.is_signed(body->content, body->signature) && !CFS_MUTANT(nfs_secured_call_changed)))
      return std::nullopt;
    return without_sequence(body->content, call.sequence);
  }
  const std::optional<Buffer> sealed = read_xdr<Buffer>(in);
  if (!sealed) return std::nullopt;
  const Result<Buffer> content = session.open(*sealed);
  return content ? without_sequence(*content, call.sequence) : std::nullopt;
}

Result<std::vector<Buffer>> close_results(runtime::KerberosSession& session, u32 sequence, GssService service,
                                          std::vector<Buffer> body) {
  if (service == GssService::none) return body;
  body.insert(body.begin(), word_of(sequence));
  const Buffer content = Buffer::join(body);
  XdrWriter out;
  if (service == GssService::integrity) {
    TRY_ASSIGN(const Buffer signature, session.sign(content));
    out.attach({content});
    out.put(signature);
  } else {
    TRY_ASSIGN(const Buffer sealed, session.seal(content));
    out.attach({sealed});
  }
  return std::move(out).finish();
}

}  // namespace claudefs::access::nfs::detail
