// A store of whole objects outside the cluster. All that it must know is GET, PUT and DELETE, so that any
// S3-compatible store will do.
#pragma once

#include <string>
#include <vector>

#include "base/buffer.h"
#include "base/fields.h"
#include "base/ids.h"
#include "base/result.h"
#include "runtime/task.h"

namespace claudefs::objects {

// A request for a range of one object. Whoever has it may make it, for some minutes, without the keys of the
// store.
struct SignedGet {
  struct Field {
    std::string name;
    std::string value;
    static auto fields(auto& self) { return field_list(self.name, self.value); }
  };
  std::string url;
  std::vector<Field> header;
  std::string authorities;  // PEM text of the certificates to trust; empty: those of the system
  static auto fields(auto& self) { return field_list(self.url, self.header, self.authorities); }
};

// Errors of all: unavailable (it did not answer, or not well, as often as it was asked), access_denied and
// invalid_argument (it refuses; the text says what to change).
class ObjectStore {
 public:
  virtual ~ObjectStore() = default;
  virtual runtime::Task<Result<void>> put(std::string name, std::vector<Buffer> content) = 0;
  // Returns fewer bytes only at the end of the object. Errors: not_found, out_of_range.
  virtual runtime::Task<Result<Buffer>> get(std::string name, u64 offset, u64 length) = 0;
  virtual runtime::Task<Result<void>> remove(std::string name) = 0;  // no error if it does not exist
  // For somebody else who is to get it. `length` is not 0. Errors: unsupported.
  virtual Result<SignedGet> sign_get(std::string /*name*/, u64 /*offset*/, u64 /*length*/) {
    return fail(Errc::unsupported);
  }
};

}  // namespace claudefs::objects
