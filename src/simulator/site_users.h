// What programs do at a site, and what they may expect: simulator/sites.h.
#pragma once

#include "simulator/sites.h"

namespace claudefs::simulator {

struct SiteUser {
  struct Ledger {
    std::set<std::string> written;
    std::string deleted;
    u64 serial = 0;
    u64 node_faults = 0;  // restarts and pauses so far
    u64 step = 1, points_read = 0;
    std::string step_writer;  // a site's name
  };

  runtime::Task<Result<void>> change_anything();
  // Appends unique lines to shared files, and moves and deletes them.
  runtime::Task<Result<void>> keep_ledger();
  runtime::Task<Result<void>> publish();  // replaces one file by rename, and rewrites both ends of another
  runtime::Task<Result<void>> watch();    // reads these two
  // Holds a file open for writing, which the other sites delete and replace.
  runtime::Task<Result<void>> keep_open();
  runtime::Task<Result<void>> advance_steps();  // writes the next number to some files, one after the other
  runtime::Task<Result<void>> read_steps();     // in the recovery points of the site that writes them

  Site& site;
  Ledger& ledger;
  sim::RandomStream random;
  Complain complain;
  FileTree tree{{"", {client::FileType::directory}}};
  std::size_t index = 0;  // of its site
  bool has_seen_name = false;
};

// Creates the file if it is missing.
runtime::Task<Result<void>> write_file(client::FileSystem* files, std::string path, u64 offset,
                                       std::string content);

}  // namespace claudefs::simulator
