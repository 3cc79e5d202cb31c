// The requests of `claudefs purge`. service/purge_request.cpp decides about the files.
#include "meta/unused_files.h"

#include "meta/detail/fragments.h"
#include "meta/detail/keys.h"
#include "meta/detail/last_use.h"
#include "meta/detail/volumes.h"
#include "meta/ops/propose_if_known.h"
#include "meta/service/purge_request.h"

namespace claudefs::meta {
namespace {

constexpr Table kUnrecordedReadsTable{0x7a};
constexpr std::size_t kMaxReaderNameBytes = 255;

std::string unrecorded_reads_key(VolumeId volume) {
  return Key(kUnrecordedReadsTable).be64(volume.value).take();
}

// No query, because those recall leases only for a session.
runtime::Task<Result<Buffer>> inspect_directory(NamespaceService& leader, Asked<InspectDirectory> asked) {
  co_await leader.service().barrier(asked.shard);
  const ReadContext& state = leader.state(asked.shard);
  const InodeId id = asked.op.directory;
  co_await check_unlocked(state, std::vector(1, id));  // a decided rename may not have arrived yet
  InspectDirectory::Reply reply;
  reply.inode = co_await load_directory(state, id);
  if (is_split(reply.inode)) reply.fragments = load_fragments(state, id).value_or(FragmentRecord()).map;
  reply.renamed_by = renamed_by(state, reply.inode);
  reply.is_exempt = state.get(xattr_key(id, kExemptXattr)).has_value();
  co_return wire::encode(reply);
}

// A claim would recall the leader's own lease.
void name_purged_files(ClaimCollector& out, const PurgeFiles& op) {
  for (const PurgeCandidate& file : op.files) out.name(file.inode);
}

Result<Nothing> apply_note_unrecorded_reads(ApplyContext& context, const NoteUnrecordedReads& op) {
  if (!load_volume(context, op.volume)) return fail(Errc::not_found, "there is no such volume");
  context.store(unrecorded_reads_key(op.volume),
                FindUnrecordedReads::Reply{context.now().seconds, op.client.substr(0, kMaxReaderNameBytes)});
  return Nothing{};
}

Result<FindUnrecordedReads::Reply> find_unrecorded_reads(const ReadContext& state,
                                                         const FindUnrecordedReads& op) {
  if (level_of(state) < kPurgeLevel) return fail(Errc::unsupported, kNeedsLevel);
  return state.load<FindUnrecordedReads::Reply>(unrecorded_reads_key(op.volume))
      .value_or(FindUnrecordedReads::Reply());
}

}  // namespace

void register_unused_files(OperationTable& table) {
  table.procedure<PurgeFiles>(run_purge_files, name_purged_files);
  table.procedure<InspectDirectory>(inspect_directory, claims_read<&InspectDirectory::directory>);
  table.command<NoteUnrecordedReads>(apply_note_unrecorded_reads, claims_nothing,
                                     {.procedure = propose_if_known<NoteUnrecordedReads, kPurgeLevel>});
  table.query<FindUnrecordedReads>(find_unrecorded_reads, claims_nothing);
  table.open_to_clients(ClientUse::read, {NoteUnrecordedReads::kKind});
}

}  // namespace claudefs::meta
