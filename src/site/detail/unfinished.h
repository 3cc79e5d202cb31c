// Default retention locks only finished files, so it needs to know what programs at other sites do with them.
#pragma once

#include "site/detail/replica.h"

namespace claudefs::site {

Task<Result<meta::FindUnfinishedFiles::Reply>> find_unfinished(Replica* replica,
                                                               meta::FindUnfinishedFiles request);
Task<Result<AskUnfinished::Reply>> answer(Replica* replica, u64 asking_link, AskUnfinished request);

}  // namespace claudefs::site
