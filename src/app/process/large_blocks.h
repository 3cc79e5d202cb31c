// Memory for large buffers, such as segments and shards.
#pragma once

namespace claudefs::app {

// From now on buffers of 128 KiB and more come from an arena of their own, in large pages. The kernel clears
// and maps each page when it is first used, and for 512 small pages that takes longer than to copy their
// content. Does nothing without jemalloc. Call it early in main(), before there is a second thread.
void prepare_large_blocks();

}  // namespace claudefs::app
