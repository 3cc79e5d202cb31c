// For the `run` of an operation whose result has user or group IDs.
#pragma once

#include "manage/context.h"
#include "manage/local/owner_names.h"

namespace claudefs::manage {

template <Run kWork>
Reply with_owner_names(Context* context, Call call) {
  Json result = co_await kWork(context, std::move(call));
  co_await add_owner_names(context->env, result);
  co_return result;
}

}  // namespace claudefs::manage
