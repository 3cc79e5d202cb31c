// The promise of the change feed: the changes between two snapshots turn the one into the other. Each applies
// to the tree that those before it have left, and a reader can stop and resume after any of them.
#pragma once

#include "feed/reader.h"
#include "simulator/file_tree.h"

namespace claudefs::simulator {

struct FeedPoint {
  meta::Hlc position{};
  FileTree tree;
};

// Returns what is wrong, or nothing. Errors: those of the reader.
runtime::Task<Result<std::string>> check_feed(const feed::Source* source, FeedPoint from, FeedPoint to,
                                              sim::RandomStream random);

}  // namespace claudefs::simulator
