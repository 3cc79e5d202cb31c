// The leader's side of filling stubs. A directory's entries need ids from the shards of their inodes.
#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "meta/commands.h"
#include "meta/detail/fragments.h"
#include "meta/detail/namespace.h"
#include "meta/detail/volumes.h"
#include "meta/get_files.h"
#include "meta/history/clones.h"
#include "meta/history/commands.h"
#include "meta/history/versions.h"
#include "meta/lease_operations.h"
#include "meta/warming.h"
#include "runtime/periodic.h"
#include "runtime/rounds.h"
#include "runtime/scope.h"

namespace claudefs::meta::history {
using namespace std::chrono_literals;
using runtime::Task;
namespace {

constexpr std::size_t kEntriesPerPage = 256;
constexpr std::size_t kConcurrentFills = 4;  // per shard

// The next page of a directory, with the ids of the snapshot.
Result<FillStub> read_page(const ReadContext& state, InodeId directory, const Stub& stub) {
  TRY_ASSIGN(const View source, View::open(state, stub.source));
  FillStub page{directory, stub.next};
  const std::string prefix = dentries_key(stub.original);
  for (const KeyValue& row : read_rows(source, prefix, kEntriesPerPage, dentry_key(stub.original, stub.next)))
    page.entries.push_back({number_in(row.key, prefix.size()), decode_row<Dentry>(row.value)});
  page.last = page.entries.size() < kEntriesPerPage;
  if (page.last) page.fragments = load_fragments(source, stub.original).value_or(FragmentRecord{}).map;
  return page;
}

Task<Result<FillStub>> import_page(ShardService* service, Inode directory, FillStub page) {
  std::vector<InodeId*> ids;
  for (EntryRow& row : page.entries)
    if (!row.dentry.name.empty()) ids.push_back(&row.dentry.inode);
  for (Fragment& fragment : page.fragments) ids.push_back(&fragment.inode);
  std::map<ShardId, std::vector<InodeId>> by_shard;
  for (const InodeId* id : ids) by_shard[id->shard()].push_back(*id);
  std::vector<Task<Result<ImportInodes::Reply>>> calls;
  for (auto& [shard, inodes] : by_shard)
    calls.push_back(
        service->call_op(shard, ImportInodes{directory.volume, directory_of(directory), std::move(inodes)}));
  std::map<InodeId, InodeId> copies;
  for (auto& reply : co_await runtime::join_all(service->env().executor(), std::move(calls))) {
    if (!reply) co_return fail(reply.error());
    copies.merge(reply->copies);
  }
  for (InodeId* id : ids) *id = copies.at(*id);
  co_return page;
}

}  // namespace

std::vector<InodeId> StubFiller::needed_by(const ReadContext& state, const cluster::ShardRequest& request,
                                           const DecodedRequest* decoded) {
  // A stub has its attributes, and read_extents() reads through to the snapshot.
  const u16 kind = request.kind;
  if (kind == GetAttributes::kKind || kind == GetExtents::kKind || kind == GetFiles::kKind) return {};
  if ((decoded == nullptr && kind != AcquireLease::kKind && kind != AcquireRanges::kKind) ||
      !is_used(state, Table::clone))
    return {};
  if (CFS_MUTANT(snapshot_clone_shows_stubs)) return {};
  std::vector<InodeId> inodes;
  if (decoded != nullptr) {
    Claims claims = decoded->claims(state);
    inodes = std::move(kind == FindDentry::kKind ? claims.reads : claims.named);
    inodes.insert(inodes.end(), claims.changes.begin(), claims.changes.end());
  } else if (kind == AcquireRanges::kKind) {
    if (const auto ranges = wire::decode<AcquireRanges>(request.body)) inodes.push_back(ranges->inode);
  } else if (const auto acquire = wire::decode<AcquireLease>(request.body); acquire && acquire->write) {
    inodes.push_back(acquire->inode);  // or a recall would have to wait for the copy
  }
  std::erase_if(inodes, [&](InodeId inode) { return !state.get(stub_key(inode)); });
  if (!inodes.empty()) CFS_PROBE(meta_stub_filled_on_demand, "a request waits for a part of a clone");
  return inodes;
}

Task<Result<void>> StubFiller::fill_page(InodeId id, Stub stub) {
  struct Filling {
    StubFiller& filler;
    InodeId inode;
    ~Filling() {
      filler.filling_.erase(inode);
      filler.page_done_.notify_all();
    }
  } const filling{*this, *filling_.insert(id).first};
  const ReadContext& state = service_.machine(id.shard())->reader();
  FillStub page{id, stub.next};
  if (const Result<Inode> directory = load_directory(state, id);
      directory && !is_deleted(state, stub.volume)) {
    page = co_await read_page(state, id, stub);
    page = co_await import_page(&service_, *directory, std::move(page));
  }
  co_await service_.propose_op(id.shard(), std::move(page));
  co_return Result<void>();
}

Task<Result<void>> StubFiller::fill(std::vector<InodeId> inodes) {
  const runtime::Instant deadline = service_.env().now() + 1s;
  for (const InodeId inode : inodes) {
    for (;;) {
      if (!service_.leads(inode.shard())) co_return fail(Errc::not_leader, "the shard has another leader");
      const auto stub = service_.machine(inode.shard())->reader().load<Stub>(stub_key(inode));
      if (!stub) break;
      if (service_.env().now() >= deadline)
        co_return fail(Errc::busy, "this part of the clone is being copied");
      if (filling_.contains(inode)) {
        co_await page_done_.wait_until(deadline);
        continue;
      }
      // The error is not the answer to the request that waits.
      const Result<void> done = co_await fill_page(inode, *stub).result();
      if (!done) co_return fail(Errc::busy, "cannot copy this part of the clone: " + done.error().text);
    }
  }
  co_return Result<void>();
}

Task<void> StubFiller::flatten(ShardId shard, Term) {
  runtime::Env& env = service_.env();
  const ReadContext& state = service_.machine(shard)->reader();
  std::string cursor;  // so that a stub that fails does not block the others
  for (;;) {
    if (!co_await read_warmed(service_, shard, is_used, Table::clone)) {
      co_await runtime::sleep_until_round(env.executor(), 1s);
      continue;
    }
    co_await service_.machine(shard)->warm_if_cold(reads_of_scan(stubs_key(), kConcurrentFills, cursor));
    const runtime::Instant began = env.now();
    std::vector<Task<Result<void>>> fills;
    for (const KeyValue& row : read_rows(state, stubs_key(), kConcurrentFills, std::exchange(cursor, {}))) {
      fills.push_back(fill({InodeId{number_in(row.key, 2)}}));
      cursor = row.key + '\0';
    }
    for (const Result<void>& filled : co_await runtime::join_all(env.executor(), std::move(fills)))
      runtime::report_outcome("clone_flatten", filled, shard);
    co_await service_.machine(shard)->warm_if_cold(reads_of_scan(clones_key()));
    for (const KeyValue& row : read_rows(state, clones_key(), kAllRows))
      if (decode_row<CloneState>(row.value).ended)
        runtime::report_outcome("clone_flatten",
                                co_await service_.propose_op(shard, EndClone(volume_in(row.key))), shard);
    // Clients get at least half of the time.
    const runtime::Duration pause =
        cursor.empty() ? 100ms : std::min<runtime::Duration>(env.now() - began + 1ms, 1s);
    co_await env.executor().sleep(pause);
  }
}

}  // namespace claudefs::meta::history
