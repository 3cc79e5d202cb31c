// What the reactors of a client share: the loans, and the log of their uses.
//
// A use checks its loan and joins the log in one step, under the log's lock. So once the main reactor has
// ended a loan under that lock, the log has all its uses. Members marked "guarded" need that lock; the main
// reactor may read those without it that only it writes.
#pragma once

#include <array>
#include <functional>
#include <unordered_map>
#include <vector>

#include "client/detail/loans/known_inodes.h"
#include "client/detail/read/extent_cache.h"
#include "client/detail/read/read_sequences.h"
#include "client/loans.h"
#include "client/record_store.h"
#include "data/chunk_reactors.h"
#include "runtime/thread_lock.h"

namespace claudefs::client {

// Files up to this size are read entirely from loans. The main reactor reads ahead of streams in larger ones.
inline constexpr u64 kWhollyLentBytes = 1_MiB;
inline constexpr std::size_t kMaxLoggedUses = 65'536;
// The main reactor deals with outages, and with programs that are killed meanwhile.
inline constexpr runtime::Duration kLentCallWithin = std::chrono::seconds(1);

// Shared by the loans under the leases of one shard in one term.
struct LoanTerms {
  Term term{};
  SessionId session{};
  std::shared_ptr<cluster::Links> links;  // null: only the main reactor reaches the cluster
  data::ChunkIoSource chunk_io;           // may be empty likewise
  u64 extent_limit = 0;                   // memory for one file
  runtime::Instant trusted_until{};       // guarded
};

struct Loan {
  InodeId id{};
  std::shared_ptr<const LoanTerms> terms;
  bool has_ended = false;  // guarded
  bool is_valid(runtime::Instant now) const { return !has_ended && now < terms->trusted_until; }
};

struct LentContent {
  runtime::ThreadLock lock;
  ExtentCache extents;
  ReadSequences reads;
  u64 bytes_read = 0;
};

struct LentWrite {
  HandleId handle;
  u64 offset = 0;
  Buffer data;
  Record record;
};

struct FileLoan : Loan {
  Inode attributes;  // as the lease cache has them
  bool is_for_writing = false;
  bool was_told = false;  // LoanUse::attributes; only for the main reactor

  // Guarded.
  meta::Time accessed;
  bool read_is_due = false;  // it would change `accessed`
  u32 due_reads = 0;         // in the log
  bool has_pages = false;    // the kernel's pages show this data version
  std::vector<HandleId> writers;
  u64 credit = 0;  // bytes that may still be written
  std::vector<LentWrite> writes;

  // The main reactor keeps it alive, within a budget.
  runtime::ThreadLock content_lock;
  std::weak_ptr<LentContent> content;
};

struct NameLoan {
  InodeId parent{};
  std::string name;
  std::shared_ptr<const Loan> place;  // the directory, or its fragment
  std::shared_ptr<FileLoan> file;
};

// Lets any reactor ask the shard for names in a directory or fragment, and claim the files that it finds.
struct LookupLoan {
  InodeId directory{};
  std::shared_ptr<const Loan> place;
  Caller caller;
  i64 modified_before = 0;  // seconds
  bool has_access_times = false;
  bool has_ended = false;  // guarded; any reactor may set it
  bool is_valid(runtime::Instant now) const { return !has_ended && place->is_valid(now); }
};

// With one name, in the shard of its directory, a file has no lease or dentry but those that a lookup brings.
inline bool is_claimable(const Inode& file, InodeId place, i64 modified_before) {
  return file.type == FileType::regular && file.nlink == 1 && file.id.shard() == place.shard() &&
         file.modified.seconds < modified_before;
}

struct ColdAnswer {
  std::shared_ptr<const LookupLoan> loan;
  cluster::LeaseGrants grants;
  u64 hlc = 0;
};

struct LoggedUse {
  enum class Kind : u8 { lookup, attributes, open, read, write, release, other };
  Kind kind = Kind::other;
  Requester by;
  runtime::Instant at{};
  std::shared_ptr<FileLoan> file;
  std::shared_ptr<const NameLoan> name;
  std::shared_ptr<LentContent> content;
  runtime::Duration attributes_valid{}, name_valid{};
  HandleId handle{};
  u64 offset = 0, bytes = 0;
  bool is_short = false, fills_cache = false, was_due = false;
  bool keep_access_time = false, execute = false;
  Record record = {};                           // of an open, a release or a cold lookup, until it is applied
  std::shared_ptr<const ColdAnswer> cold = {};  // of the lookup that has made `file` and `name`
};

class LoanTable {
 public:
  // A map that any reactor may read, and that the main reactor changes.
  template <class Value>
  class Index {
   public:
    std::shared_ptr<Value> find(u64 key) {
      Shard& shard = shard_of(key);
      const std::lock_guard lock(shard.lock);
      const auto at = shard.values.find(key);
      return at == shard.values.end() ? nullptr : at->second;
    }
    void set(u64 key, std::shared_ptr<Value> value) {
      Shard& shard = shard_of(key);
      const std::lock_guard lock(shard.lock);
      shard.values[key].swap(value);
    }
    void erase(u64 key, const Value* value) {
      Shard& shard = shard_of(key);
      const std::lock_guard lock(shard.lock);
      const auto at = shard.values.find(key);
      if (at != shard.values.end() && at->second.get() == value) shard.values.erase(at);
    }

   private:
    struct alignas(64) Shard {
      runtime::ThreadLock lock;
      std::unordered_map<u64, std::shared_ptr<Value>> values;
    };
    Shard& shard_of(u64 key) { return shards_[key * 0x9e3779b97f4a7c15ULL >> 58]; }
    std::array<Shard, 64> shards_;
  };
  // Names with the same key displace each other.
  static u64 key_of(InodeId parent, const std::string& name) {
    return std::hash<std::string>()(name) ^ parent.value * 0xc2b2ae3d27d4eb4fULL;
  }

  std::shared_ptr<RecordStore> records;  // may be null; first, because the rest has records
  Index<FileLoan> files;
  Index<const NameLoan> names;
  Index<LookupLoan> lookups;                 // by place
  Index<const meta::FragmentMap> fragments;  // by directory; only hints
  std::shared_ptr<KnownInodes> known;        // null if only the main reactor reaches the cluster
  std::atomic<u64> extents_up_to = 0;        // for cold lookups
  std::function<void()> wake_lender;         // from any reactor

  runtime::ThreadLock lock;
  // Guarded.
  std::vector<LoggedUse> log;
  bool is_watched = false;  // the lender will look at the log without being woken
  u64 last_handle = 0;
};

}  // namespace claudefs::client
