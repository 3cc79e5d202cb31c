#include <algorithm>

#include "base/mutant.h"
#include "client/detail/loans/loan_table.h"
#include "client/detail/recovery/records.h"
#include "meta/extent_places.h"
#include "meta/nfs_locks.h"
#include "meta/operations.h"
#include "runtime/sync.h"

namespace claudefs::client {

namespace {

using runtime::Task;
using UseKind = LoggedUse::Kind;

constexpr std::size_t kMinLentPlaces = 16;

// Logs `use` if its loans are valid and `accept` agrees, which runs under the lock.
template <class Accept>
bool use_loan(LoanTable& table, runtime::Instant now, LoggedUse use, Accept accept) {
  if (use.file == nullptr || use.file->is_for_writing != (use.kind == UseKind::write)) return false;
  use.at = now;
  {
    const std::lock_guard lock(table.lock);
    if (!use.file->is_valid(now) || (use.name && !use.name->place->is_valid(now))) return false;
    if (table.log.size() >= kMaxLoggedUses || !accept(*use.file, use)) return false;
    if (use.record) table.records->publish(use.record);
    table.log.push_back(std::move(use));
    if (std::exchange(table.is_watched, true)) return true;
  }
  table.wake_lender();
  return true;
}

bool use_loan(LoanTable& table, runtime::Instant now, LoggedUse use) {
  return use_loan(table, now, std::move(use), [](const FileLoan&, const LoggedUse&) { return true; });
}

std::optional<Borrower::Found> find_attributes(LoanTable& table, runtime::Instant now, LoggedUse logged) {
  if (logged.file == nullptr) return std::nullopt;
  Borrower::Found found{logged.file->attributes};
  const bool used = use_loan(table, now, std::move(logged), [&](const FileLoan& file, LoggedUse& use) {
    found.inode.accessed = file.accessed;
    found.attributes_valid = use.attributes_valid = file.terms->trusted_until - now;
    if (use.name) found.name_valid = use.name_valid = use.name->place->terms->trusted_until - now;
    return file.due_reads == 0;
  });
  return used ? std::optional(std::move(found)) : std::nullopt;
}

std::shared_ptr<LentContent> lent_content_of(FileLoan& file) {
  const std::lock_guard lock(file.content_lock);
  std::shared_ptr<LentContent> content = file.content.lock();
  if (content == nullptr) {
    file.content = content = std::make_shared<LentContent>();
    content->extents.reset(file.attributes.data_version);
  }
  return content;
}

// The committed bytes of one read.
struct LentFetch {
  runtime::Env& env;
  runtime::Scope& scope;
  std::shared_ptr<const FileLoan> file;
  std::shared_ptr<LentContent> content;
  u64 offset = 0, end = 0;
  bool in_order = false;
  std::shared_ptr<data::ChunkIo> io = file->terms->chunk_io ? file->terms->chunk_io(env) : nullptr;

  bool is_small() const { return file->attributes.size <= kWhollyLentBytes; }
  // A read from the start of a small file fetches the rest as well.
  u64 wanted_end() const { return in_order && offset == 0 ? file->attributes.size : end; }

  Task<Result<void>> load_extents(ExtentCache::Range asked) const {
    const LoanTerms& terms = *file->terms;
    const std::shared_ptr<cluster::Link> link = terms.links ? terms.links->here(env) : nullptr;
    if (link == nullptr) co_return fail(Errc::unavailable);
    const meta::with_places::GetExtents get{{file->id, asked.offset, asked.end - asked.offset}, !is_small()};
    const cluster::RequestId id{terms.session};
    meta::PlacedExtentsReply reply = co_await link->router().call(file->id.shard(), get, id);
    if (io != nullptr) io->take_hints(reply.places);
    if (reply.inode.data_version != file->attributes.data_version) co_return fail(Errc::stale);
    if (reply.truncated && !reply.extents.empty())
      asked.end = reply.extents.back().offset + reply.extents.back().length;
    if (io != nullptr && reply.extents.size() >= kMinLentPlaces) {
      std::vector<meta::ChunkRef> chunks;
      for (const meta::Extent& extent : reply.extents)
        if (const auto* ref = std::get_if<meta::ChunkRef>(&extent.content)) chunks.push_back(*ref);
      io->prefetch_places(std::move(chunks));
    }
    const std::lock_guard lock(content->lock);
    content->extents.make_room(terms.extent_limit);
    content->extents.learn(asked.offset, asked.end, std::move(reply.extents));
    co_return Result<void>();
  }

