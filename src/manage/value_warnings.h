// Warnings about values that are accepted, but may not mean what their writer thinks.
#pragma once

#include "manage/argument.h"

namespace claudefs::manage {

// `given` has the arguments as they were written, by Argument::field(): texts, or arrays of them.
std::vector<std::string> value_warnings(const Arguments& arguments, const Json& given);

}  // namespace claudefs::manage
