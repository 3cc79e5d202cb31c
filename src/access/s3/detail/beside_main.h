// Keeps work on the bytes of objects off the main reactor, which handles most kinds of requests.
#pragma once

#include "runtime/reactors.h"

namespace claudefs::access::s3 {

// `work` must own what it touches. With few reactors or bytes, another thread would cost more than it gains.
inline runtime::Task<void> run_beside_main(runtime::Env& env, u64 bytes, std::function<void()> work) {
  const runtime::Reactors& reactors = runtime::reactors_of(env);
  if (reactors.count() < 3 || reactors.own_index() != 0 || bytes < 8_KiB)
    work();
  else
    co_await env.offload().run(std::move(work));
}

}  // namespace claudefs::access::s3