  Task<Result<std::vector<meta::Extent>>> extents() const {
    constexpr int kQuestions = 2;
    for (int asked = 0;; ++asked) {
      ExtentCache::Range range{0, file->attributes.size};
      {
        const std::lock_guard lock(content->lock);
        const ExtentCache& known = content->extents;
        const std::optional<u64> unknown = known.first_unknown(offset, end);
        if (!unknown) co_return known.in(offset, wanted_end());
        if (!is_small() || asked != 0)
          range = known.to_ask_for(
              {*unknown, end},
              known.worth_asking_for(file->attributes.allocated_bytes, file->terms->extent_limit), 0);
      }
      if (asked == kQuestions) co_return fail(Errc::busy);
      co_await load_extents(range);
    }
  }

  // An inline extent may hold fewer bytes than it covers.
  Task<Result<Buffer>> bytes_of(meta::Extent extent) const {
    const u64 from = std::max(offset, extent.offset) - extent.offset;
    const u64 to = std::min(end - extent.offset, extent.length);
    if (const auto* in_metadata = std::get_if<meta::InlineData>(&extent.content)) {
      const u64 last = std::min<u64>(to, in_metadata->bytes.size());
      co_return from < last ? in_metadata->bytes.slice(from, last - from) : Buffer();
    }
    if (io == nullptr) co_return fail(Errc::unavailable);
    const meta::ChunkRef ref = std::get<meta::ChunkRef>(extent.content);
    const u32 start = static_cast<u32>(ref.offset_in_chunk + from), length = static_cast<u32>(to - from);
    if (!in_order) co_return co_await io->read_part(ref, start, length).result();
    const Buffer chunk = co_await io->read(ref);
    if (chunk.size() < u64{start} + length) co_return fail(Errc::corrupt);
    co_return chunk.slice(start, length);
  }

  static Task<void> fetch_ahead(std::shared_ptr<data::ChunkIo> from, meta::ChunkRef ref) {
    (void)co_await from->read(ref).result();
  }

