// Gets a directory to its new place in the kernel's tree, if another mount has moved it and it is in use
// here.
//
// Linux moves it when a lookup finds it there, but only if two locks are free at that moment. Else the
// program gives up its own locks and tries once more, and then gets ESTALE. So its second try waits here,
// while a thread of this process repeats the lookup until it succeeds.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>

#include "access/fuse/detail/request.h"
#include "access/fuse/kernel/directory_places.h"
#include "access/fuse/session.h"

namespace claudefs::access::fuse::detail {

class MovedDirectories {
 public:
  MovedDirectories(runtime::Env& env, const SessionOptions& options, const DirectoryPlaces& places)
      : env_(env), options_(options), places_(places) {}

  // The kernel is about to find the directory in another parent than before.
  void add(InodeId directory);
  // The kernel no longer holds the directory.
  void forget(InodeId directory) { unsettled_.erase(directory); }

  // Call this before a lookup is answered with a directory. Returns true if the thread may need a second try.
  bool note_lookup(u32 thread, InodeId directory, const Place& place);
  // The kernel must not trust these attributes. Then a second try, or the call after a change, begins with a
  // request that holds no lock, even if its path is a single name.
  bool must_be_asked_for(const client::Inode& inode) const;
  // Call this for each request. Returns the directory that it has to wait for with settle().
  std::optional<InodeId> take_second_try(const Request& request);
  runtime::Task<void> settle(InodeId directory, InodeId root, fuse_in_header program);
  // A program that changes directories all the time leaves the locks free too briefly for a walk. So after
  // such a change the kernel forgets the directory's attributes. The program's next call asks for them before
  // it takes a lock, and that question gives way.
  bool note_change(const Request& request);  // true: make the kernel forget them
  bool take_question_after_change(const Request& request);
  runtime::Task<void> give_way();
  // If `thread` repeats a lookup for a program, returns the header of that program's request.
  std::optional<fuse_in_header> program_of(u32 thread) const;

 private:
  struct Walk {
    std::unique_ptr<MountCaller> walker;
    fuse_in_header program{};
  };
  struct FirstTry {
    InodeId directory;
    Place place;
    runtime::Instant expires;
  };
  bool is_about_directory(const Request& request) const;

  runtime::Env& env_;
  const SessionOptions& options_;
  const DirectoryPlaces& places_;
  std::set<InodeId> unsettled_;          // the kernel may still have these at their old places
  std::map<u32, FirstTry> first_tries_;  // by thread
  std::map<InodeId, Walk> walks_;
  std::set<u32> changers_;  // threads that have changed a directory during a walk
};

}  // namespace claudefs::access::fuse::detail
