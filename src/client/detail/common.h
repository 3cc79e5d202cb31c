// What every part of the client works with.
#pragma once

#include "base/id_table.h"
#include "client/detail/recovery/recorder.h"
#include "client/file_system.h"
#include "runtime/scope.h"
#include "runtime/sync.h"

namespace claudefs::client {

using runtime::Task;

class Lender;

class AttachedCache {
 public:
  void attach(ExternalCache* cache) { cache_ = cache != nullptr ? cache : &empty_; }
  ExternalCache* operator->() const { return cache_; }
  static const AttachedCache& none() {
    static const AttachedCache detached;
    return detached;
  }

 private:
  ExternalCache empty_;
  ExternalCache* cache_ = &empty_;
};

struct Common {
  runtime::Env& env;
  const Options& options;
  runtime::Event& stopping;  // set when the file system ends
  runtime::Scope& scope;     // for work in the background
  Lender* lender = nullptr;  // null in tests of single parts
  Recorder& recorder = Recorder::none();
  const AttachedCache& cache = AttachedCache::none();
  // Call it before you change anything that a loan of the inode relies on: Lender::end_loan.
  void end_loan(InodeId inode) const;
  // For each table with a row that could forbid a loan of its inode. May be null.
  RowObserver<InodeId>* row_observer() const;
};

}  // namespace claudefs::client
