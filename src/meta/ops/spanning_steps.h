// Steps that change inodes of several shards: docs/architecture/steps-over-shards.md. The client sends its
// plan with the operation. Each shard checks what it knows of that plan, and performs its own parts.
#pragma once

#include "meta/ops/ops.h"
#include "meta/steps.h"

namespace claudefs::meta {

struct SpanningStep {
  static constexpr u16 kKind = kSpanningStep;
  using Reply = Nothing;
  u16 kind = 0;  // of the operation
  Buffer body;
  // What the plan relies on beside its first directory: the file of a link, or where a rename leads.
  std::optional<Inode> other = {};
  std::optional<Dentry> replaced = {};
  std::vector<Part> parts = {};
  static auto fields(auto& self) {
    return field_list(self.kind, self.body, self.other, self.replaced, self.parts);
  }
};
// One shard's share of a SpanningStep. Only leaders make these, for CommitSteps.
struct StepShare {
  static constexpr u16 kKind = 0x01f7;
  using Reply = Nothing;
  std::vector<Part> parts;
  InodeId moved{};  // by a rename, if it lies in this shard
  InodeId payer{};  // of its new directory
  static auto fields(auto& self) { return field_list(self.parts, self.moved, self.payer); }
};

// For a client, whose context has the rows of all shards. It must send `to_send` in place of the step.
Result<Buffer> run_spanning_step(ApplyContext& context, const Step& step, Step& to_send);
// The shard of each of these must agree to the step.
Result<std::vector<InodeId>> inodes_of(const SpanningStep& step);
// For a leader, whose context has the steps before this one. invalid_argument: the client's plan is wrong.
// Adds to `payers` if the step moves something into a directory of this shard that has another payer by now.
Result<StepShare> share_of(const ApplyContext& context, const Step& step, std::vector<NewPayer>& payers);

}  // namespace claudefs::meta
