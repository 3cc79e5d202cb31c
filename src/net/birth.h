// Tells two beginnings of one cluster apart. Founders that have lost their disks may begin a cluster again
// while other nodes still have the former one. Both have the same id and secret, but another birth, and do
// not speak with each other: docs/architecture/nodes.md.
#pragma once

#include <string>

#include "base/ids.h"
#include "runtime/env.h"

namespace claudefs::net {

// Stored and sent: the second in which the cluster began, and 24 random bits below it.
enum class Birth : u64 {
  none = 0,           // the process has not heard of one yet, and speaks with everybody
  first_release = 1,  // of every cluster that began under a release without births
};

Birth make_birth(runtime::Env& env);
inline bool conflict(Birth a, Birth b) { return a != b && a != Birth::none && b != Birth::none; }
// Says that `who` has another birth than this process, and what to do.
std::string other_birth_text(std::string_view who, Birth theirs, Birth own, bool is_node);

}  // namespace claudefs::net
