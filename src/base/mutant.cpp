#include "base/mutant.h"

#ifdef CLAUDEFS_MUTANTS

#include <algorithm>
#include <cstdio>

namespace claudefs {
namespace {
std::vector<Mutant*>& registered_mutants() {
  static std::vector<Mutant*> mutants;
  return mutants;
}
}  // namespace

Mutant::Mutant(std::string_view name) : name_(name) { registered_mutants().push_back(this); }

std::vector<Mutant*> Mutant::all() {
  std::vector<Mutant*> mutants = registered_mutants();
  std::ranges::sort(mutants, {}, &Mutant::name);
  return mutants;
}

bool Mutant::select(std::string_view name) {
  bool found = name.empty();
  for (Mutant* mutant : registered_mutants()) {
    // `claudefs-sim mutants kill` requires this line. It bypasses the log, which many tests silence.
    if (mutant->name_ == name && !mutant->on_)
      std::fprintf(stderr, "mutant is on: %.*s\n", static_cast<int>(name.size()), name.data());
    mutant->on_ = mutant->name_ == name;
    found |= mutant->on_;
  }
  return found;
}
}  // namespace claudefs

#endif
