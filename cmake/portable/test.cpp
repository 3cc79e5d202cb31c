// Goal: exceptions and random numbers work in a program that has the compiler's libraries inside, whatever
// its glibc.
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <cstdlib>
#include <random>
#include <set>
#include <stdexcept>
#include <thread>
#include <vector>

namespace {

struct Counted {
  explicit Counted(int& alive) : alive(alive) { ++alive; }
  ~Counted() { --alive; }
  int& alive;
};

[[gnu::noinline]] int throw_below(int frames, int& alive) {
  const Counted here(alive);
  if (frames == 0) throw std::runtime_error("from below");
  return throw_below(frames - 1, alive) + alive;
}

TEST(Portable, ExceptionsPassFramesInSeveralThreads) {
  std::atomic<int> caught = 0;
  const auto work = [&] {
    for (int i = 0; i < 20'000; ++i) {
      int alive = 0;
      try {
        throw_below(i % 10, alive);
      } catch (const std::runtime_error& error) {
        if (alive == 0 && std::string_view(error.what()) == "from below") ++caught;
      }
    }
  };
  std::vector<std::jthread> threads;
  for (int i = 0; i < 8; ++i) threads.emplace_back(work);
  threads.clear();
  EXPECT_EQ(caught, 160'000);
}

int refuse(const void*, const void*) { throw std::invalid_argument("no order"); }

TEST(Portable, ExceptionsPassFramesOfTheCLibrary) {
  int numbers[] = {3, 2, 1};
  EXPECT_THROW(std::qsort(numbers, 3, sizeof(int), refuse), std::invalid_argument);
}

TEST(Portable, RandomNumbersDiffer) {
  std::random_device device;
  std::set<unsigned> drawn;
  for (int i = 0; i < 100; ++i) drawn.insert(device());
  EXPECT_GE(drawn.size(), 99U);
}

TEST(Portable, RandomBytesFillALargeBuffer) {
  std::vector<unsigned char> bytes(700);
  arc4random_buf(bytes.data(), bytes.size());
  EXPECT_LT(std::ranges::count(bytes, 0), 40);
}

}  // namespace
