// A frozen gateway loses its locks without noticing, so each change names the state that it expects.
#pragma once

#include "access/path/tree.h"
#include "access/s3/detail/fault.h"

namespace claudefs::access::s3 {

// The gateway does not retry after a failed precondition: its client may have given up and written again.
inline Result<void> busy_if_overtaken(Result<void> outcome) {
  if (failed_with(outcome, Errc::exists)) return fail(Errc::busy, "it was changed meanwhile; try again");
  return outcome;
}

// Errors: exists, if `replaced` is 0 and the name is taken; busy, if the name no longer leads to `replaced`.
inline runtime::Task<Result<void>> publish_over(path::Tree& tree, path::File file, std::string name,
                                                client::Caller caller, path::ExpectedFile replaced) {
  if (replaced.inode == InodeId{})
    co_return co_await tree.publish(file, name, caller, path::Replace::no).result();
  co_return busy_if_overtaken(
      co_await tree.publish(file, name, caller, path::Replace::yes, replaced).result());
}

}  // namespace claudefs::access::s3
