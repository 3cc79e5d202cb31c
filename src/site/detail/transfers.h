// Fetches content in the background, so that a large file holds up no other change.
#pragma once

#include "site/detail/draft.h"
#include "site/detail/quota.h"
#include "site/detail/transport.h"
#include "site/detail/window.h"

namespace claudefs::site {

// An image's file in the live volume, and the id of its transfer.
struct Twin {
  InodeId inode{};
  ObjectId id;
};

class Transfers {
 public:
  using Layouts = std::map<u64, codec::ChunkHash>;  // by the offset of their window
  struct Transfer {
    explicit Transfer(runtime::Executor& executor) : adding(executor), scope(executor) {}
    Offer offer;
    FileVersion base;  // inode 0: the file is new here
    Draft draft;
    std::optional<Result<void>> outcome;
    std::optional<Error> refusal;  // of the complete content, which is kept for the next attempt
    bool is_parked = false;        // the receiver decides when that attempt is
    runtime::Instant ended{};
    u64 size = 0, next = 0, done = 0;
    Layouts known, layouts;
    runtime::Mutex adding;
    runtime::Scope scope;
  };

  Transfers(Replica& replica, const Remote& remote, const Traffic& traffic);
  Transfer* find(ObjectId id);
  // Does nothing if too many are under way. `base_content` is the value that `base` has.
  void start(ObjectId id, const Offer& offer, const meta::Inode& base, const std::string& base_content,
             ShardId shard);
  void remove(ObjectId id, bool applied);
  // Keeps the content if there is room. `growth` is what it would add to the payer's usage.
  Task<Result<void>> note_refusal(ObjectId id, Error why, Payer payer, u64 growth);
  // Fails while a quota refuses a file of this payer that needs no more, so that none is fetched in vain.
  Result<void> check_quota(const Payer& payer, u64 growth) const;
  void set_parked(ObjectId id, bool is_parked);  // drops complete content if too much is kept
  Task<void> wait(std::set<ObjectId> ids, runtime::Instant deadline);
  std::vector<ObjectId> finished() const;
  std::vector<InodeId> sources() const;  // the other site's files that are still to be read
  u64 bytes_left() const;
  Task<Result<void>> maintain();  // every few seconds

  // For recovery images. Returns what gives the file `base` one window of the other site's version. Content
  // that `base`, the twin or any chunk here has is not fetched. Both may be 0.
  Task<Result<meta::ContentDelta>> fetch_delta(FileVersion file, u64 size, u64 offset, InodeId base,
                                               Twin twin);
  Task<void> wait_until_applied(ObjectId id);  // if it is being transferred
  // Outlasts a cut link or a pause, so that a large file does not start over.
  template <class M>
  Task<Result<typename M::Reply>> ask(M request);

 private:
  void free_slot(const Transfer& transfer);
  Task<void> run(Transfer* transfer);
  Task<Result<void>> run_lane(Transfer* transfer);
  Task<Result<void>> fetch_window(Transfer* transfer, u64 offset);
  Task<runtime::Semaphore::Permit> admit(u64 bytes);
  void adjust_budget(u64 bytes, runtime::Instant began);
  Task<Result<void>> add_pieces(FileVersion file, std::vector<Piece> pieces, u64 offset, u64 end,
                                FileVersion base, Twin twin, meta::ContentDelta* delta,
                                bool pins_briefly = false);
  // The bytes of a local file's window at the places of those pieces that it has, by their offset.
  Task<Result<std::map<u64, Buffer>>> match_pieces(Window window, const std::vector<Piece>* pieces);
  Task<Result<std::vector<Piece>>> drop_unchanged(FileVersion base, u64 offset, std::vector<Piece> pieces);
  void refer_to_draft(ObjectId id, std::vector<Piece>& pieces, meta::ContentDelta& delta);
  Task<Result<std::vector<Piece>>> refer_to_stored(std::vector<Piece> pieces, meta::ContentDelta* delta,
                                                   bool briefly);
  Task<Result<void>> fetch_pieces(FileVersion file, std::vector<Piece> pieces, std::map<u64, Buffer> local,
                                  meta::ContentDelta* delta);

  Replica& replica_;
  const Remote& remote_;
  const Traffic& traffic_;
  runtime::Semaphore memory_, large_;
  runtime::Condition progress_;
  runtime::Mutex admission_{replica_.env.executor()};
  runtime::Mutex image_admission_{
      replica_.env.executor()};  // so that replication waits for one window at most
  u64 budget_ = kWindowBytes;
  // Of large files, with their content's value: the sender need not read windows that have not changed.
  std::map<ObjectId, std::pair<std::string, Layouts>> remembered_;
  std::size_t remembered_windows_ = 0;
  std::vector<Draft> abandoned_;
  std::map<Payer, std::pair<u64, ObjectId>> smallest_refused_;  // growth and transfer
  std::size_t running_ = 0, running_large_ = 0;
  std::map<ObjectId, Transfer> all_;
};

template <class M>
Task<Result<typename M::Reply>> Transfers::ask(M request) {
  for (;;) {
    Result<typename M::Reply> reply = fail(Errc::unavailable);
    if (!traffic_.paused) reply = co_await remote_.call(request).result();
    if (reply || (reply.error().code != Errc::unavailable && reply.error().code != Errc::connection_lost))
      co_return reply;
    // Its content could not be stored, and a recovery point that waits for it could not give way.
    if (replica_.space_watch.is_stalled())
      co_return fail(Errc::no_space, "the cluster is full; delete files or add a node");
    co_await replica_.env.executor().sleep(1s);
  }
}

}  // namespace claudefs::site
