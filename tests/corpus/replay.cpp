// Runs every fuzz target on its corpus, which tools/fuzz-corpora writes. A finding crashes the program.
// usage: replay_corpus DIRECTORY
#include <cstdio>
#include <fstream>

#include <fmt/format.h>

#include "base/check.h"
#include "fuzz_targets.h"

int main(int count, char** arguments) {
  CFS_CHECK(count == 2 && !claudefs::testing::fuzz_targets().empty());
  for (const auto& [name, run] : claudefs::testing::fuzz_targets()) {
    std::ifstream corpus(fmt::format("{}/{}.bin", arguments[1], name), std::ios::binary);
    if (!corpus) {
      fmt::print("skipped: {} has no corpus; run tools/fuzz\n", name);
      continue;
    }
    fmt::print("{}: ", name);
    std::fflush(stdout);
    std::size_t inputs = 0;
    for (std::size_t length = 0; corpus >> length && corpus.get() == '\n'; ++inputs) {
      std::vector<char> input(length);
      CFS_CHECK(corpus.read(input.data(), std::ssize(input)).good());
      run(input);
    }
    CFS_CHECK(corpus.eof() && inputs != 0);
    fmt::print("{} inputs\n", inputs);
  }
}
