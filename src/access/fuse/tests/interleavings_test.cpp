// Goal: the promises in race.h hold in whatever order two kernels, two mounts and the cluster take their
// steps. Method: all runs of small scenarios with a bounded number of delays. CFS_RACE_DELAYS raises the
// bound.
#include <gtest/gtest.h>

#include <cstdlib>

#include "access/fuse/tests/race.h"
#include "base/tests/with_mutant.h"

namespace claudefs::access::fuse::testing {
namespace {

struct RaceSetting {
  const char* name;
  ModelMount::Options options;
};
void PrintTo(const RaceSetting& setting, std::ostream* out) { *out << setting.name; }

// The first script is the one that a single delay interrupts, so each has that place once.
void explore_with(ModelMount::Options options, Scenario scenario) {
  const char* const bound = std::getenv("CFS_RACE_DELAYS");
  const std::size_t max_delays = bound != nullptr ? std::strtoul(bound, nullptr, 10) : 1;
  const auto run = [&](const Delays& delays) -> std::optional<std::size_t> {
    Race race(scenario, options, delays);
    const Result<void> outcome = race.run();
    if (outcome) return race.schedule().choice_points();
    ADD_FAILURE() << outcome.error().to_string() << "\nwith delays at " << ::testing::PrintToString(delays)
                  << ":\n"
                  << race.schedule().trace();
    return std::nullopt;
  };
  for (std::size_t i = 0; i < scenario.racing.size() && enumerate(run, max_delays); ++i)
    std::ranges::rotate(scenario.racing, scenario.racing.begin() + 1);
}

class Interleavings : public ::testing::TestWithParam<RaceSetting> {
 protected:
  static void explore(Scenario scenario) { explore_with(GetParam().options, std::move(scenario)); }
};

INSTANTIATE_TEST_SUITE_P(Kernels, Interleavings,
                         ::testing::Values(RaceSetting{"Linux7", {Linux::v7}},
                                           RaceSetting{"Linux7AllCached", {Linux::v7, PageCache::all}},
                                           RaceSetting{"Linux6", {Linux::v6_6}},
                                           RaceSetting{"Linux5", {Linux::v5_14}}),
                         ::testing::PrintToStringParamName());

TEST_P(Interleavings, TwoMappingsShareAPage) {
  explore({{"a open-rw map", "b open-rw map"}, {"a store@1 fsync", "b store@5 fsync"}});
}

TEST_P(Interleavings, AMappingUndoesNoRemoteWrite) {
  explore({{"b open-wo", "a open-rw map store@1"}, {"b write@5", "a store@2 writeback store@3"}});
}

TEST_P(Interleavings, AMappingUndoesNoLocalWrite) {
  explore({{"a1 open-rw map store@1", "a2 open-wo"}, {"a2 write@5", "a1 store@2 writeback store@3"}});
}

TEST_P(Interleavings, AMappingUndoesNeitherALocalNorARemoteWrite) {
  explore({{"b open-wo", "a1 open-rw", "a2 open-rw map load"}, {"a1 write@1", "b write@5", "a2 store@2"}});
}

TEST_P(Interleavings, AMappingUndoesNoLocalWriteBesideAnInvalidation) {
  explore({{"a1 open-rw map store@1", "a2 open-wo", "a3 open-rw"},
           {"a2 write@5", "a1 store@2 writeback", "a3 write@9 map"}});
}

TEST_P(Interleavings, ALocalWriteIsNotRepeatedByAMapping) {
  explore({{"b open-wo", "a1 open-rw", "a2 open-rw map load"},
           {"a1 write@1", "b write@5", "a2 store@2"},
           {"b write@1"}});
}

TEST_P(Interleavings, AStoreThatWasWrittenBackIsNotRepeated) {
  explore({{"b open-wo", "a1 open-rw map store@1", "a2 open-rw map"},
           {"a1 fsync", "b write@5", "a2 store@2"},
           {"b write@1", "a2 store@3"}});
}

TEST_P(Interleavings, AWholePageIsWrittenBesideAMapping) {
  explore({{"b open-wo", "a1 open-rw", "a2 open-ro map"}, {"a1 write-page@8", "a2 load", "b write@1"}});
}

TEST_P(Interleavings, TheLastPageIsMappedWhileTheFileGrows) {
  explore({{"b open-wo", "a open-rw map"}, {"b write@20 write@30", "a store@17 fstat store@18 load"}});
}

TEST_P(Interleavings, BothMountsExtendAMappedFile) {
  explore(
      {{"b open-wo", "a1 open-rw map", "a2 open-rw"}, {"b write@20", "a1 store@17 store@18", "a2 write@22"}});
}

TEST_P(Interleavings, AnAllocationKeepsRemoteBytes) {
  explore({{"b open-wo", "a1 open-rw map", "a2 open-rw"},
           {"b write@20", "a1 store@17 store@18", "a2 allocate@23"}});
}

TEST_P(Interleavings, AnAllocationKeepsLaterRemoteBytes) {
  explore({{"b open-wo", "a1 open-rw map", "a2 open-rw write@1 fstat"},
           {"a2 allocate@23", "b write@20", "a1 store@17"}});
}

TEST_P(Interleavings, AWriteBehindTheKernelsSizeHidesNoRemoteBytes) {
  explore({{"a1 open-rw", "a2 open-ro map", "b open-wo write@20 close", "a1 write@1", "a2 load"},
           {"a1 write@22", "a2 fstat load"}});
}

TEST_P(Interleavings, AnAppendAtAnOldEndIsNotWrittenBackThere) {
  explore({{"a1 open-rw map", "a2 open-rw-append", "b open-wo write@20"}, {"a1 store@17", "a2 append"}});
}

TEST_P(Interleavings, AStoreIntoTheNewPartSurvivesOlderReplies) {
  explore({{"b open-wo", "a1 open-rw map", "a2 open-ro"},
           {"b write@30", "a2 fstat read"},
           {"a1 lock store@25 store@21"}});
}

TEST_P(Interleavings, AStoredZeroSurvivesARemoteChmodAndExtension) {
  explore({{"b open-wo", "a1 open-rw map load", "a2 open-ro"},
           {"b chmod write@21 write@22", "a1 fstat zero-last", "a2 fstat"}});
}

TEST_P(Interleavings, AnEarlyReaderSeesRemoteWrites) {
  explore({{"a1 open-ro map", "a2 open-ro", "b open-wo"},
           {"b write@1 write@20", "a1 load lock load", "a2 read"}});
}

TEST_P(Interleavings, AnEarlyReaderSeesLocalWrites) {
  explore({{"a1 open-ro map", "a2 open-rw"}, {"a2 write@1 write@20", "a1 read fstat load"}});
}

TEST_P(Interleavings, APageThatIsReadDuringAWriteDoesNotStay) {
  explore({{"a1 open-ro map", "a2 open-rw", "b open-wo"}, {"a2 write@1", "a1 load", "b write@9"}});
  explore({{"a1 open-ro map", "a2 open-rw map write@9"}, {"a2 write-page@0", "a1 map load"}});
}

TEST_P(Interleavings, AnEarlyReaderSeesAppends) {
  explore(
      {{"a1 open-ro read", "a2 open-append", "b open-append append"}, {"a2 append append", "a1 read read"}});
}

TEST_P(Interleavings, ALockMakesAsynchronousReadsExact) {
  explore(
      {{"a1 open-rw", "a2 open-rw", "b open-wo"}, {"b write@30", "a1 lock read-async", "a2 write@1 fstat"}});
}

TEST_P(Interleavings, ANewOpenSeesWhatWasClosed) {
  explore({{"a1 open-ro read close", "b open-wo write@1"},
           {"b write@20 close", "a1 open-ro read-async", "a2 open-rw map load"}});
}

TEST_P(Interleavings, ARemoteTruncationStays) {
  explore({{"b open-wo", "a open-rw map store@9"}, {"b truncate@12", "a store@10 writeback fstat load"}});
}

TEST_P(Interleavings, ALocalTruncationKeepsStoresAndRemoteWrites) {
  explore({{"b open-wo", "a1 open-rw map store@9", "a2 open-rw"},
           {"a2 truncate@12 truncate@16", "b write@11", "a1 store@10"}});
}

TEST_P(Interleavings, ATruncatedFileGrowsBeneathAMapping) {
  explore({{"b open-wo", "a1 open-rw map", "a2 open-rw truncate@18"},
           {"a2 fstat write@1", "b write@20", "a1 fstat store@17 writeback fstat store@16"}});
}

TEST_P(Interleavings, ATruncationAfterAnAllocationWorks) {
  explore({{"b open-ro", "a open-wo"}, {"a allocate@30 truncate@12", "b fstat"}});
}

TEST_P(Interleavings, AFailedWriteRemovesNoBytes) {
  explore({{"b open-wo", "a1 open-wo write@20", "a2 open-ro"}, {"b write@30", "a1 fail-write", "a2 fstat"}});
}

TEST_P(Interleavings, AWriteThatFailsWithoutARequestRemovesNoBytes) {
  explore({{"b open-wo", "a open-wo write@20"}, {"b write@30", "a fail-before-write"}});
}

TEST_P(Interleavings, AFailedWriteKeepsStores) {
  explore({{"b open-wo", "a1 open-wo", "a2 open-rw map"},
           {"b write@20", "a1 fail-write", "a2 store@17 store@18"}});
}

class NextProcess : public ::testing::TestWithParam<std::string> {
 protected:
  static void explore(Scenario scenario, Linux version = Linux::v7) {
    scenario.racing.push_back("a2 " + GetParam());
    explore_with({version}, std::move(scenario));
  }
};

INSTANTIATE_TEST_SUITE_P(HandoverAndCrash, NextProcess, ::testing::Values("hand-over", "crash"));

TEST_P(NextProcess, KeepsStoresAndUndoesNoWrite) {
  for (const Linux version : {Linux::v7, Linux::v6_6})
    explore({{"b open-wo", "a1 open-rw map store@1"}, {"b write@5", "a1 store@2 writeback"}}, version);
}

TEST_P(NextProcess, KeepsAZeroThatIsStoredAfterARemoteExtension) {
  explore({{"b open-wo", "a1 open-rw map"}, {}, {"b write@21", "a1 fstat zero-last"}});
}

TEST_P(NextProcess, RefusesARollback) {
  explore({{"a1 open-wo", "b open-wo write@30"}, {"a1 fail-write"}});
  explore({{"a1 open-wo write@20", "b open-wo write@30"}, {"a1 fail-before-write"}});
}

TEST(Handover, LosesNoRequestOnAKernelThatCannotResend) {
  explore_with({Linux::v5_14},
               {{"b open-wo", "a1 open-rw read"}, {"b write@5", "a1 read write@9", "a2 hand-over"}});
}

TEST_P(NextProcess, AppliesATruncation) {
  explore({{"a1 open-wo", "b open-wo write@30"}, {"a1 truncate@20"}});
  explore({{"a1 open-wo allocate@30"}, {"a1 truncate@25"}});
}

}  // namespace
}  // namespace claudefs::access::fuse::testing
