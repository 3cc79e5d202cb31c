#include "meta/detail/unknown.h"

#include <fmt/format.h>

#include "base/mutant.h"
#include "base/probe.h"
#include "meta/commands.h"
#include "meta/ops/spanning_steps.h"

namespace claudefs::meta {
namespace {

template <class Op>
std::optional<std::string> unknown_step(const Buffer& body) {
  const Result<Op> batch = wire::decode<Op>(body);
  if (!batch) return fmt::format("the form of command {:#x}", Op::kKind);
  for (const Step& step : batch->steps) {
    const bool is_share = std::is_same_v<Op, CommitSteps> && step.kind == StepShare::kKind;
    if (is_share ? !wire::decode<StepShare>(step.body) : !can_be_step(step.kind))
      return fmt::format("a step of kind {:#x}", step.kind);
  }
  return std::nullopt;
}

// Parts are alternatives of a variant, so one that is not known here makes the whole command unreadable.
template <class Op>
std::optional<std::string> unknown_part(const Buffer& body) {
  const Result<Op> op = wire::decode<Op>(body);
  if (!op) return fmt::format("a part of the transaction in command {:#x}", Op::kKind);
  for (const Part& part : op->parts)
    if (const auto* promise = std::get_if<PromiseSteps>(&part))
      if (auto unknown = unknown_step<CommitSteps>(promise->commit)) return unknown;
  return std::nullopt;
}

}  // namespace

std::optional<std::string> unknown_in(const OperationTable& table, u16 kind, const Buffer& body) {
  if (kind == Deliver::kKind) {
    const Result<Deliver> batch = wire::decode<Deliver>(body);
    if (!batch) return fmt::format("the form of command {:#x}", kind);
    for (const CommandEntry& message : batch->messages)
      if (auto unknown = unknown_in(table, message.kind, message.body)) return unknown;
    return std::nullopt;
  }
  if (table.find_command(kind) == nullptr) return fmt::format("command {:#x}", kind);
  if (kind == ApplySteps::kKind) return unknown_step<ApplySteps>(body);
  if (kind == Prepare::kKind) return unknown_part<Prepare>(body);
  if (kind == Decide::kKind) return unknown_part<Decide>(body);
  return std::nullopt;
}

std::optional<raft::UnknownEntry> first_unknown_entry(const OperationTable& table,
                                                      const std::vector<raft::Committed>& entries) {
  if (CFS_MUTANT(meta_unknown_command_skipped)) return std::nullopt;
  for (const raft::Committed& entry : entries) {
    if (entry.command.empty()) continue;
    const Result<ProposedCommand> proposed = wire::decode<ProposedCommand>(entry.command);
    if (!proposed || !proposed->known) continue;
    if (auto unknown = unknown_in(table, proposed->command.kind, proposed->command.body))
      return raft::UnknownEntry{entry.index, std::move(*unknown)};
  }
  return std::nullopt;
}

Result<void> check_known(const OperationTable& table, u16 kind, const Buffer& body) {
  if (CFS_MUTANT(meta_unknown_command_proposed)) return {};
  const std::optional<std::string> unknown = unknown_in(table, kind, body);
  if (!unknown) return {};
  CFS_PROBE(meta_unknown_refused, "a leader refuses a command that its release does not know");
  return fail(
      Errc::unsupported,
      fmt::format("the node that leads this shard does not know {}: install the sender's release on all "
                  "nodes, then try again",
                  *unknown));
}

}  // namespace claudefs::meta
