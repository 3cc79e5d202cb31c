#include "site/detail/transfers.h"

#include "codec/naming_key.h"
#include "data/brief_pins.h"
#include "data/operations.h"
#include "meta/hlc.h"

namespace claudefs::site {
namespace {

constexpr u64 kBytesInFlight = 64 << 20, kLeastWeight = 128 << 10;
constexpr std::size_t kLanes = 8, kLargeAtOnce = 2, kMaxLargeTransfers = 64, kMaxRememberedWindows = 1 << 20;
constexpr std::size_t kMaxRunning = 2 * kMaxBatch, kMaxKept = 4 * kMaxBatch;
constexpr runtime::Duration kRenewBriefPinsAfter = 3s, kWindowWaitsForSpace = 2min;

bool is_large_transfer(u64 size) { return size > kLanes * kWindowBytes; }

}  // namespace

Transfers::Transfers(Replica& replica, const Remote& remote, const Traffic& traffic)
    : replica_(replica),
      remote_(remote),
      traffic_(traffic),
      memory_(replica.env.executor(), kBytesInFlight),
      large_(replica.env.executor(), kLargeAtOnce),
      progress_(replica.env.executor()) {}

Transfers::Transfer* Transfers::find(ObjectId id) {
  const auto found = all_.find(id);
  return found == all_.end() ? nullptr : &found->second;
}

void Transfers::start(ObjectId id, const Offer& offer, const meta::Inode& base,
                      const std::string& base_content, ShardId shard) {
  const u64 size = content_of(offer.object).size;
  if (running_ >= kMaxRunning || (is_large_transfer(size) && running_large_ >= kMaxLargeTransfers)) return;
  ++running_;
  if (is_large_transfer(size)) ++running_large_;
  Transfer& transfer = all_.try_emplace(id, replica_.env.executor()).first->second;
  transfer.offer = offer;
  transfer.size = size;
  transfer.base = {base.id, base.data_version};
  transfer.draft = {base, shard};
  if (base.size > size) transfer.draft.delta.holes.push_back({size, base.size - size});
  if (const auto known = remembered_.find(id);
      known != remembered_.end() && known->second.first == base_content)
    transfer.known = known->second.second;
  transfer.scope.spawn(run(&transfer));
}

void Transfers::free_slot(const Transfer& transfer) {
  CFS_CHECK(running_ != 0 && (running_large_ != 0 || !is_large_transfer(transfer.size)));
  --running_;
  if (is_large_transfer(transfer.size)) --running_large_;
}

void Transfers::remove(ObjectId id, bool applied) {
  Transfer* const transfer = find(id);
  if (transfer == nullptr) return;
  if (!transfer->outcome) free_slot(*transfer);
  if (transfer->refusal)
    std::erase_if(smallest_refused_, [&](const auto& each) { return each.second.second == id; });
  if (!applied && transfer->draft.generation != 0) abandoned_.push_back(transfer->draft);
  if (applied && transfer->layouts.size() > 1) {
    if (remembered_windows_ > kMaxRememberedWindows) {
      remembered_.clear();
      remembered_windows_ = 0;
    }
    remembered_windows_ += transfer->layouts.size() - remembered_[id].second.size();
    remembered_[id] = {transfer->offer.object.at(kContent).value, std::move(transfer->layouts)};
  }
  all_.erase(id);
  progress_.notify_all();
}

Task<Result<void>> Transfers::note_refusal(ObjectId id, Error why, Payer payer, u64 growth) {
  Transfer* const transfer = find(id);
  if (transfer == nullptr || !transfer->outcome || !*transfer->outcome) co_return Result<void>();
  if (transfer->refusal)
    std::erase_if(smallest_refused_, [&](const auto& each) { return each.second.second == id; });
  const bool is_smallest = why.code == Errc::quota_exceeded && growth != 0 && check_quota(payer, growth);
  if (is_smallest) smallest_refused_[payer] = {growth, id};
  transfer->refusal = std::move(why);
  bool is_kept = is_smallest || all_.size() - running_ <= kMaxKept;
  // This stages the content before the pins of its chunks expire.
  if (is_kept && transfer->draft.generation == 0)
    is_kept = (co_await transfer->draft.add(&replica_, meta::ContentDelta()).result()).has_value();
  if (!is_kept) remove(id, false);
  co_return Result<void>();
}

void Transfers::set_parked(ObjectId id, bool is_parked) {
  Transfer* const transfer = find(id);
  if (transfer == nullptr) return;
  transfer->is_parked = is_parked;
  if (is_parked && transfer->outcome && !transfer->refusal && all_.size() - running_ > kMaxKept)
    remove(id, false);
}

Result<void> Transfers::check_quota(const Payer& payer, u64 growth) const {
  const auto refused = smallest_refused_.find(payer);
  if (refused == smallest_refused_.end() || growth < refused->second.first) return {};
  return fail(*all_.at(refused->second.second).refusal);
}

Task<void> Transfers::wait(std::set<ObjectId> ids, runtime::Instant deadline) {
  for (const ObjectId id : ids)
    while (find(id) != nullptr && !find(id)->outcome)
      if (!co_await progress_.wait_until(deadline)) co_return;
}

std::vector<ObjectId> Transfers::finished() const {
  std::vector<ObjectId> ids;
  for (const auto& [id, transfer] : all_)
    if (transfer.outcome && *transfer.outcome && !transfer.is_parked) ids.push_back(id);
  return ids;
}

std::vector<InodeId> Transfers::sources() const {
  std::vector<InodeId> inodes;
  for (const auto& [id, transfer] : all_)
    if (!transfer.outcome) inodes.push_back(transfer.offer.file.inode);
  return inodes;
}

u64 Transfers::bytes_left() const {
  u64 left = 0;
  for (const auto& [id, transfer] : all_) left += transfer.size - std::min(transfer.size, transfer.done);
  return left;
}

Task<Result<void>> Transfers::maintain() {
  std::vector<InodeId> unnamed;
  std::vector<ObjectId> expired;
  for (const auto& [id, transfer] : all_) {
    if (transfer.draft.base.id != transfer.base.inode) unnamed.push_back(transfer.draft.base.id);
    if (transfer.outcome && !*transfer.outcome && replica_.env.now() - transfer.ended > 10s)
      expired.push_back(id);
  }
  for (const ObjectId id : expired) remove(id, false);
  co_await replica_.hold(std::move(unnamed));
  for (const Draft& draft : std::exchange(abandoned_, {})) (void)co_await draft.abandon(&replica_).result();
  co_return Result<void>();
}

Task<void> Transfers::run(Transfer* transfer) {
  runtime::Semaphore::Permit turn;
  if (is_large_transfer(transfer->size)) turn = co_await large_.acquire();
  std::vector<Task<Result<void>>> lanes;
  while (lanes.size() < kLanes && lanes.size() * kWindowBytes < transfer->size)
    lanes.push_back(run_lane(transfer));
  transfer->outcome = co_await run_all(&replica_.env, std::move(lanes));
  transfer->ended = replica_.env.now();
  free_slot(*transfer);
  progress_.notify_all();
}

Task<runtime::Semaphore::Permit> Transfers::admit(u64 bytes) {
  const auto first_in_line = co_await admission_.lock();
  co_return co_await memory_.acquire(std::max(bytes * kBytesInFlight / budget_, kLeastWeight));
}

// About two seconds of data are in flight, so that other changes get through a slow link.
void Transfers::adjust_budget(u64 bytes, runtime::Instant began) {
  budget_ = std::clamp(replica_.env.now() - began < 2s ? budget_ + bytes : budget_ - bytes, kWindowBytes,
                       kBytesInFlight);
}

Task<Result<void>> Transfers::run_lane(Transfer* transfer) {
  while (transfer->next < transfer->size) {
    const u64 offset = std::exchange(transfer->next, transfer->next + kWindowBytes);
    const u64 bytes = std::min(kWindowBytes, transfer->size - offset);
    const auto memory = co_await admit(bytes);
    const runtime::Instant began = replica_.env.now();
    Result<void> done = co_await fetch_window(transfer, offset).result();
    adjust_budget(bytes, began);
    // The first failures are reported. Later attempts wait, or their garbage would take what has been freed.
    while (!done && done.error().code == Errc::no_space &&
           replica_.space_watch.keeps_refusing(replica_.env.now()) &&
           replica_.env.now() - began < kWindowWaitsForSpace) {
      co_await replica_.env.executor().sleep(5s);
      done = co_await fetch_window(transfer, offset).result();
    }
    transfer->done += bytes;
    if (done) continue;
    transfer->next = transfer->size;
    co_return done;
  }
  co_return Result<void>();
}

Task<Result<void>> Transfers::fetch_window(Transfer* transfer, u64 offset) {
  const codec::ChunkHash known =
      transfer->known.contains(offset) ? transfer->known[offset] : codec::ChunkHash{};
  ListPieces::Reply listed =
      co_await ask(ListPieces(transfer->offer.file, offset, replica_.naming_key, known));
  transfer->layouts[offset] = listed.layout;
  meta::ContentDelta delta;
  const auto punch = [&](u64 begin, u64 end) {
    if (begin < end && transfer->base.inode != InodeId{}) delta.holes.push_back({begin, end - begin});
  };
  if (const u64 data_at = std::min(listed.next, transfer->size) / kWindowBytes * kWindowBytes;
      data_at > transfer->next) {
    transfer->done += data_at - transfer->next;
    punch(std::exchange(transfer->next, data_at), data_at);
  }
  if (listed.layout != known)
    co_await add_pieces(transfer->offer.file, std::move(listed.pieces), offset,
                        std::min(offset + kWindowBytes, transfer->size), transfer->base, Twin(), &delta);
  if (delta.holes.empty() && delta.extents.empty() && transfer->draft.generation != 0)
    co_return Result<void>();
  const auto alone = co_await transfer->adding.lock();
  co_return co_await transfer->draft.add(&replica_, std::move(delta)).result();
}

// An image refers to all that the live volume has. With ordinary pins, no new file's space could be freed for
// ten minutes.
Task<Result<meta::ContentDelta>> Transfers::fetch_delta(FileVersion file, u64 size, u64 offset, InodeId base,
                                                        Twin twin) {
  const u64 bytes = std::min(kWindowBytes, size - offset);
  auto first_in_line = co_await image_admission_.lock();
  const auto memory = co_await admit(bytes);
  first_in_line.release();
  const runtime::Instant began = replica_.env.now();
  ListPieces::Reply listed = co_await ask(ListPieces(file, offset, replica_.naming_key));
  meta::ContentDelta delta;
  co_await add_pieces(file, std::move(listed.pieces), offset, offset + bytes,
                      FileVersion(base, kAnyDataVersion), twin, &delta,
                      replica_.level >= meta::kBriefPinLevel);
  adjust_budget(bytes, began);
  co_return delta;
}

Task<void> Transfers::wait_until_applied(ObjectId id) {
  if (find(id) == nullptr) co_return;
  const std::set<ObjectId> ids{id};
  co_await wait(ids, runtime::Instant::never());
  const auto is_due = [&](const Transfer* transfer) {
    return transfer != nullptr && transfer->outcome && *transfer->outcome && !transfer->refusal &&
           replica_.env.now() - transfer->ended < 5s;
  };
  while (is_due(find(id))) co_await replica_.env.executor().sleep(100ms);
}

// Gives `delta` the pieces of [offset, end), and holes between them.
Task<Result<void>> Transfers::add_pieces(FileVersion file, std::vector<Piece> pieces, u64 offset, u64 end,
                                         FileVersion base, Twin twin, meta::ContentDelta* delta,
                                         bool pins_briefly) {
  const auto punch = [&](u64 from, u64 to) {
    if (from < to && base.inode != InodeId{}) delta->holes.push_back({from, to - from});
  };
  u64 at = offset;
  for (const Piece& piece : pieces) {
    if (piece.offset < at || piece.offset >= end || piece.length - 1 >= end - piece.offset)
      co_return fail(Errc::corrupt, "the other site listed pieces outside their window");
    punch(std::exchange(at, piece.offset + piece.length), piece.offset);
  }
  punch(at, end);
  if (base.inode != InodeId{}) pieces = co_await drop_unchanged(base, offset, std::move(pieces));
  if (twin.id != kRootObject) refer_to_draft(twin.id, pieces, *delta);
  meta::ContentDelta stored{.valid_until = delta->valid_until};
  const runtime::Instant pinned_at = replica_.env.now();
  std::vector<Piece> missing = co_await refer_to_stored(pieces, &stored, pins_briefly);
  if (!missing.empty()) {
    std::map<u64, Buffer> local;
    if (twin.inode != InodeId{})
      if (Result<Window> window =
              co_await load_window(&replica_, FileVersion(twin.inode, kAnyDataVersion), offset).result())
        local = co_await match_pieces(std::move(*window), &missing);
    Result<void> fetched = co_await fetch_pieces(file, missing, std::move(local), delta).result();
    if (!fetched && fetched.error().code == Errc::no_space)
      replica_.space_watch.note_refusal(replica_.env.now());
    co_await std::move(fetched);
  }
  if (pins_briefly && replica_.env.now() - pinned_at > kRenewBriefPinsAfter) {
    std::erase_if(pieces, [&](const Piece& piece) {
      return std::ranges::binary_search(missing, piece.offset, {}, &Piece::offset);
    });
    stored = {.valid_until = delta->valid_until};
    if (!(co_await refer_to_stored(std::move(pieces), &stored, true)).empty())
      co_return fail(Errc::conflict,
                     "content was deleted here meanwhile, and is fetched at the next attempt");
  }
  std::ranges::move(stored.extents, std::back_inserter(delta->extents));
  delta->valid_until = std::min(delta->valid_until, stored.valid_until);
  co_return Result<void>();
}

// What cannot be read here is fetched.
Task<Result<std::map<u64, Buffer>>> Transfers::match_pieces(Window window, const std::vector<Piece>* pieces) {
  const Result<Buffer> data = co_await read_window(&replica_, window).result();
  std::vector<Buffer> parts;
  for (const Piece& piece : *pieces)
    if (data && piece.offset + piece.length <= window.end)
      parts.push_back(data->slice(piece.offset - window.begin, piece.length));
  const std::vector<codec::ChunkHash> hashes = co_await hash_buffers(&replica_, replica_.naming_key, parts);
  std::map<u64, Buffer> same;
  for (std::size_t i = 0; i < hashes.size(); ++i)
    if (hashes[i] == (*pieces)[i].hash) same[(*pieces)[i].offset] = parts[i];
  co_return same;
}

Task<Result<std::vector<Piece>>> Transfers::drop_unchanged(FileVersion base, u64 offset,
                                                           std::vector<Piece> pieces) {
  const Window window = co_await load_window(&replica_, base, offset);
  std::set<std::pair<u64, codec::ChunkHash>> present;
  for (const meta::Extent& extent : window.extents)
    if (const auto* chunk = std::get_if<meta::ChunkRef>(&extent.content);
        chunk != nullptr && chunk->chunk_length == extent.length)
      present.emplace(extent.offset, chunk->hash);
  const auto is_present = [&](const Piece& piece) { return present.contains({piece.offset, piece.hash}); };
  std::erase_if(pieces, is_present);
  if (pieces.empty() || window.extents.empty()) co_return pieces;
  // The same bytes may be cut differently here.
  const std::map<u64, Buffer> same = co_await match_pieces(window, &pieces);
  std::erase_if(pieces, [&](const Piece& piece) { return same.contains(piece.offset); });
  co_return pieces;
}

// The index does not have the chunks of a draft that is still in memory, such as a refused one.
void Transfers::refer_to_draft(ObjectId id, std::vector<Piece>& pieces, meta::ContentDelta& delta) {
  constexpr u64 kMinPinMs = 60'000;
  const Transfer* const transfer = find(id);
  if (transfer == nullptr || transfer->draft.delta.valid_until < meta::hlc_after(replica_.now(), kMinPinMs))
    return;
  std::map<codec::ChunkHash, const meta::Extent*> held;
  for (const meta::Extent& extent : transfer->draft.delta.extents) {
    const auto* data = std::get_if<meta::InlineData>(&extent.content);
    held[data != nullptr ? codec::hash_with(replica_.naming_key, data->bytes)
                         : std::get<meta::ChunkRef>(extent.content).hash] = &extent;
  }
  std::erase_if(pieces, [&](const Piece& piece) {
    const auto same = held.find(piece.hash);
    if (same == held.end() || same->second->length != piece.length) return false;
    delta.extents.push_back({piece.offset, piece.length, same->second->content});
    delta.valid_until = std::min(delta.valid_until, transfer->draft.delta.valid_until);
    return true;
  });
}

Task<Result<std::vector<Piece>>> Transfers::refer_to_stored(std::vector<Piece> pieces,
                                                            meta::ContentDelta* delta, bool briefly) {
  std::vector<codec::ChunkHash> hashes;
  for (const Piece& piece : pieces)
    if (piece.length > meta::kInlineMax) hashes.push_back(piece.hash);
  if (hashes.empty()) co_return pieces;
  auto step = briefly ? data::pin_briefly(*replica_.chunks, hashes) : replica_.chunks->pin(hashes);
  const data::PinnedChunks pinned = co_await std::move(step);
  delta->valid_until = std::min(delta->valid_until, pinned.valid_until);
  std::map<codec::ChunkHash, std::optional<meta::ChunkRef>> stored;
  for (std::size_t i = 0; i < hashes.size(); ++i) stored[hashes[i]] = pinned.chunks.at(i);
  std::erase_if(pieces, [&](const Piece& piece) {
    const std::optional<meta::ChunkRef>& chunk = stored[piece.hash];
    if (!chunk || chunk->chunk_length != piece.length) return false;
    delta->extents.push_back({piece.offset, piece.length, *chunk});
    return true;
  });
  co_return pieces;
}

Task<Result<void>> Transfers::fetch_pieces(FileVersion file, std::vector<Piece> pieces,
                                           std::map<u64, Buffer> local, meta::ContentDelta* delta) {
  ReadPieces request{file};
  std::vector<Piece> missing;
  u64 total = 0;
  for (const Piece& piece : pieces) {
    total += piece.length;
    if (local.contains(piece.offset)) continue;
    missing.push_back(piece);
    request.ranges.push_back({piece.offset, piece.length});
  }
  const auto space = co_await replica_.reserve(total);
  std::vector<Buffer> fetched;
  if (!missing.empty()) fetched = (co_await ask(std::move(request))).data;
  const std::vector<codec::ChunkHash> hashes = co_await hash_buffers(&replica_, replica_.naming_key, fetched);
  if (!std::ranges::equal(hashes, missing, {}, {}, &Piece::hash) ||
      !std::ranges::equal(fetched, missing, {}, &Buffer::size, &Piece::length))
    co_return fail(Errc::corrupt, "its content does not match the hashes that the other site sent");
  for (std::size_t i = 0; i < missing.size(); ++i) local[missing[i].offset] = std::move(fetched[i]);
  std::vector<Buffer> data;
  for (auto& [offset, bytes] : local) data.push_back(std::move(bytes));
  std::vector<Buffer> plain;
  for (const Buffer& bytes : data)
    if (bytes.size() > meta::kInlineMax) plain.push_back(bytes);
  data::StoredChunks stored{{}, delta->valid_until};
  if (!plain.empty()) stored = co_await replica_.chunks->store(std::move(plain));
  delta->valid_until = std::min(delta->valid_until, stored.valid_until);
  for (std::size_t i = 0, chunk = 0; i < pieces.size(); ++i) {
    meta::Extent& extent = delta->extents.emplace_back(meta::Extent{pieces[i].offset, pieces[i].length});
    if (extent.length > meta::kInlineMax)
      extent.content = stored.chunks.at(chunk++).ref;
    else
      extent.content = meta::InlineData{Buffer::copy_of(data[i].span())};
  }
  co_return Result<void>();
}

}  // namespace claudefs::site
