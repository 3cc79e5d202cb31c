// `claudefs tier prices`: what the operator of the object store asks for, so that `tier status` can count the
// cost. docs/tier.md
#include <cmath>

#include <fmt/format.h>

#include "app/cli.h"
#include "app/cluster_access.h"
#include "base/log.h"
#include "meta/tier.h"

namespace claudefs::app {
namespace {

struct PriceFlags {
  std::string file = kClusterFile;
  std::string currency;
  double puts = 0, gets = 0, read = 0, stored = 0;
  u32 least_days = 0;
};

Result<void> set_prices(const PriceFlags& options) {
  log::set_level(log::Level::error);
  TRY_ASSIGN(const cluster::ClusterSpec spec, load_cluster_file(options.file));
  const auto billionths = [](double price) { return static_cast<u64>(std::llround(price * 1e9)); };
  meta::SetTierPrices op;
  op.prices = {options.currency, billionths(options.puts), billionths(options.gets), billionths(options.read),
               billionths(options.stored)};
  op.least_days = options.least_days;
  const auto done = call_cluster(spec, std::move(op));
  if (!done) return fail(explained(done.error(), options.file));
  fmt::print(
      "`claudefs tier status` counts the cost by these prices. Objects are rewritten when that pays.\n");
  return {};
}

}  // namespace

void add_tier_prices(Cli& cli, CLI::App* group) {
  const auto options = std::make_shared<PriceFlags>();
  CLI::App* command =
      group->add_subcommand("prices", "say what the store costs, so that `tier status` can count it");
  command->final_callback([&cli, options] { cli.run = [options] { return set_prices(*options); }; });
  add_option(command, "cluster", options->file, "the cluster's file")->capture_default_str();
  command->add_option("--currency", options->currency, "such as EUR")->required();
  const CLI::Range sensible(0.0, 1e6);
  command->add_option("--puts", options->puts, "of a thousand objects written")->check(sensible);
  command->add_option("--gets", options->gets, "of a thousand reads")->check(sensible);
  command->add_option("--read", options->read, "of 10^9 bytes read")->check(sensible);
  command->add_option("--stored", options->stored, "of 10^9 bytes that lie there for a month")
      ->check(sensible);
  command
      ->add_option("--least-days", options->least_days, "for which an object is paid, also if it goes sooner")
      ->check(CLI::Range(0, 3650));
}

}  // namespace claudefs::app
