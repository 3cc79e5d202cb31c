#include "bootstrap/peers_file.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <sstream>

#include "base/hex.h"
#include "bootstrap/host.h"

namespace claudefs::bootstrap {
namespace {

std::string peers_heading(const net::ClusterId& cluster) { return "# Nodes of cluster " + hex_text(cluster); }

}  // namespace

std::string peers_file_of(const std::string& cluster_file) { return cluster_file + ".peers"; }

void read_peers_file(const std::string& cluster_file, cluster::ClusterSpec& spec) {
  std::istringstream lines(read_file(peers_file_of(cluster_file)).value_or(""));
  std::string line;
  if (!std::getline(lines, line) || line != peers_heading(spec.id)) return;
  while (std::getline(lines, line))
    if (cluster::check_address(line) && std::ranges::count(spec.others, line) == 0)
      spec.others.push_back(line);
}

Result<void> write_peers_file(const std::string& cluster_file, const net::ClusterId& cluster,
                              const cluster::NodeMap& map) {
  std::string text;
  for (const cluster::NodeEntry& node : map.nodes)
    if (node.joined && !node.founder) text += node.address + "\n";
  if (!text.empty()) text = peers_heading(cluster) + "\n" + text;
  const std::string path = peers_file_of(cluster_file);
  if (read_file(path).value_or("") == text) return {};
  // In place and truncated last, so that a reader never finds it empty.
  const int fd = ::open(path.c_str(), O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0644);
  if (fd < 0) return fail_errno(errno, "write " + path);
  const auto size = static_cast<ssize_t>(text.size());
  const bool written =
      ::write(fd, text.data(), text.size()) == size && ::ftruncate(fd, size) == 0 && ::fsync(fd) == 0;
  const int error = errno;
  ::close(fd);
  if (!written) return fail_errno(error, "write " + path);
  return {};
}

}  // namespace claudefs::bootstrap
