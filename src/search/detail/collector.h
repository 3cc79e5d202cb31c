// Turns a scan and the change feed into staged rows. For each name and each inode, the last row counts, so
// changes may be replayed over a scan that already saw them.
#pragma once

#include <set>

#include "feed/source.h"
#include "meta/directory_pages.h"
#include "search/detail/job.h"

namespace claudefs::search {

// Reads are not in the change feed, so a walk finds new access times. It is spread over many updates.
struct AtimeSweep {
  std::vector<InodeId> queue;                         // of directories
  std::shared_ptr<const meta::DirectoryPages> pages;  // the position in the one that is being read
  u64 entries = 0;
  bool is_running() const { return pages || !queue.empty(); }
};

class Collector {
 public:
  // `scanned` counts entries, for progress reports.
  Collector(const feed::Source& source, const std::string& directory, u64& scanned)
      : source_(source),
        names_{directory + kStagedNames},
        inodes_{directory + kStagedInodes},
        scanned_(scanned) {}

  // Stages all changes after `from`, or the whole volume. Call it once. Errors: those of feed::Reader.
  Task<Result<Update>> collect(std::optional<feed::Cursor> from, AtimeSweep* sweep);
  bool has_rows() const { return sequence_ != 0; }

 private:
  struct StagedFile {
    std::string path, buffer;
    std::unique_ptr<runtime::File> file;
    u64 size = 0;
  };

  Task<Result<void>> continue_sweep(AtimeSweep* sweep);
  Task<Result<void>> scan_queued();
  Task<Result<void>> scan_directory(InodeId directory);
  void queue_directory(InodeId directory);
  Task<Result<void>> read_feed();
  void stage_event(const meta::FeedEvent& event);
  void stage_name(const meta::EntryName& name, InodeId inode, bool present);
  Task<Result<void>> stage_inode(meta::Inode inode);
  Task<Result<void>> fetch_inodes(std::vector<InodeId> inodes);
  Task<Result<void>> fetch_inode(InodeId inode);
  Task<Result<void>> flush();
  Task<Result<void>> flush_if_full();
  Task<Result<void>> await_all(std::vector<Task<Result<void>>> tasks);

  const feed::Source& source_;
  StagedFile names_, inodes_;
  u64& scanned_;
  Update update_;
  u64 sequence_ = 0;
  std::set<InodeId> touched_;  // their attributes are still to be read
  std::set<InodeId> seen_;     // directories that the scan has queued
  std::vector<InodeId> queue_;
  runtime::Mutex flushing_{source_.env.executor()};
};

}  // namespace claudefs::search
