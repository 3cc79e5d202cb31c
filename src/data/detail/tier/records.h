// Operations and rows of a metadata shard about what the object store holds of its segments:
// docs/formats/data-index.md. docs/architecture/tier.md says how they work together.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "data/operations.h"
#include "meta/shard_machine.h"

namespace claudefs::data {

using BlobId = Strong<struct BlobIdTag, u64>;  // like a segment's: site (6) . shard (14) . counter (44)

inline constexpr std::size_t kBlobSegmentsMost = 32;

struct BlobRecord {
  BlobId id{};
  Hlc begun{};
  bool settled = false;  // nothing more can come into it: it is written, or was given up
  u32 segments = 0;      // those of it that are still there
  u64 length = 0;        // of the object
  Hlc emptied{};         // when the last of them went
  static auto fields(auto& self) {
    return field_list(self.id, self.begun, self.settled, self.segments, self.length, self.emptied);
  }
};
struct StoredPlace {  // of a segment's content
  BlobId blob{};      // 0: it is not stored
  u32 offset = 0;     // in the object
  u32 length = 0;
  static auto fields(auto& self) { return field_list(self.blob, self.offset, self.length); }
};

struct KeptRecord {  // of a segment that somebody wants on flash
  Hlc until{};
  static auto fields(auto& self) { return field_list(self.until); }
};

struct BeginBlobReply {
  BlobId blob{};
  static auto fields(auto& self) { return field_list(self.blob); }
};
struct BeginBlob {  // command
  static constexpr u16 kKind = 0x0240;
  using Reply = BeginBlobReply;
  static auto fields(auto&) { return field_list(); }
};
// Command: the object is written. Segments that are gone by now are left out, and so are those that lie in
// other blobs than it replaces. Refused (conflict) if the blob was given up.
struct StoreSegments {
  static constexpr u16 kKind = 0x0241;
  using Reply = meta::Nothing;
  struct Segment {
    SegmentId id{};
    u32 offset = 0;
    static auto fields(auto& self) { return field_list(self.id, self.offset); }
  };
  BlobId blob{};
  u64 length = 0;
  std::vector<Segment> segments;
  std::vector<BlobId> replaces;
  static auto fields(auto& self) { return field_list(self.blob, self.length, self.segments, self.replaces); }
};
// Command: stored segments leave flash. The answer has those that did, as they were: their holders may delete
// the shards.
struct EvictSegments {
  static constexpr u16 kKind = 0x0242;
  using Reply = SegmentsReply;
  std::vector<SegmentId> segments;
  static auto fields(auto& self) { return field_list(self.segments); }
};
// Command: nothing more comes into these blobs. Comes before their objects are deleted.
struct GiveUpBlobs {
  static constexpr u16 kKind = 0x0243;
  using Reply = meta::Nothing;
  std::vector<BlobId> blobs;
  static auto fields(auto& self) { return field_list(self.blobs); }
};
struct RemoveBlobs {  // command: their objects are deleted. Leaves those in which something lives.
  static constexpr u16 kKind = 0x0244;
  using Reply = meta::Nothing;
  std::vector<BlobId> blobs;
  static auto fields(auto& self) { return field_list(self.blobs); }
};
// Command: the object of a blob is gone or damaged. Those of these segments that lie on flash as well count
// as not stored, and are stored again.
struct LoseBlob {
  static constexpr u16 kKind = 0x0245;
  using Reply = meta::Nothing;
  BlobId blob{};
  std::vector<SegmentId> segments;
  static auto fields(auto& self) { return field_list(self.blob, self.segments); }
};
// To a blob's leader: a reader did not find its object.
struct SuspectBlob {
  static constexpr u16 kKind = 0x01ea;
  using Reply = meta::Nothing;
  BlobId blob{};
  static auto fields(auto& self) { return field_list(self.blob); }
};
// Command of level 3: the object had the only copy of content and is gone, or it is back.
struct MarkBlobLost {
  static constexpr u16 kKind = 0x0252;
  using Reply = meta::Nothing;
  BlobId blob{};
  bool lost = true;
  static auto fields(auto& self) { return field_list(self.blob, self.lost); }
};
struct FindStoredReply {
  std::vector<StoredPlace> places;  // in the order of the request
  static auto fields(auto& self) { return field_list(self.places); }
};
struct FindStored {  // query
  static constexpr u16 kKind = 0x0246;
  using Reply = FindStoredReply;
  std::vector<SegmentId> segments;
  static auto fields(auto& self) { return field_list(self.segments); }
};
// To a segment's leader: they are read often, or somebody wants them, and should lie on flash again.
struct WarmSegmentsReply {
  bool has_room = true;  // false: flash is too full for them now
  static auto fields(auto& self) { return field_list(self.has_room); }
};
struct WarmSegments {
  static constexpr u16 kKind = 0x0247;
  using Reply = WarmSegmentsReply;
  std::vector<SegmentId> segments;
  bool wanted = false;  // by a user: what nobody has asked for makes room
  static auto fields(auto& self) { return field_list(self.segments, self.wanted); }
};
// Command: these segments do not leave flash before that time. Whoever wants them there for longer says so
// again.
struct KeepSegments {
  static constexpr u16 kKind = 0x0248;
  using Reply = meta::Nothing;
  Hlc until{};
  std::vector<SegmentId> segments;
  static auto fields(auto& self) { return field_list(self.until, self.segments); }
};
// Command, from an index shard: another volume relies on what is in them, so they belong to no volume any
// more.
struct ShareSegments {
  static constexpr u16 kKind = 0x0249;
  using Reply = meta::Nothing;
  std::vector<SegmentId> segments;
  static auto fields(auto& self) { return field_list(self.segments); }
};
// Command for a shard that is being restored: an object that is younger than the copy of its rows. What it
// has of segments that the shard knows can be read from there.
struct AdoptBlob {
  static constexpr u16 kKind = 0x0250;
  using Reply = meta::Nothing;
  struct Segment {
    SegmentId id{};
    u32 offset = 0;
    u32 length = 0;
    static auto fields(auto& self) { return field_list(self.id, self.offset, self.length); }
  };
  BlobId blob{};
  u64 length = 0;
  std::vector<Segment> segments;
  // The backup waited for this upload. It settles a blob that was in flight, and replaces older objects of
  // its segments, which may be lost. Only for nodes that read format 3.
  bool awaited = false;
  static auto fields(auto& self) { return field_list(self.blob, self.length, self.segments, self.awaited); }
};
// Command for such a shard, after all others: what only the lost nodes had is gone for good.
struct ForgetFlashReply {
  u64 lost_segments = 0, lost_bytes = 0;  // of live content
  bool more = false;                      // call it again with `after`
  SegmentId after{};
  static auto fields(auto& self) {
    return field_list(self.lost_segments, self.lost_bytes, self.more, self.after);
  }
};
struct ForgetFlash {
  static constexpr u16 kKind = 0x0251;
  using Reply = ForgetFlashReply;
  SegmentId after{};
  static auto fields(auto& self) { return field_list(self.after); }
};

Result<meta::Nothing> apply_adopt_blob(meta::ApplyContext& context, const AdoptBlob& op);
Result<ForgetFlashReply> apply_forget_flash(meta::ApplyContext& context, const ForgetFlash& op);
Result<BeginBlobReply> apply_begin_blob(meta::ApplyContext& context, const BeginBlob& op);
Result<meta::Nothing> apply_store_segments(meta::ApplyContext& context, const StoreSegments& op);
Result<SegmentsReply> apply_evict_segments(meta::ApplyContext& context, const EvictSegments& op);
Result<meta::Nothing> apply_give_up_blobs(meta::ApplyContext& context, const GiveUpBlobs& op);
Result<meta::Nothing> apply_remove_blobs(meta::ApplyContext& context, const RemoveBlobs& op);
Result<meta::Nothing> apply_lose_blob(meta::ApplyContext& context, const LoseBlob& op);
Result<meta::Nothing> apply_mark_blob_lost(meta::ApplyContext& context, const MarkBlobLost& op);
Result<meta::Nothing> apply_share_segments(meta::ApplyContext& context, const ShareSegments& op);
Result<meta::Nothing> apply_keep_segments(meta::ApplyContext& context, const KeepSegments& op);
Result<FindStoredReply> read_find_stored(const meta::ReadContext& context, const FindStored& op);

inline constexpr std::string_view kBlobPrefix = "B";
inline constexpr std::string_view kEmptyBlobPrefix = "D";  // a mark: no segment is in it
inline constexpr std::string_view kLostBlobPrefix = "L";   // a mark: see MarkBlobLost
inline constexpr std::string_view kStoredPrefix = "b";
inline constexpr std::string_view kKeptPrefix = "k";  // until when a segment stays on flash
void leave_flash(SegmentRecord& record);              // the record of a segment that is away from now on
std::string blob_key(BlobId blob);
std::string lost_blob_key(BlobId blob);
std::string stored_key(SegmentId segment);
std::string kept_key(SegmentId segment);
void put_blob(meta::ApplyContext& context, const BlobRecord& record);
void remove_blob(meta::ApplyContext& context, BlobId blob);
void forget_kept(meta::ApplyContext& context, SegmentId segment);
void put_stored(meta::ApplyContext& context, SegmentId segment, const StoredPlace& place);
// The segment is gone, or counts as not stored: its blob has one less.
void forget_stored(meta::ApplyContext& context, SegmentId segment);

// The blobs in which no segment is.
std::vector<BlobRecord> empty_blobs(const meta::ReadContext& context);

}  // namespace claudefs::data
