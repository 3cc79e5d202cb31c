// The reactors of a process, as one of them sees them: docs/architecture/reactors.md.
#pragma once

#include "runtime/io_reactor.h"

namespace claudefs::runtime {

// A base class of every Network.
class Reactors {
 public:
  virtual unsigned count() const = 0;      // including the main reactor, whose index is 0
  virtual unsigned own_index() const = 0;  // of the reactor whose Env this belongs to
  // Starts the reactor if necessary. Null: the system refuses its thread. Requires index < count().
  virtual IoReactor* at(unsigned index) = 0;
  virtual IoReactor& own() = 0;

 protected:
  ~Reactors() = default;
};

inline Reactors& reactors_of(Env& env) { return dynamic_cast<Reactors&>(env.network()); }

}  // namespace claudefs::runtime
