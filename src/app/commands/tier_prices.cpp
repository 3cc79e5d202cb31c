// `claudefs tier prices`: what the operator of the object store asks for, so that `tier status` can count the
// cost. docs/tier.md
#include <fmt/format.h>

#include "app/cli.h"
#include "app/manage/cluster_access.h"
#include "app/manage/tier_admin.h"
#include "base/log.h"
#include "meta/tier.h"

namespace claudefs::app {
namespace {

struct PriceFlags : StorePrices {
  std::string file = kClusterFile;
};

Result<void> set_prices(const PriceFlags& options) {
  log::set_level(log::Level::error);
  TRY_ASSIGN(const cluster::ClusterSpec spec, load_cluster_file(options.file));
  TRY_ASSIGN(meta::SetTierPrices op, to_operation(options));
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
