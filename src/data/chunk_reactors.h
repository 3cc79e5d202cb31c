// A ChunkIo that works on all reactors of a client: docs/data-path.md#reactors.
#pragma once

#include "cluster/links.h"
#include "data/chunk_io.h"

namespace claudefs::data {

// On the main reactor. Without `links` it is ChunkIo::create().
std::unique_ptr<ChunkIo> create_spread_chunk_io(ChunkIo::Parts parts, ChunkIo::Options options,
                                                std::shared_ptr<cluster::Links> links);

// Gives a further reactor its own access to a ChunkIo, which it must also release. That has no reservation().
// When the main reactor's is destroyed, the function returns null, and calls may fail with unavailable. Any
// reactor may copy, call and destroy the function.
using ChunkIoSource = std::function<std::shared_ptr<ChunkIo>(runtime::Env&)>;
ChunkIoSource source_of(ChunkIo& io);  // empty if `io` has no links

// Runs work on `bytes` that `io` will store: on one of its reactors, else in the worker pool of `env`.
runtime::Task<void> compute_for(ChunkIo& io, runtime::Env& env, u64 bytes, std::function<void()> work);

// ChunkIo::keep() for each. Many bytes are copied on a further reactor, so they reach the cache a little
// later.
using PlainChunks = std::vector<std::pair<codec::ChunkHash, Buffer>>;
void keep_all(ChunkIo& io, PlainChunks chunks);

}  // namespace claudefs::data
