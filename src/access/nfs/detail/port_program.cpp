#include "access/nfs/detail/port_program.h"

#include <algorithm>

#include <fmt/format.h>

#include "access/nfs/ask.h"
#include "access/nfs/detail/address_use.h"

namespace claudefs::access::nfs::detail {
namespace {

enum class PortCall : u32 { nothing = 0, set = 1, find = 3, list = 4, find_version = 9 };
constexpr u32 kTcp = 6, kPortMapperPort = 111;

struct Mapping {
  u32 program = 0, version = 0, protocol = 0, port = 0;
  static auto fields(auto& self) { return field_list(self.program, self.version, self.protocol, self.port); }
};

struct RpcbindMapping {
  u32 program = 0, version = 0;
  std::string network, address, owner;
  static auto fields(auto& self) {
    return field_list(self.program, self.version, self.network, self.address, self.owner);
  }
};

std::string universal_address(const std::string& host, u32 port) {  // RFC 5665
  return fmt::format("{}.{}.{}", host, port >> 8, port & 0xff);
}

RpcbindMapping rpcbind_mapping(const Program& program, const std::string& host, u32 port) {
  return {program.number(), program.version(), host.contains(':') ? "tcp6" : "tcp",
          universal_address(host, port), "claudefs"};
}

}  // namespace

runtime::Task<Result<void>> register_programs(runtime::Stream* rpcbind, std::vector<const Program*> programs,
                                              u16 port, bool ipv6) {
  std::vector<RpcbindMapping> mappings;
  for (const Program* program : programs) {
    mappings.push_back(rpcbind_mapping(*program, "0.0.0.0", port));
    if (ipv6) mappings.push_back(rpcbind_mapping(*program, "::", port));
  }
  Result<void> outcome;
  u32 id = 0;
  for (const RpcbindMapping& mapping : mappings) {
    XdrWriter arguments;
    arguments.put(mapping);
    OutgoingCall set{100000, 3, static_cast<u32>(PortCall::set), {}, std::move(arguments).finish()};
    XdrReader reply(co_await ask(rpcbind, ++id, std::move(set), 1024));
    if (reply.number() == 0)
      outcome =
          fail(Errc::exists, fmt::format("another server has registered program {0} version {1}: stop it, or "
                                         "run `rpcinfo -d {0} {1}`",
                                         mapping.program, mapping.version));
  }
  co_return outcome;
}

bool PortProgram::serves(u32 program, std::optional<u32> version) const {
  return std::ranges::any_of(programs_, [&](const Program* one) {
    return one->number() == program && (!version || one->version() == *version);
  });
}

Answer PortProgram::answer_rpcbind(const Call& call) const {
  const std::string host = AddressUse::host_of(call.at);
  const auto procedure = static_cast<PortCall>(call.procedure);
  XdrWriter out;
  if (procedure == PortCall::find || procedure == PortCall::find_version) {
    XdrReader in(call.arguments);
    const std::optional<RpcbindMapping> asked = read_xdr<RpcbindMapping>(in);
    if (!asked) return {Accepted::bad_arguments, {}};
    const auto version = procedure == PortCall::find ? std::nullopt : std::optional(asked->version);
    const bool tcp = asked->network.starts_with("tcp");
    if (asked->program == number())
      out.put(universal_address(host, kPortMapperPort));
    else
      out.put(tcp && serves(asked->program, version) ? universal_address(host, port_) : std::string());
  } else if (procedure == PortCall::list) {
    Chain<RpcbindMapping> all;
    for (const Program* program : programs_) all.items.push_back(rpcbind_mapping(*program, host, port_));
    out.put(all);
  } else {
    return {procedure == PortCall::nothing ? Accepted::success : Accepted::no_procedure, {}};
  }
  return {Accepted::success, std::move(out).finish()};
}

runtime::Task<Answer> PortProgram::answer(Call call) {
  if (version_ > 2) co_return answer_rpcbind(call);
  XdrWriter out;
  switch (static_cast<PortCall>(call.procedure)) {
    case PortCall::nothing:
      co_return Answer{};
    case PortCall::find: {
      XdrReader in(call.arguments);
      const std::optional<Mapping> asked = read_xdr<Mapping>(in);
      if (!asked) co_return Answer{Accepted::bad_arguments, {}};
      const u32 port = asked->protocol == kTcp && serves(asked->program, std::nullopt) ? port_ : 0;
      out.put(asked->program == number() ? kPortMapperPort : port);
      break;
    }
    case PortCall::list: {
      Chain<Mapping> all;
      for (const Program* program : programs_)
        all.items.push_back({program->number(), program->version(), kTcp, port_});
      out.put(all);
      break;
    }
    default:
      co_return Answer{Accepted::no_procedure, {}};
  }
  co_return Answer{Accepted::success, std::move(out).finish()};
}

}  // namespace claudefs::access::nfs::detail
