// Finds what this release does not know in a command. A leader refuses such a command, whoever sends it. A
// replica that finds it in the log stops: it must not skip what the others perform. docs/formats/metadata.md.
#pragma once

#include <optional>
#include <string>

#include "meta/shard_machine.h"

namespace claudefs::meta {

// The log entry of a command: a CommandEntry with one more field. Leaders of the first release wrote it
// without that field. They proposed whatever came, and all replicas skipped what they did not know. So
// replicas still skip an unknown command without `known`.
struct ProposedCommand {
  CommandEntry command;
  bool known = false;  // to the leader that proposed it
  static auto fields(auto& self) {
    return field_list(self.command.kind, self.command.hlc, self.command.id, self.command.body, self.known);
  }
};

// Names the command, message or part of a transaction that is not known here; nothing if all is known.
std::optional<std::string> unknown_in(const OperationTable& table, u16 kind, const Buffer& body);

// The same for log entries.
std::optional<raft::UnknownEntry> first_unknown_entry(const OperationTable& table,
                                                      const std::vector<raft::Committed>& entries);

// For leaders, before they propose. Errors: unsupported.
Result<void> check_known(const OperationTable& table, u16 kind, const Buffer& body);

}  // namespace claudefs::meta
