// The REST API of the table of operations: manage/operation.h.
#pragma once

#include "app/manage.h"
#include "manage/context.h"

namespace claudefs::app {

std::vector<web::Route> operation_routes(Context* context);  // which outlives them

}  // namespace claudefs::app
