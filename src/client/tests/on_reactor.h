// For tests of proxies: runs a task on a simulated node's further reactor.
#pragma once

#include "runtime/reactors.h"
#include "sim/run.h"

namespace claudefs::client::testing {

template <class T>
using FurtherWork = std::function<runtime::Task<Result<T>>(runtime::Env&)>;

template <class T>
runtime::Task<Result<T>> start_further_work(FurtherWork<T> work, runtime::Env* env) {
  co_return co_await work(*env).result();
}

template <class T>
Result<T> run_on_further_reactor(sim::World& world, sim::Node& node, FurtherWork<T> work) {
  runtime::IoReactor& further = *runtime::reactors_of(node).at(1);
  return sim::run(world, node, further.run(start_further_work<T>(std::move(work), &further.env()))).value();
}

}  // namespace claudefs::client::testing
