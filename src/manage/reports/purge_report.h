// The output of `claudefs purge`. Files are printed as they come, so there may be any number of them.
#pragma once

#include <array>
#include <map>
#include <string>

#include "meta/unused_files.h"

namespace claudefs::manage {

class PurgeReport {
 public:
  enum class Format : u8 { text, csv, json };
  struct Sum {
    u64 files = 0, bytes = 0;
    i64 first_due_at = INT64_MAX;
  };
  PurgeReport(Format format, bool by_owner, bool removes)
      : format_(format),
        by_owner_(by_owner),
        listed_(removes ? meta::PurgeVerdict::removed : meta::PurgeVerdict::due) {}

  void add(const std::vector<std::string>& paths, const meta::PurgeFinding& finding);  // of one file
  Result<void> flush() const;
  Result<void> finish();  // prints the sums
  const Sum& sum_of(meta::PurgeVerdict verdict) const { return sums_.at(std::to_underlying(verdict)); }

 private:
  const std::string& name_of(u32 uid);
  void begin_row();
  void print_file(const std::string& path, const meta::PurgeFinding& finding);
  void print_owners();

  const Format format_;
  const bool by_owner_;
  const meta::PurgeVerdict listed_;
  std::array<Sum, std::to_underlying(meta::PurgeVerdict::unknown) + 1> sums_;
  std::map<u32, Sum> owners_;
  std::map<u32, std::string> names_;
  bool has_begun_ = false;
};

}  // namespace claudefs::manage
