// Seeded mutants: bugs planted on purpose, to prove that the tests would notice them. A build with
// CLAUDEFS_MUTANTS (the `sim` preset) can switch one on by its name; every other build compiles them away.
//
//   if (!CFS_MUTANT(store_log_skips_flush)) co_await file.flush();
//
// A name may appear in several places. Its description is in simtool/mutant_table.inc.
//
// Only the simulator and tests switch mutants, before the code runs and on one thread.
#pragma once

#ifdef CLAUDEFS_MUTANTS

#include <string_view>
#include <vector>

#include "base/literal.h"

namespace claudefs {
class Mutant {
 public:
  explicit Mutant(std::string_view name);
  bool on() const { return on_; }
  std::string_view name() const { return name_; }

  // All mutants in this program, by name.
  static std::vector<Mutant*> all();
  // Switches all mutants off and then the named one on. Returns false if there is no such mutant. An empty
  // name only switches all off.
  static bool select(std::string_view name);

 private:
  std::string_view name_;
  bool on_ = false;
};

namespace detail {
// Registered when the program starts, even if it is never reached.
template <Literal Name>
inline Mutant mutant{Name};
}  // namespace detail
}  // namespace claudefs

#define CFS_MUTANT(name) (::claudefs::detail::mutant<#name>.on())

#else

#define CFS_MUTANT(name) false

#endif