  Task<Result<ReadResult>> run() const {
    const std::vector<meta::Extent> all = co_await extents();
    std::vector<Task<Result<Buffer>>> reads;
    for (const meta::Extent& extent : all) {
      const auto* ref = std::get_if<meta::ChunkRef>(&extent.content);
      if (extent.offset < end)
        reads.push_back(bytes_of(extent));
      else if (ref != nullptr && io != nullptr)
        scope.spawn(fetch_ahead(io, *ref));
    }
    std::vector<Result<Buffer>> parts = co_await runtime::join_all(env.executor(), std::move(reads));
    ReadResult out;
    u64 at = offset;
    for (std::size_t i = 0; i < parts.size(); ++i) {
      if (!parts[i]) co_return fail(parts[i].error());
      if (all[i].offset > at) out.pieces.push_back(Buffer::zeros(all[i].offset - at));
      at = std::max(at, all[i].offset) + parts[i]->size();
      out.pieces.push_back(std::move(*parts[i]));
    }
    if (at < end) out.pieces.push_back(Buffer::zeros(end - at));
    co_return out;
  }
};

using LentBytes = runtime::Promised<Result<ReadResult>>;

Task<void> run_fetch(LentFetch fetch, std::shared_ptr<LentBytes> to) {
  to->set(co_await fetch.run().result());
}

bool continues_sequence(LentContent& content, u64 offset, u64 end, u64 file_size) {
  const std::lock_guard lock(content.lock);
  content.bytes_read += end - offset;
  const ReadSequence& sequence =
      content.reads.note({offset, end, file_size, content.bytes_read}, {kWhollyLentBytes, kWhollyLentBytes});
  return sequence.ahead != 0 || sequence.goes_backwards();
}

}  // namespace

Borrower::Borrower(runtime::Env& env, std::shared_ptr<LoanTable> table)
    : env_(env), owner_(env), table_(std::move(table)), scope_(env.executor()) {}

Borrower::~Borrower() = default;

std::optional<Borrower::Found> Borrower::lookup(const Requester& by, InodeId parent,
                                                const std::string& name) {
  owner_.check();
  const std::shared_ptr<const NameLoan> loan = table_->names.find(LoanTable::key_of(parent, name));
  if (loan == nullptr || loan->parent != parent || loan->name != name) return std::nullopt;
  return find_attributes(*table_, env_.now(),
                         {.kind = UseKind::lookup, .by = by, .file = loan->file, .name = loan});
}

std::optional<Borrower::Found> Borrower::get_attributes(const Requester& by, InodeId inode) {
  owner_.check();
  return find_attributes(*table_, env_.now(),
                         {.kind = UseKind::attributes, .by = by, .file = table_->files.find(inode.value)});
}

bool Borrower::lacks_flag(const Requester& by, InodeId inode, u32 flag) {
  owner_.check();
  return use_loan(
      *table_, env_.now(), {.by = by, .file = table_->files.find(inode.value)},
      [flag](const FileLoan& file, const LoggedUse&) { return (file.attributes.flags & flag) == 0; });
}

std::optional<Opened> Borrower::open(const Requester& by, InodeId inode, const OpenFlags& flags) {
  owner_.check();
  const std::shared_ptr<FileLoan> loan = table_->files.find(inode.value);
  if (loan == nullptr || !flags.read || flags.write || flags.truncate ||
      meta::may_deny(loan->attributes, meta::kShareRead))
    return std::nullopt;
  Opened opened{loan->attributes};
  LoggedUse logged{.kind = UseKind::open, .by = by, .file = loan};
  logged.keep_access_time = flags.keep_access_time;
  logged.execute = flags.execute;
  const bool used = use_loan(*table_, env_.now(), std::move(logged), [&](FileLoan& file, LoggedUse& use) {
    if (file.due_reads != 0) return false;
    opened.inode.accessed = file.accessed;
    opened.handle = use.handle = HandleId{++table_->last_handle};
    if (RecordStore* const records = table_->records.get()) {
      const SavedHandle saved{.file = {use.handle, inode, true, false, flags.execute},
                              .call = by.call,
                              .keep_access_time = flags.keep_access_time};
      use.record = records->prepare(RecordKind::handle, wire::encode(saved));
    }
    opened.keep_cache = std::exchange(file.has_pages, true) && (flags.keep_access_time || !file.read_is_due);
    return true;
  });
  return used ? std::optional(std::move(opened)) : std::nullopt;
}

Task<std::optional<ReadResult>> Borrower::read(Requester by, InodeId inode, Read read) {
  owner_.check();
  const std::shared_ptr<FileLoan> loan = table_->files.find(inode.value);
  if (loan == nullptr || loan->is_for_writing) co_return std::nullopt;
  const u64 size = loan->attributes.size;
  LoggedUse logged{.kind = UseKind::read, .by = by, .file = loan, .handle = read.handle};
  logged.offset = read.offset;
  logged.bytes = std::min(read.length, size - std::min(size, read.offset));
  logged.is_short = logged.bytes < read.length;
  logged.fills_cache = read.fills_cache;
  ReadResult result;
  if (logged.bytes != 0) {
    const u64 end = read.offset + logged.bytes;
    logged.content = lent_content_of(*loan);
    const bool in_order = continues_sequence(*logged.content, read.offset, end, size);
    if (in_order && size > kWhollyLentBytes) co_return std::nullopt;
    const auto bytes = std::make_shared<LentBytes>(env_.executor());
    scope_.spawn(run_fetch({env_, scope_, loan, logged.content, read.offset, end, in_order}, bytes));
    std::optional<Result<ReadResult>> got = co_await bytes->wait_until(env_.now() + kLentCallWithin);
    if (got && !*got) {  // the extents may name chunks that are gone
      const std::lock_guard lock(logged.content->lock);
      logged.content->extents.reset(loan->attributes.data_version);
    }
    if (!got || !*got) co_return std::nullopt;
    result = std::move(**got);
  }
  // Only now: the loan must have lasted throughout the fetch.
  const bool used = use_loan(*table_, env_.now(), std::move(logged), [](FileLoan& file, LoggedUse& use) {
    use.was_due = file.read_is_due && use.bytes != 0;
    if (use.was_due) ++file.due_reads;
    return true;
  });
  co_return used ? std::optional(std::move(result)) : std::nullopt;
}

bool Borrower::write(const Requester& by, InodeId inode, HandleId handle, u64 offset, const Buffer& data) {
  owner_.check();
  if (data.empty() || offset > meta::kFileSizeMax || data.size() > meta::kFileSizeMax - offset) return false;
  LoggedUse logged{.kind = UseKind::write, .by = by, .file = table_->files.find(inode.value)};
  logged.offset = offset;
  logged.bytes = data.size();
  Record record;
  if (table_->records && logged.file != nullptr && logged.file->is_for_writing)
    record = table_->records->prepare(RecordKind::write, wire::encode(SavedWrite{inode, offset, by.call}),
                                      {&data, 1});
  return use_loan(*table_, env_.now(), std::move(logged), [&](FileLoan& file, const LoggedUse&) {
    if (file.credit < data.size() || std::ranges::count(file.writers, handle) == 0) return false;
    file.credit -= data.size();
    if (record && !CFS_MUTANT(recovery_misses_lent_write)) table_->records->publish(record);
    file.writes.push_back({handle, offset, data, std::move(record)});
    return true;
  });
}

bool Borrower::flush(const Requester& by, InodeId inode) {
  owner_.check();
  return use_loan(*table_, env_.now(), {.by = by, .file = table_->files.find(inode.value)});
}

bool Borrower::release(const Requester& by, InodeId inode, HandleId handle) {
  owner_.check();
  LoggedUse logged{
      .kind = UseKind::release, .by = by, .file = table_->files.find(inode.value), .handle = handle};
  if (table_->records) logged.record = table_->records->prepare(RecordKind::closed_handle, handle.value);
  return use_loan(*table_, env_.now(), std::move(logged));
}

}  // namespace claudefs::client
